use super::*;
use quorate_kinds::Pod;
use quorate_types::{Revision, Uid};

async fn world() -> Objects {
    let (_, objects) = crate::access::tests::objects();
    create(&objects, "Namespace", json!({ "name": "shop" }), json!({}), json!({})).await;
    objects
}

async fn create(objects: &Objects, kind: &str, metadata: Value, spec: Value, status: Value) {
    let group = if kind == "PodDisruptionBudget" { "policy/v1" } else { "v1" };
    let object = json!({ "apiVersion": group, "kind": kind, "metadata": metadata, "spec": spec });
    let mut object = objects.create(Object::from_value(object).unwrap()).await.unwrap();
    if status != json!({}) {
        object.body.insert("status".to_owned(), status);
        objects.update_status(object).await.unwrap();
    }
}

/// A pod on a node, with a finalizer that keeps it after its deletion.
async fn pod(objects: &Objects, name: &str, phase: &str) -> ObjectKey {
    let metadata = json!({ "name": name, "namespace": "shop", "labels": { "app": "web" },
        "finalizers": ["example.com/kept"] });
    let spec = json!({ "nodeName": "n1", "containers": [{ "name": "main", "image": "web:1" }] });
    let ready = json!({ "type": "Ready", "status": "True" });
    create(objects, "Pod", metadata, spec, json!({ "phase": phase, "conditions": [ready] })).await;
    ObjectKey::namespaced("shop", name)
}

async fn get(objects: &Objects, key: &ObjectKey) -> Object {
    objects.get(&Pod::group_kind(), key).await.unwrap()
}

async fn evict(
    objects: &Objects,
    key: &ObjectKey,
    options: DeleteOptions,
) -> (Result<(), Failure>, Object) {
    let evicted = attempt(objects, &Pod::group_kind(), key, &options, false).await;
    (evicted, get(objects, key).await)
}

/// The reason in the pod's condition.
fn target(pod: &Object) -> Option<&str> {
    let conditions = pod.pointer("/status/conditions")?.as_array()?;
    let target = conditions.iter().find(|one| one["type"] == TARGET)?;
    target["reason"].as_str()
}

#[tokio::test]
async fn an_evicted_pod_gets_a_disruption_condition() {
    let objects = world().await;
    let api = Some("EvictionByEvictionAPI");
    for (phase, reason) in [("Running", api), ("Pending", api), ("Failed", None)] {
        let key = pod(&objects, &phase.to_lowercase(), phase).await;
        let (evicted, pod) = evict(&objects, &key, DeleteOptions::default()).await;
        evicted.unwrap();
        assert!(pod.metadata.is_deleting(), "{phase}");
        assert_eq!(target(&pod), reason, "{phase}");
        assert_eq!(pod.pointer("/status/conditions/0/type"), Some(&json!("Ready")));
    }
}

#[tokio::test]
async fn a_refused_eviction_sets_no_condition() {
    let objects = world().await;
    let key = pod(&objects, "web", "Running").await;
    let metadata = json!({ "name": "web", "namespace": "shop" });
    let spec = json!({ "minAvailable": 1, "selector": { "matchLabels": { "app": "web" } } });
    let full = json!({ "observedGeneration": 1, "currentHealthy": 1, "desiredHealthy": 1,
        "disruptionsAllowed": 0, "expectedPods": 1 });
    create(&objects, "PodDisruptionBudget", metadata, spec, full).await;
    let (refused, pod) = evict(&objects, &key, DeleteOptions::default()).await;
    assert!(matches!(refused, Err(Failure::Disruption { .. })), "{refused:?}");
    assert_eq!((pod.metadata.is_deleting(), target(&pod)), (false, None));
}

#[tokio::test]
async fn preconditions_mean_the_pod_as_it_was_seen() {
    let objects = world().await;
    let key = pod(&objects, "web", "Running").await;
    let seen = get(&objects, &key).await;
    let version = |version: Option<Revision>| DeleteOptions {
        resource_version: version,
        ..DeleteOptions::default()
    };
    let another = DeleteOptions { uid: Some(Uid::from_stored("another")), ..version(None) };
    for options in [version(Some(Revision(1))), another] {
        let (refused, pod) = evict(&objects, &key, options).await;
        assert!(refused.is_err());
        assert_eq!((pod.metadata.is_deleting(), target(&pod)), (false, None));
    }
    let (evicted, pod) = evict(&objects, &key, version(seen.metadata.resource_version)).await;
    evicted.unwrap();
    assert!(pod.metadata.is_deleting() && target(&pod).is_some());
}
