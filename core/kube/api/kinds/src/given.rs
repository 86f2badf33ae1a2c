//! Fields that the server sets once. They are missing in the original manifest, so when that
//! manifest replaces the object, their values are kept.
//!
//! Fields that may be cleared again are not listed here, such as the claim of a persistent volume.
//! Services have their own rules in the network's admission, because their fields change with their
//! type.

use crate::default::JOB_LABELS;
use crate::json::{Fields, child_mut, child_or_new, fill, is_empty};
use crate::stored::{keep_pull_policies, keep_stored_defaults};
use serde_json::Value;

/// Fields of the spec, by API version and kind.
const GIVEN: &[(&str, &str, &[&str])] = &[
    ("v1", "Node", &["podCIDR", "podCIDRs"]),
    ("v1", "PersistentVolumeClaim", &["storageClassName", "volumeName"]),
    (
        "v1",
        "Pod",
        &["nodeName", "preemptionPolicy", "priority", "serviceAccount", "serviceAccountName"],
    ),
];

/// The kind whose spec never changes; a manifest that replaces it lacks the requester's identity.
const SIGNING_REQUEST: &str = "CertificateSigningRequest";

/// Kinds that replace their pods when their template changes.
const ROLLING: &[&str] = &["DaemonSet", "Deployment", "StatefulSet"];

/// Completes an object that replaces an existing one.
pub fn keep_given(object: &mut Value, present: &Value) {
    if present["apiVersion"] == "apps/v1" && ROLLING.iter().any(|kind| present["kind"] == *kind) {
        let template = object.pointer_mut("/spec/template/spec").and_then(Value::as_object_mut);
        if let Some(template) = template {
            keep_stored_defaults(template, &present["spec"]["template"]["spec"]);
        }
        return;
    }
    if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
        match (present["apiVersion"].as_str(), present["kind"].as_str()) {
            (Some("batch/v1"), Some("Job")) => keep_of_job(spec, &present["spec"]),
            (Some("v1"), Some("Pod")) => keep_pull_policies(spec, &present["spec"]),
            _ => {}
        }
    }
    if present["kind"] == SIGNING_REQUEST && object.is_object() {
        object["spec"] = present["spec"].clone();
        return;
    }
    let is = |(version, kind, _): &&(&str, &str, &[&str])| {
        present["apiVersion"] == *version && present["kind"] == *kind
    };
    let Some((_, _, names)) = GIVEN.iter().find(is) else { return };
    let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) else { return };
    for name in *names {
        let given = present["spec"].get(name).filter(|given| given.is_number() || !is_empty(given));
        if let Some(given) = given.filter(|_| !spec.contains_key(*name)) {
            spec.insert((*name).to_owned(), given.clone());
        }
    }
}

/// Keeps the generated selector of a job and the labels that it selects.
fn keep_of_job(spec: &mut Fields, present: &Value) {
    let is_generated = present["manualSelector"] != true;
    if is_generated && !present["selector"].is_null() {
        fill(spec, "selector", present["selector"].clone());
    }
    let Some(template) = child_mut(spec, "template") else { return };
    if let Some(pod) = child_mut(template, "spec") {
        keep_stored_defaults(pod, &present["template"]["spec"]);
    }
    for name in JOB_LABELS.iter().filter(|_| is_generated) {
        if let Some(value) = present["template"]["metadata"]["labels"].get(name)
            && let Some(metadata) = child_or_new(template, "metadata")
            && let Some(labels) = child_or_new(metadata, "labels")
        {
            fill(labels, name, value.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn assigned_fields_are_kept_unless_overridden() {
        let present = json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "spec": { "volumeName": "v1", "storageClassName": "local", "accessModes": ["a"] } });
        let mut next = json!({ "spec": { "storageClassName": "other" } });
        keep_given(&mut next, &present);
        assert_eq!(next, json!({ "spec": { "storageClassName": "other", "volumeName": "v1" } }));
        let asked =
            json!({ "kind": SIGNING_REQUEST, "spec": { "request": "a", "username": "ada" } });
        let mut again = json!({ "spec": { "request": "a" } });
        keep_given(&mut again, &asked);
        assert_eq!(again["spec"], asked["spec"]);
        let mut other = json!({ "spec": {} });
        keep_given(
            &mut other,
            &json!({ "apiVersion": "v1", "kind": "Secret", "spec": { "a": 1 } }),
        );
        assert_eq!(other, json!({ "spec": {} }));
    }

    #[test]
    fn the_manifest_of_a_job_keeps_its_selector_and_former_pull_policies() {
        let job = |spec: Value| json!({ "apiVersion": "batch/v1", "kind": "Job", "spec": spec });
        let containers = json!([{ "image": "/bin/a" }, { "image": "a:1" }]);
        let mut manifest = job(json!({ "template": { "spec": { "containers": containers } } }));
        let mut expected = manifest.clone();
        expected["spec"]["selector"] = json!({ "matchLabels": { "controller-uid": "u" } });
        expected["spec"]["template"]["metadata"] = json!({ "labels": { "controller-uid": "u" } });
        expected["spec"]["template"]["spec"]["containers"][0]["imagePullPolicy"] = json!("Always");
        let mut present = expected.clone();
        present["spec"]["template"]["spec"]["containers"][1]["imagePullPolicy"] = json!("Always");
        keep_given(&mut manifest, &present);
        assert_eq!(manifest, expected);
    }

    #[test]
    fn an_unchanged_manifest_does_not_change_a_template_of_a_former_version() {
        let workload = |pod: Value| json!({ "apiVersion": "apps/v1", "kind": "Deployment", "spec": { "template": { "spec": pod } } });
        let limited = |limit: &str| json!({ "containers": [{ "name": "a", "resources": { "limits": { "cpu": limit } } }] });
        let resources = json!({ "limits": { "cpu": "1" }, "requests": { "cpu": "1" } });
        let containers = json!([{ "name": "a", "resources": resources }]);
        let present = workload(json!({ "enableServiceLinks": true, "containers": containers }));
        let mut same = workload(limited("1"));
        keep_given(&mut same, &present);
        assert_eq!(same, present);
        let mut lower = workload(limited("500m"));
        keep_given(&mut lower, &present);
        let mut expected = limited("500m");
        expected["enableServiceLinks"] = json!(true);
        assert_eq!(lower, workload(expected));
    }
}
