//! Canonical forms and generations, and stored objects that lack them.

use super::{pod, put, set, shop};
use quorate_resources::{
    Action, Admission, Claims, DeleteOptions, Error, FieldReason, Object, Objects, Operation,
};
use serde_json::{Value, json};
use std::sync::Arc;

fn object(value: Value) -> Object {
    Object::from_value(value).unwrap()
}

/// Writes an object to the store as it is, and reads it back.
async fn stored(objects: &Objects, value: Value) -> Object {
    let mut given = object(value);
    given.metadata.generation = Some(1);
    put(objects, &given).await;
    objects.get(&given.group_kind(), &given.key()).await.unwrap()
}

fn deployment() -> Value {
    let container = json!({ "name": "a", "image": "a:1", "env": [{ "name": "A", "value": "" }],
        "resources": { "limits": { "cpu": 0.5, "memory": "1024Mi" } } });
    json!({ "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": { "name": "old", "namespace": "shop", "finalizers": ["plain"] },
        "spec": { "replicas": 1, "paused": false, "selector": { "matchLabels": { "a": "b" } },
            "template": { "metadata": { "labels": { "a": "b" } },
                "spec": { "hostNetwork": false, "containers": [container] } } } })
}

#[tokio::test]
async fn a_template_in_an_earlier_form_stays_until_it_is_changed() {
    let objects = shop().await;
    let old = stored(&objects, deployment()).await;
    assert_eq!(objects.update(object(deployment())).await.unwrap(), old, "nothing is written");

    let mut labelled = old.clone();
    labelled.metadata.labels.insert("tier".into(), "front".into());
    let labelled = objects.update(labelled).await.unwrap();
    let reported = set(labelled, "status", "replicas", json!(1));
    let reported = objects.update_status(reported).await.unwrap();
    assert_eq!(
        (&reported.body["spec"], reported.metadata.generation),
        (&old.body["spec"], Some(1))
    );

    let scaled = objects.update(set(reported, "spec", "replicas", json!(2))).await.unwrap();
    assert_eq!(scaled.pointer("/spec/template"), old.pointer("/spec/template"));
    assert_eq!(scaled.metadata.generation, Some(2));

    let mut changed = scaled;
    changed.body["spec"]["template"]["spec"]["containers"][0]["image"] = json!("a:2");
    let changed = objects.update(changed).await.unwrap();
    let limits = changed.pointer("/spec/template/spec/containers/0/resources/limits");
    assert_eq!(limits, Some(&json!({ "cpu": "500m", "memory": "1Gi" })));
}

/// Like a mutating webhook, after whose patch the defaults are set again.
#[derive(Debug)]
struct SetsDefaults;

#[quorate_macros::async_impl]
impl Admission for SetsDefaults {
    fn name(&self) -> &'static str {
        "SetsDefaults"
    }

    async fn admit(
        &self,
        objects: &Objects,
        _: Operation,
        pod: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        objects.registry().require(&pod.group_kind())?.fill(pod);
        Ok(Claims::default())
    }
}

#[tokio::test]
async fn new_metadata_of_a_pod_is_checked_and_leaves_an_earlier_spec() {
    for objects in [shop().await, shop().await.with_admission(Arc::new(SetsDefaults))] {
        let mut given = json!(pod("old"));
        given["spec"] = deployment()["spec"]["template"]["spec"].take();
        let mut next = stored(&objects, given.clone()).await;
        next.metadata.labels.insert("tier".into(), "front".into());
        let next = objects.update(next).await.unwrap();
        assert_eq!((&next.body["spec"], next.metadata.generation), (&given["spec"], Some(1)));

        let (mut invalid, mut unknown) = (next.clone(), next);
        invalid.metadata.labels.insert("a b".into(), String::new());
        unknown.metadata.other.insert("lables".into(), json!({}));
        for (pod, reason) in [(invalid, FieldReason::Invalid), (unknown, FieldReason::Unknown)] {
            assert_eq!(objects.update(pod).await.unwrap_err().causes()[0].reason, reason);
        }
    }
}

#[tokio::test]
async fn a_manifest_that_is_not_canonical_applies_again_without_a_change() {
    let objects = shop().await;
    let mut manifest = object(deployment());
    manifest.metadata.finalizers.clear();
    assert_eq!(objects.client_side_apply(manifest.clone()).await.unwrap().action, Action::Created);
    assert_eq!(objects.client_side_apply(manifest).await.unwrap().action, Action::Unchanged);
}

#[tokio::test]
async fn stored_faults_are_accepted_and_new_ones_refused() {
    let objects = shop().await;
    let class = json!({ "apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "handler": "a",
        "metadata": { "name": "old", "finalizers": ["plain"], "labels": { "a b": "" } },
        "overhead": { "podFixed": { "cpu": "much" } } });
    let mut old = stored(&objects, class).await;
    old.metadata.finalizers.insert(0, "example.com/a".into());
    let old = objects.update(old).await.unwrap();

    let mut worse = old.clone();
    worse.metadata.finalizers.push("other".into());
    assert_eq!(objects.update(worse).await.unwrap_err().causes()[0].path, "metadata.finalizers[2]");
    let worse = set(old.clone(), "overhead", "podFixed", json!({ "cpu": "more" }));
    assert_eq!(objects.update(worse).await.unwrap_err().causes()[0].reason, FieldReason::Type);

    let (kind, key) = (old.group_kind(), old.key());
    let deleted = objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
    let mut released = deleted.object().clone();
    released.metadata.finalizers.clear();
    objects.update(released).await.unwrap();
    assert!(objects.get(&kind, &key).await.unwrap_err().is_not_found());
}

#[tokio::test]
async fn generations_rise_as_in_kubernetes() {
    let objects = shop().await;
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": "a", "namespace": "shop" } });
    let map = objects.create(object(map)).await.unwrap();
    let map = objects.update(set(map, "data", "a", json!("1"))).await.unwrap();
    assert_eq!(map.metadata.generation, None);

    let created = objects.create(pod("a")).await.unwrap();
    let mut bound = objects.update(set(created, "spec", "nodeName", json!("n1"))).await.unwrap();
    assert_eq!(bound.metadata.generation, Some(1));
    bound.body["spec"]["containers"][0]["image"] = json!("a:2");
    let changed = objects.update(bound).await.unwrap();
    assert_eq!(changed.metadata.generation, Some(2));
    let (kind, key) = (changed.group_kind(), changed.key());
    let deleted = objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
    assert_eq!(deleted.object().metadata.generation, Some(3));
}
