//! No write leaves an object that nodes, controllers or Go clients cannot decode.

use crate::{object, pod, put, set, shop};
use quorate_kinds::Pod;
use quorate_resources::ownership::ManagedFields;
use quorate_resources::{DeleteOptions, Kind, Object};
use serde_json::{Value, json};

#[tokio::test]
async fn a_pod_with_an_endless_grace_period_can_be_decoded_while_it_ends() {
    let objects = shop().await;
    for (name, grace) in [("a", 1 << 40), ("b", i64::MAX)] {
        let pod = set(pod(name), "spec", "nodeName", json!("n1"));
        let pod = set(pod, "spec", "terminationGracePeriodSeconds", json!(grace));
        let key = objects.create(pod).await.unwrap().key();
        objects.delete(&Pod::group_kind(), &key, DeleteOptions::default()).await.unwrap();
        let ending = objects.get(&Pod::group_kind(), &key).await.unwrap();
        assert!(ending.decode::<Pod>().unwrap().metadata.deletion_timestamp.is_some());
    }
}

#[tokio::test]
async fn times_are_stored_only_as_go_reads_them() {
    let objects = shop().await;
    let created = objects.create(pod("a")).await.unwrap();
    for time in ["2026-01-02 15:04:05Z", "2026-01-02T15:04:05z", "20260102T150405+0100"] {
        let mut pod = created.clone();
        let entry = ManagedFields { time: Some(time.to_owned()), ..ManagedFields::default() };
        pod.metadata.managed_fields.push(entry);
        let error = objects.update(pod).await.unwrap_err();
        assert_eq!(error.causes()[0].path, "metadata.managedFields", "{time}");
    }
    let started = set(created, "status", "startTime", json!("2026-01-02 15:04:05z"));
    let stored = objects.update_status(started).await.unwrap();
    assert_eq!(stored.body["status"]["startTime"], "2026-01-02T15:04:05Z");
}

fn lease(spec: &Value) -> Object {
    object("coordination.k8s.io/v1", "Lease", json!({ "spec": spec }))
}

#[tokio::test]
async fn values_are_stored_as_go_reads_them_or_refused() {
    let renewed = |time: &str| (lease(&json!({ "renewTime": time })), "/spec/renewTime");
    let core = |kind, body, pointer| (object("v1", kind, body), pointer);
    let quota = |cpu: &str| {
        core("ResourceQuota", json!({ "spec": { "hard": { "cpu": cpu } } }), "/spec/hard/cpu")
    };
    let secret = |data: &str| core("Secret", json!({ "data": { "a": data } }), "/data/a");
    let ports = json!({ "spec": { "ports": [{ "port": 1, "targetPort": 1_i64 << 31 }] } });
    for ((object, pointer), expected) in [
        (renewed("2026-01-02T15:04:05.000001Z"), Some("2026-01-02T15:04:05.000001Z")),
        (renewed("2026-01-02T15:04:05Z"), Some("2026-01-02T15:04:05.000000Z")),
        (renewed("2026-01-02 15:04:60,5z"), Some("2026-01-02T15:04:59.500000Z")),
        (renewed("2026-01-02T15:04:05.123456789+01:00"), Some("2026-01-02T14:04:05.123456Z")),
        (renewed("-000001-01-02T15:04:05.000000Z"), None),
        (renewed("0000-01-01T00:00:00.000000+01:00"), None),
        (renewed("2026-01-02T15:04:05.000000Z[UTC]"), None),
        (
            core(
                "Event",
                json!({ "lastTimestamp": "0000-01-01T00:00:00+01:00" }),
                "/lastTimestamp",
            ),
            None,
        ),
        (quota("\n1000E"), Some("1000E")),
        (quota("1000e2147483647"), None),
        (secret("YR==\n"), Some("YQ==")),
        (secret("YQ"), None),
        (core("Service", ports, "/targetPort"), None),
        ((lease(&json!({ "leaseTransitions": 1_i64 << 31 })), "/leaseTransitions"), None),
        ((lease(&json!({ "leaseTransitions": 1.0 })), "/leaseTransitions"), None),
    ] {
        match (shop().await.create(object.clone()).await, expected) {
            (Ok(stored), Some(text)) => assert_eq!(stored.pointer(pointer).unwrap(), text),
            (Err(error), None) => {
                let field = pointer.rsplit('/').next().unwrap();
                assert!(error.causes()[0].path.contains(field), "{error}");
            }
            (outcome, _) => panic!("{:?}: {outcome:?}", object.body),
        }
    }
}

#[tokio::test]
async fn an_object_that_was_stored_with_such_a_value_can_be_read_and_deleted() {
    let objects = shop().await;
    let mut old = lease(&json!({ "renewTime": "-000001-01-02T15:04:05.000000Z" }));
    old.metadata.finalizers.push("example.com/hold".to_owned());
    let (kind, key) = (old.group_kind(), old.key());
    put(&objects, &old).await;
    objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
    let mut held = objects.get(&kind, &key).await.unwrap();
    held.metadata.finalizers.clear();
    objects.update(held).await.unwrap();
    objects.get(&kind, &key).await.unwrap_err();
}
