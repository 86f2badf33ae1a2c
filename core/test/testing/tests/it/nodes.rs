//! What the nodes of a control plane for tests offer to pods.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, PostParams};
use quorate_testing::ControlPlane;
use serde_json::json;

#[tokio::test]
async fn pods_that_request_disk_space_run() {
    let plane = ControlPlane::start().await.unwrap();
    let pods = Api::<Pod>::default_namespaced(plane.client());
    let resources = json!({ "limits": { "ephemeral-storage": "2Gi" } });
    let container = json!({ "name": "web", "image": "web:1", "resources": resources });
    let pod = json!({ "metadata": { "name": "web" }, "spec": { "containers": [container] } });
    let pod: Pod = serde_json::from_value(pod).unwrap();
    pods.create(&PostParams::default(), &pod).await.unwrap();
    plane.settle().await.unwrap();
    let status = pods.get("web").await.unwrap().status.unwrap();
    assert_eq!(status.phase.as_deref(), Some("Running"), "{:?}", status.conditions);
}
