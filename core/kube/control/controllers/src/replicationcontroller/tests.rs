use super::*;
use crate::testing::{World, manifest, pod, template};
use serde_json::json;

#[tokio::test]
async fn a_replication_controller_keeps_and_adopts_its_pods() {
    let world = World::new().await;
    let orphan = world.create(pod("orphan", "web")).await;
    let spec = json!({ "replicas": 3, "template": template("web", "web:1") });
    world.create(manifest("v1", "ReplicationController", "web", spec)).await;
    let _running = world.start(vec![Arc::new(ReplicationControllers::default())]);
    let pods = world.pods_when("three pods with an owner", |pods| {
        let owned = |pod: &Arc<quorate_resources::Object>| {
            pod.metadata.controller().is_some_and(|owner| {
                (owner.kind.as_str(), owner.api_version.as_str()) == ("ReplicationController", "v1")
            })
        };
        pods.len() == 3 && pods.iter().all(owned)
    });
    let pods = pods.await;
    assert!(pods.iter().any(|pod| pod.metadata.uid == orphan.metadata.uid), "it was adopted");
    world.status_when("/ReplicationController", "web", |status| status["replicas"] == 3).await;
    world.delete("/Pod", Some("shop"), "orphan").await;
    let without = |pods: &[Arc<quorate_resources::Object>]| {
        pods.len() == 3 && pods.iter().all(|pod| pod.metadata.uid != orphan.metadata.uid)
    };
    world.pods_when("another one takes its place", without).await;
}
