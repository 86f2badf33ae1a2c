//! Pods of a test control plane that all fail, as in `testing-a-controller.md`.

use quorate::kinds::Pod;
use quorate::prelude::*;
use quorate_testing::{ControlPlane, Error, PodBehavior};

/// Every pod runs for a minute and then fails.
async fn failing() -> Result<ControlPlane, Error> {
    let behavior = PodBehavior::Ends { after: Duration::from_secs(60), code: 1 };
    ControlPlane::builder().nodes(3).pods(move |_| behavior).start().await
}

#[tokio::test]
async fn a_pod_runs_for_a_minute_and_fails() {
    let plane = failing().await.unwrap();
    // Until then, pods are refused because their service account does not exist.
    plane.settle().await.unwrap();
    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": "web", "namespace": "default" },
        "spec": { "containers": [{ "name": "web", "image": "web" }] },
    });
    plane.objects().create(Object::from_value(pod).unwrap()).await.unwrap();
    let pods = Api::<Pod>::new(plane.objects().clone(), Some("default"));
    let phase = async || pods.get("web").await.unwrap().status.clone().unwrap().phase;
    plane.advance(Duration::from_secs(30)).await.unwrap();
    assert_eq!(phase().await.as_deref(), Some("Running"));
    plane.advance(Duration::from_secs(60)).await.unwrap();
    assert_eq!(phase().await.as_deref(), Some("Failed"));
}
