//! Compares validation with answers that kube-apiserver 1.34 has given. Each line of `answers.jsonl`
//! has an object, the one that it replaces, if any, and the fields that the server named in its refusal.
//! `newer_answers.jsonl` has what has changed since, as read from the source of Kubernetes 1.36.

use quorate_resources::Object;
use serde_json::{Value, json};
use std::collections::BTreeSet;

#[test]
fn refusals_name_the_fields_that_kubernetes_names() {
    let registry = crate::registry();
    let mut differences = Vec::new();
    for line in
        include_str!("answers.jsonl").lines().chain(include_str!("newer_answers.jsonl").lines())
    {
        let case: Value = serde_json::from_str(line).unwrap();
        let filled = |value: &Value| {
            let mut object = Object::from_value(value.clone()).unwrap();
            registry.kind(&object.group_kind()).unwrap().fill(&mut object);
            object
        };
        let (object, old) = (filled(&case["object"]), case.get("old").map(filled));
        let info = registry.kind(&object.group_kind()).unwrap();
        let faults = info.faults(&object, old.as_ref());
        let mut fields: BTreeSet<&str> = faults.iter().map(|fault| fault.path.as_str()).collect();
        fields.extend((info.name_rule)(&object.metadata.name).is_err().then_some("metadata.name"));
        if json!(fields) != case["fields"] {
            differences.push(format!("{fields:?}: {line}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn the_events_group_has_stricter_rules() {
    let event = |fields: Value| {
        let mut event = json!({ "apiVersion": "v1", "kind": "Event",
            "metadata": { "name": "web.1", "namespace": "shop" }, "type": "Normal",
            "involvedObject": { "namespace": "shop" }, "eventTime": "2030-01-01T00:00:00.000000Z",
            "reportingComponent": "a", "reportingInstance": "a", "action": "a", "reason": "a" });
        event.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        Object::from_value(event).unwrap()
    };
    let old = event(json!({}));
    for (fields, is_update, expected) in [
        (json!({}), false, vec![]),
        (json!({ "eventTime": null }), false, vec!["eventTime"]),
        (json!({ "count": 2, "type": "Other" }), false, vec!["type", "count"]),
        (json!({ "reportingComponent": "" }), false, vec!["reportingController"]),
        (
            json!({ "series": { "count": 1 } }),
            true,
            vec!["series.count", "series.lastObservedTime"],
        ),
        (json!({ "message": "more" }), true, vec!["message"]),
    ] {
        let faults = super::event_faults(&event(fields.clone()), is_update.then_some(&old));
        let paths: Vec<&str> = faults.iter().map(|fault| fault.path.as_str()).collect();
        assert_eq!(paths, expected, "{fields}");
    }
}

#[test]
fn a_bound_claim_can_be_resized_down_to_its_capacity() {
    let claim = |size: &str| {
        let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": size } } });
        let status = json!({ "phase": "Bound", "capacity": { "storage": "1Gi" } });
        let claim = json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": { "name": "a" }, "spec": spec, "status": status });
        Object::from_value(claim).unwrap()
    };
    for (size, refused) in [("4Gi", 0), ("2Gi", 0), ("1Gi", 1)] {
        assert_eq!(super::claim(&claim(size), Some(&claim("3Gi"))).len(), refused, "{size}");
    }
}
