//! The pods of a stateful set, with the names, labels and volumes that depend on their ordinal.

use crate::objects::{edit, field};
use crate::workload::{revision, template};
use quorate_kinds::StatefulSet;
use quorate_resources::{Object, Typed};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The label with the pod's name, for services that select one pod.
const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
/// The label with a pod's ordinal.
const POD_INDEX: &str = "apps.kubernetes.io/pod-index";

/// The name of the pod with this ordinal.
pub(super) fn pod_name(set: &str, ordinal: i32) -> String {
    format!("{set}-{ordinal}")
}

/// The ordinal in a pod's name.
pub(super) fn ordinal(set: &str, pod: &str) -> Option<i32> {
    let rest = pod.strip_prefix(set)?.strip_prefix('-')?;
    let plain = rest == "0" || !rest.starts_with(['0', '-', '+']);
    rest.parse().ok().filter(|_| plain)
}

/// The name of the claim for a template and a pod.
pub(super) fn claim_name(template: &str, pod: &str) -> String {
    format!("{template}-{pod}")
}

/// The names of the set's claim templates.
pub(super) fn claim_templates(set: &Object) -> impl Iterator<Item = &Value> {
    field::items(set, "/spec/volumeClaimTemplates")
}

/// The name of a claim template.
pub(super) fn name_of(template: &Value) -> &str {
    template.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default()
}

/// The pod with this ordinal, for the set's current template or a former one.
pub(super) fn pod(set: &Typed<StatefulSet>, ordinal: i32, template: &Value, hash: &str) -> Object {
    let mut pod = template::of(&set.object, template);
    let name = pod_name(&set.object.metadata.name, ordinal);
    pod.metadata.name.clone_from(&name);
    for (label, value) in [
        (POD_NAME, name.clone()),
        (POD_INDEX, ordinal.to_string()),
        (revision::HASH, revision_label(&set.object.metadata.name, hash)),
    ] {
        pod.metadata.labels.insert(label.to_owned(), value);
    }
    edit::set_field(&mut pod, &["spec", "hostname"], json!(name));
    let service = set.spec.service_name.as_deref();
    if let Some(service) = service.filter(|service| !service.is_empty()) {
        edit::set_field(&mut pod, &["spec", "subdomain"], json!(service));
    }
    volumes(&mut pod, &set.object, &name);
    pod
}

/// Clients compare this label with the names of revisions in the set's status. If the name is too long for a label,
/// it is only the hash.
fn revision_label(set: &str, hash: &str) -> String {
    const MAX_LABEL_LENGTH: usize = 63;
    let name = format!("{set}-{hash}");
    if name.len() <= MAX_LABEL_LENGTH { name } else { hash.to_owned() }
}

/// Adds the volumes of the claims. They replace volumes of the same name.
fn volumes(pod: &mut Object, set: &Object, name: &str) {
    let claimed: Vec<&str> = claim_templates(set).map(name_of).collect();
    if claimed.is_empty() {
        return;
    }
    let others = field::items(pod, "/spec/volumes");
    let taken: BTreeSet<&str> = claimed.iter().copied().collect();
    let is_other =
        |volume: &&Value| volume["name"].as_str().is_none_or(|name| !taken.contains(name));
    let mut volumes: Vec<Value> = others.filter(is_other).cloned().collect();
    volumes.extend(claimed.iter().map(|template| {
        let claim = json!({ "claimName": claim_name(template, name) });
        json!({ "name": template, "persistentVolumeClaim": claim })
    }));
    edit::set_field(pod, &["spec", "volumes"], Value::Array(volumes));
}
