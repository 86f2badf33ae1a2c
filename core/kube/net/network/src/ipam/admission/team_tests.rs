//! Addresses that a namespace or a node may not claim.

use super::*;
use crate::NodeAddresses;
use crate::tests::{in_memory, object, with_spec};
use quorate_resources::DeleteOptions;
use std::sync::Arc;

fn service(namespace: &str, port: u16, mut spec: Value) -> Object {
    spec["ports"] = json!([{ "port": port }]);
    with_spec("Service", &format!("{namespace}/web"), spec)
}

fn node(name: &str, subnet: &str) -> Object {
    object("Node", name, json!({ "spec": { "podCIDR": subnet } }))
}

/// A cluster in `10.20.0.0/16` with the node `a`, and the confined namespaces `red` and `blue`.
async fn cluster() -> Objects {
    let range = "10.20.0.0/16".parse().unwrap();
    let objects = in_memory()
        .with_admission(Arc::new(ServiceAddresses::new(range)))
        .with_admission(Arc::new(NodeAddresses::new(range)));
    let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
    for name in ["red", "blue"] {
        let namespace = object("Namespace", name, json!({ "metadata": { "labels": labels } }));
        objects.create(namespace).await.unwrap();
    }
    let mut node = objects.create(node("a", "10.20.1.0/24")).await.unwrap();
    let status = json!({ "addresses": [{ "type": "InternalIP", "address": "192.168.7.1" }] });
    node.body.insert("status".to_owned(), status);
    objects.update_status(node).await.unwrap();
    objects
}

#[tokio::test]
async fn an_external_ip_in_the_ranges_of_the_cluster_is_refused_unless_it_is_stored() {
    let objects = cluster().await;
    let claim = |address: &str| service("red", 80, json!({ "externalIPs": [address] }));
    for address in ["10.20.130.1", "10.20.1.1", "10.20.7.7", "::ffff:10.20.130.1", "010.20.130.1"] {
        let refused = objects.create(claim(address)).await.unwrap_err();
        assert_eq!(refused.causes()[0].path, "spec.externalIPs[0]", "{address}: {refused}");
    }
    let mut stored = objects.create(claim("192.168.7.1")).await.unwrap();
    stored.body["spec"]["externalIPs"] = json!(["10.20.130.1"]);
    let mut stored = objects.without_admission().update(stored).await.unwrap();
    stored.body["spec"]["ports"][0]["port"] = 81.into();
    let stored = objects.update(stored).await.unwrap();
    objects.delete(&stored.group_kind(), &stored.key(), DeleteOptions::default()).await.unwrap();
}

#[tokio::test]
async fn a_port_that_another_namespace_has_is_refused() {
    let (external, balancer) =
        (json!({ "externalIPs": ["192.168.7.1"] }), json!({ "type": "LoadBalancer" }));
    for theirs in [&external, &balancer] {
        let objects = cluster().await;
        objects.create(service("red", 81, json!({}))).await.unwrap();
        objects.create(service("blue", 80, theirs.clone())).await.unwrap();
        for ours in [&external, &balancer] {
            let refused = objects.update(service("red", 80, ours.clone())).await.unwrap_err();
            assert!(refused.to_string().contains("the port 80 of 192.168.7.1"), "{refused}");
        }
        objects.update(service("red", 81, external.clone())).await.unwrap();
    }
}

#[tokio::test]
async fn a_node_cannot_name_a_subnet_around_those_of_others() {
    let objects = cluster().await;
    for subnet in ["10.20.0.0/17", "10.20.2.0/23", "10.20.130.0/24", "10.0.0.0/8", "0.0.0.0/0"] {
        let refused = objects.create(node("b", subnet)).await.unwrap_err();
        assert_eq!(refused.causes()[0].path, "spec.podCIDR", "{subnet}: {refused}");
    }
    objects.create(node("b", "10.20.2.0/24")).await.unwrap();
    objects.create(node("c", "10.99.0.0/16")).await.unwrap();
}

#[tokio::test]
async fn the_status_of_a_pod_cannot_name_an_address_of_others() {
    let (objects, plugin) = (cluster().await, NodeAddresses::new("10.20.0.0/16".parse().unwrap()));
    let pod = |ip: &str| {
        let status = json!({ "podIP": ip, "podIPs": [{ "ip": ip }] });
        object("Pod", "red/p", json!({ "spec": { "nodeName": "a" }, "status": status }))
    };
    for (ip, is_own) in [
        ("10.20.1.7", true),
        ("127.20.1.7", true),
        ("192.168.7.1", true),
        ("10.20.2.7", false),
        ("::ffff:10.20.2.7", false),
        ("10.20.130.1", false),
        ("169.254.0.9", false),
    ] {
        let admitted = plugin.admit_status(&objects, &mut pod(ip), &pod("")).await;
        assert_eq!(admitted.is_ok(), is_own, "{ip}: {admitted:?}");
        plugin.admit_status(&objects, &mut pod(ip), &pod(ip)).await.unwrap();
    }
}
