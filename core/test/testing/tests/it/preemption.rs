//! Preemption from end to end: scheduler, deletion, nodes.

use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::{Api, ListParams, PostParams};
use quorate_testing::ControlPlane;
use serde_json::json;

fn pod(name: &str, cpu: &str, priority: Option<&str>) -> Pod {
    let resources = json!({ "requests": { "cpu": cpu } });
    let container = json!({ "name": "main", "image": "app", "resources": resources });
    let spec = json!({ "priorityClassName": priority, "containers": [container] });
    let pod = json!({ "metadata": { "name": name }, "spec": spec });
    serde_json::from_value(pod).unwrap()
}

#[tokio::test(flavor = "current_thread")]
async fn a_pod_preempts_only_as_many_lower_priority_pods_as_needed() {
    // One node of 16 cores.
    let plane = ControlPlane::builder().nodes(1).start().await.unwrap();
    let client = plane.client();
    let class = json!({ "metadata": { "name": "urgent" }, "value": 1000 });
    let classes = Api::all(client.clone());
    let class: k8s_openapi::api::scheduling::v1::PriorityClass =
        serde_json::from_value(class).unwrap();
    classes.create(&PostParams::default(), &class).await.unwrap();
    let pods = Api::<Pod>::default_namespaced(client.clone());
    for name in ["a", "b"] {
        pods.create(&PostParams::default(), &pod(name, "8", None)).await.unwrap();
    }
    plane.settle().await.unwrap();
    pods.create(&PostParams::default(), &pod("late", "1", None)).await.unwrap();
    pods.create(&PostParams::default(), &pod("first", "6", Some("urgent"))).await.unwrap();
    plane.settle().await.unwrap();

    let all = pods.list(&ListParams::default()).await.unwrap().items;
    let running = all.iter().filter(|pod| pod.spec.as_ref().unwrap().node_name.is_some());
    let mut running: Vec<&str> = running.map(|pod| pod.metadata.name.as_deref().unwrap()).collect();
    running.sort_unstable();
    // One of the two was preempted; what is left of its room is free for others.
    assert_eq!((running.len(), running[1], running[2]), (3, "first", "late"), "{running:?}");
    let events = Api::<Event>::default_namespaced(client);
    let events = events.list(&ListParams::default()).await.unwrap().items;
    let told = events.iter().filter(|event| event.reason.as_deref() == Some("Preempted"));
    assert_eq!(told.count(), 1);
}
