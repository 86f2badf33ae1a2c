use super::*;
use crate::objects::edit;
use crate::testing::{World, manifest, pod_with_resources, volume_claim};
use std::sync::Arc;

fn range(limits: Value) -> Object {
    manifest("v1", "LimitRange", "bounds", json!({ "limits": limits }))
}

async fn made(limits: Value, resources: Value) -> Result<Object, String> {
    let world = World::new().await;
    world.create(range(limits)).await;
    let objects = world.objects.clone().with_admission(Arc::new(Limits));
    objects.create(pod_with_resources("a", resources)).await.map_err(|error| error.to_string())
}

#[tokio::test]
async fn default_requests_and_limits_are_applied() {
    let limits = json!([{ "type": "Container", "default": { "cpu": "2", "memory": "1Gi" },
        "defaultRequest": { "cpu": "500m" } }]);
    let pod = made(limits, json!({ "limits": { "cpu": "1" } })).await.unwrap();
    let resources = pod.pointer("/spec/containers/0/resources").unwrap();
    assert_eq!(resources["limits"], json!({ "cpu": "1", "memory": "1Gi" }), "what is said stays");
    assert_eq!(resources["requests"]["cpu"], "1", "the own limit is requested");
}

#[tokio::test]
async fn resources_outside_the_limit_range_are_rejected() {
    let bounds = |kind: &str| {
        json!([{ "type": kind, "min": { "cpu": "250m" }, "max": { "cpu": "1" },
            "maxLimitRequestRatio": { "cpu": "2" } }])
    };
    let cpu = |request: &str, limit: &str| json!({ "requests": { "cpu": request }, "limits": { "cpu": limit } });
    assert!(made(bounds("Pod"), cpu("500m", "1")).await.is_ok());
    for (resources, words) in [
        (cpu("100m", "200m"), "minimum cpu usage per Pod is 250m, but request is 100m"),
        (cpu("1", "2"), "maximum cpu usage per Pod is 1, but limit is 2"),
        (cpu("250m", "1"), "ratio per Pod is 2"),
        (json!({}), "no limit is specified"),
    ] {
        let error = made(bounds("Pod"), resources).await.unwrap_err();
        assert!(error.contains(words), "{error}");
    }
    let error = made(bounds("Container"), cpu("100m", "100m")).await.unwrap_err();
    assert!(error.contains("per Container is 250m"), "{error}");
}

#[tokio::test]
async fn a_claim_cannot_grow_beyond_the_maximum() {
    let world = World::new().await;
    let mut claim = world.create(volume_claim("data", "3Gi")).await;
    let most = json!([{ "type": "PersistentVolumeClaim", "max": { "storage": "2Gi" } }]);
    world.create(range(most)).await;
    let objects = world.objects.clone().with_admission(Arc::new(Limits));
    claim.metadata.labels.insert("tier".to_owned(), "db".to_owned());
    let mut claim = objects.update(claim).await.unwrap();
    edit::set_field(&mut claim, &["spec", "resources", "requests", "storage"], json!("4Gi"));
    let error = objects.update(claim).await.unwrap_err().to_string();
    assert!(error.contains("maximum storage usage per PersistentVolumeClaim is 2Gi"), "{error}");
}

#[tokio::test]
async fn a_pod_cannot_be_resized_beyond_the_maximum() {
    let world = World::new().await;
    world.create(range(json!([{ "type": "Container", "max": { "cpu": "1" } }]))).await;
    let limited = |cpu: &str| {
        pod_with_resources("a", json!({ "requests": { "cpu": cpu }, "limits": { "cpu": cpu } }))
    };
    for (before, after, is_allowed) in [("500m", "1", true), ("1", "2", false), ("2", "2", true)] {
        let (old, mut pod) = (limited(before), limited(after));
        let admitted = Limits.admit(&world.objects, Operation::Update, &mut pod, Some(&old)).await;
        assert_eq!(admitted.is_ok(), is_allowed, "{before} to {after}");
    }
}
