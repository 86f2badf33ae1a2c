//! A cluster with thousands of nodes.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams, PostParams};
use quorate_kinds::{Lease, Node};
use quorate_testing::ControlPlane;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[tokio::test]
async fn pods_are_spread_over_the_zones_of_hundreds_of_nodes() {
    let plane = ControlPlane::builder().simulated_nodes(300).start().await.unwrap();
    let snapshot = plane.cache().snapshot();
    assert_eq!(snapshot.list::<Node>().count(), 300);
    let zone = "topology.kubernetes.io/zone";
    let zones: BTreeMap<String, String> = snapshot
        .list::<Node>()
        .map(|node| (node.metadata().name.clone(), node.metadata().labels[zone].clone()))
        .collect();

    let deployments = Api::<Deployment>::default_namespaced(plane.client());
    let web = serde_json::from_value(json!({
        "metadata": { "name": "web" },
        "spec": {
            "replicas": 90,
            "selector": { "matchLabels": { "app": "web" } },
            "template": {
                "metadata": { "labels": { "app": "web" } },
                "spec": {
                    "containers": [{ "name": "web", "image": "web:1" }],
                    "topologySpreadConstraints": [{
                        "maxSkew": 1, "topologyKey": zone, "whenUnsatisfiable": "DoNotSchedule",
                        "labelSelector": { "matchLabels": { "app": "web" } },
                    }],
                },
            },
        },
    }));
    deployments.create(&PostParams::default(), &web.unwrap()).await.unwrap();
    plane.settle().await.unwrap();
    let pods = Api::<Pod>::default_namespaced(plane.client());
    let pods = pods.list(&ListParams::default()).await.unwrap().items;
    let mut each = BTreeMap::<&str, u32>::new();
    for pod in &pods {
        let node = pod.spec.as_ref().unwrap().node_name.as_deref().expect("it is bound");
        *each.entry(&zones[node]).or_default() += 1;
    }
    assert_eq!(each.into_values().collect::<Vec<_>>(), [30, 30, 30]);
    let address = |pod: &Pod| pod.status.as_ref().unwrap().pod_ip.clone().unwrap();
    assert_eq!(pods.iter().map(address).collect::<BTreeSet<_>>().len(), 90);

    // The nodes stay ready, and their heartbeats are spread over time.
    plane.advance(Duration::from_secs(2 * 3600)).await.unwrap();
    let snapshot = plane.cache().snapshot();
    let ready = |node: &Node| {
        let conditions = node.status.as_ref().unwrap().conditions.as_ref().unwrap();
        conditions.iter().any(|one| one.type_ == "Ready" && one.status == "True")
    };
    assert!(snapshot.list::<Node>().all(|node| ready(&node)));
    let renewals: BTreeSet<i64> = snapshot
        .list::<Lease>()
        .map(|lease| lease.spec.as_ref().unwrap().renew_time.as_ref().unwrap().0.as_second())
        .collect();
    assert!(renewals.len() >= 16, "{renewals:?}");
}
