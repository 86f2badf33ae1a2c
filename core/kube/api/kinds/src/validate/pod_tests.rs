//! Tests that pods and workloads get the verdicts of Kubernetes, with its field paths.

use super::tests::faults;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A valid object of a kind, with a change.
fn object(kind: &str, change: &Value) -> Value {
    let labels = json!({ "app": "a" });
    let pod = json!({ "containers": [{ "name": "main", "image": "web" }] });
    let template = json!({ "metadata": { "labels": labels }, "spec": pod });
    let mut job = json!({ "template": template });
    job["template"]["spec"]["restartPolicy"] = json!("Never");
    let (version, spec) = match kind {
        "Pod" => ("v1", pod),
        "Job" => ("batch/v1", job),
        "CronJob" => ("batch/v1", json!({ "schedule": "@daily", "jobTemplate": { "spec": job } })),
        _ => ("apps/v1", json!({ "selector": { "matchLabels": labels }, "template": template })),
    };
    let metadata = json!({ "name": "p", "namespace": "shop", "uid": "u", "labels": labels });
    let mut object =
        json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec });
    merge(&mut object, change);
    object
}

/// Merges maps by key and lists by index. Null removes a field.
fn merge(target: &mut Value, change: &Value) {
    match (target, change) {
        (Value::Object(target), Value::Object(change)) => {
            for (name, value) in change {
                merge(target.entry(name).or_insert(Value::Null), value);
            }
            target.retain(|_, value| !value.is_null());
        }
        (Value::Array(target), Value::Array(change)) => {
            target.resize(change.len(), Value::Null);
            target.iter_mut().zip(change).for_each(|(target, change)| merge(target, change));
        }
        (target, change) => *target = change.clone(),
    }
}

#[test]
fn new_objects_are_refused_for_the_fields_that_kubernetes_names() {
    let registry = crate::registry();
    let mut lines =
        include_str!("pod_cases.txt").lines().filter(|it| !it.starts_with('#')).peekable();
    while let Some(case) = lines.next() {
        let expected = std::iter::from_fn(|| lines.next_if(|line| line.starts_with(' ')));
        let expected: BTreeSet<String> = expected.map(|line| line.trim().to_owned()).collect();
        let (kind, change) = case.split_once(' ').unwrap();
        let value = object(kind, &serde_json::from_str(change).unwrap());
        let mut object = quorate_resources::Object::from_value(value).unwrap();
        let info = registry.resolve(&object.api_version, kind).unwrap();
        (info.default)(&mut object);
        let once = object.clone();
        (info.default)(&mut object);
        assert_eq!(object, once, "{case}");
        let found = (info.validate)(&object, None).into_iter().map(|fault| fault.path);
        assert_eq!(found.collect::<BTreeSet<_>>(), expected, "{case}");
    }
}

/// Each case has what the stored object has in a field, the change of that, and the expected paths.
fn expect_updates(kind: &str, field: &str, cases: &[(Value, Value, &[&str])]) {
    for (stored, change, expected) in cases {
        let old = object(kind, &json!({ field: stored }));
        let mut new = old.clone();
        merge(&mut new, &json!({ field: change }));
        let found: BTreeSet<_> = faults(new, Some(old)).into_iter().map(|it| it.path).collect();
        assert_eq!(Vec::from_iter(found), *expected, "{stored} changed by {change}");
    }
}

#[test]
fn few_fields_of_a_pod_may_change() {
    let deadline = |seconds: Value| json!({ "activeDeadlineSeconds": seconds });
    let tolerates = |it: Value| json!({ "tolerations": it });
    let busy = json!({ "key": "busy", "effect": "NoExecute" });
    let gated = json!({ "schedulingGates": [{ "name": "a" }], "nodeSelector": { "a": "b" } });
    let none = json!({});
    let cases: &[(_, _, &[&str])] = &[
        (deadline(json!(5)), deadline(json!(4)), &[]),
        (deadline(json!(5)), deadline(json!(6)), &["spec.activeDeadlineSeconds"]),
        (deadline(json!(5)), deadline(Value::Null), &["spec.activeDeadlineSeconds"]),
        (
            tolerates(json!([busy])),
            tolerates(json!([{ "tolerationSeconds": 1 }, { "key": "b" }])),
            &[],
        ),
        (tolerates(json!([busy])), tolerates(json!([{ "key": "b" }])), &["spec.tolerations"]),
        (gated.clone(), json!({ "schedulingGates": [], "nodeSelector": { "c": "d" } }), &[]),
        (gated.clone(), json!({ "nodeSelector": { "a": "c" } }), &["spec.nodeSelector"]),
        (gated, json!({ "schedulingGates": [{ "name": "b" }] }), &["spec.schedulingGates[0].name"]),
        (none.clone(), json!({ "terminationGracePeriodSeconds": 1 }), &["spec"]),
        (none.clone(), json!({ "securityContext": { "runAsUser": 0 } }), &["spec"]),
        (none, json!({ "containers": [{}, { "name": "b", "image": "b" }] }), &["spec.containers"]),
    ];
    expect_updates("Pod", "spec", cases);
}

#[test]
fn a_resize_changes_only_cpu_and_memory_within_the_class() {
    let limits = |it: Value| json!({ "containers": [{ "resources": { "limits": it } }] });
    let cpu = limits(json!({ "cpu": "1" }));
    let init = |cpu: &str, policy: &str| {
        let resources = json!({ "limits": { "cpu": cpu } });
        json!({ "initContainers": [{ "name": "i", "image": "i", "restartPolicy": policy, "resources": resources }] })
    };
    let removed = ["spec.containers[0].resources.limits", "spec.containers[0].resources.requests"];
    let cases: &[(_, _, &[&str])] = &[
        (cpu.clone(), limits(json!({ "cpu": "2" })), &[]),
        (init("1", "Always"), init("2", "Always"), &[]),
        (init("1", "Never"), init("2", "Never"), &["spec"]),
        (cpu.clone(), limits(json!({ "memory": "1Gi" })), &["spec"]),
        (cpu.clone(), limits(json!({ "ephemeral-storage": "1Gi" })), &["spec"]),
        (
            limits(json!({ "memory": "1Gi" })),
            limits(json!({ "memory": null, "cpu": "1" })),
            &removed,
        ),
    ];
    expect_updates("Pod", "spec", cases);
    let running = json!([{ "name": "main", "image": "web", "imageID": "", "ready": true,
        "restartCount": 0, "state": { "running": {} } }]);
    let old = object("Pod", &json!({ "spec": cpu, "status": { "containerStatuses": running } }));
    let mut new = old.clone();
    merge(&mut new, &json!({ "spec": limits(json!({ "cpu": "2" })) }));
    assert!(faults(new, Some(old))[0].message.contains("without support for resize"));
}

#[test]
fn the_resources_of_a_job_change_only_while_it_is_suspended_and_has_no_pods() {
    let template = |container: Value| json!({ "spec": { "template": { "spec": { "containers": [container] } } } });
    let resized = template(json!({ "resources": { "requests": { "cpu": "2" } } }));
    let renewed = template(json!({ "image": "web:2" }));
    let time = "2026-01-01T00:00:00Z";
    let suspended = json!([{ "type": "Suspended", "status": "True" }]);
    for (suspend, status, change, is_accepted) in [
        (true, json!({}), &resized, true),
        (true, json!({ "startTime": time, "conditions": suspended }), &resized, true),
        (true, json!({ "startTime": time }), &resized, false),
        (true, json!({ "active": 1, "conditions": suspended }), &resized, false),
        (false, json!({}), &resized, false),
        (true, json!({}), &renewed, false),
    ] {
        let old = object("Job", &json!({ "spec": { "suspend": suspend }, "status": status }));
        let mut new = old.clone();
        merge(&mut new, change);
        let paths: Vec<String> = faults(new, Some(old)).into_iter().map(|it| it.path).collect();
        let expected: &[&str] = if is_accepted { &[] } else { &["spec.template"] };
        assert_eq!(paths, expected, "{suspend}, {status}, {change}");
    }
}

#[test]
fn a_status_must_be_consistent() {
    let none = json!({});
    let addresses = json!({ "podIPs": [{ "ip": "10.0.0.1" }, { "ip": "10.0.0.2" }] });
    expect_updates("Pod", "status", &[(none.clone(), addresses, &["status.podIPs"])]);
    let cases: &[(_, _, &[&str])] = &[
        (none.clone(), json!({ "replicas": 1, "readyReplicas": 1 }), &[]),
        (
            none.clone(),
            json!({ "replicas": 1, "availableReplicas": 1 }),
            &["status.availableReplicas"],
        ),
        (
            json!({ "collisionCount": 2 }),
            json!({ "collisionCount": 1 }),
            &["status.collisionCount"],
        ),
    ];
    expect_updates("Deployment", "status", cases);
    let (time, holds) =
        ("2026-01-01T00:00:00Z", |it: &str| json!({ "type": it, "status": "True" }));
    let done = json!({ "startTime": time, "completionTime": time,
        "conditions": [holds("SuccessCriteriaMet"), holds("Complete")] });
    let cases: &[(_, _, &[&str])] = &[
        (none.clone(), done.clone(), &[]),
        (done.clone(), json!({ "active": 1 }), &["status.active"]),
        (done, json!({ "conditions": [] }), &["status.completionTime", "status.conditions"]),
        (json!({ "failed": 1 }), json!({ "failed": 0 }), &["status.failed"]),
        (none, json!({ "completedIndexes": "1" }), &["status.completedIndexes"]),
    ];
    expect_updates("Job", "status", cases);
}
