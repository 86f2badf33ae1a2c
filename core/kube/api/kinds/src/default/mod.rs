//! The defaults of the built-in kinds, which are those of Kubernetes.

mod access;
mod admission;
mod batch;
mod custom;
mod device;
pub(crate) mod gated;
mod label_keys;
mod network;
mod node;
mod pod;
mod pod_resources;
mod policy;
mod service;
mod storage;
mod stored;
mod volume;
mod workload;

pub(crate) use access::{binding, service_account};
pub(crate) use admission::{
    admission_policy, admission_policy_binding, api_service, mutating_policy, mutating_webhooks,
    validating_webhooks,
};
pub(crate) use batch::{JOB_LABELS, cron_job, job};
pub(crate) use custom::definition;
pub(crate) use device::{claim_template, resource_claim};
pub(crate) use network::{ingress, ingress_class, network_policy};
pub(crate) use node::{lease, node};
pub(crate) use pod::{GRACE_SECONDS, pod, pod_spec};
pub(crate) use policy::{autoscaler, disruption_budget, limit_range, priority_class};
pub(crate) use service::{endpoint_slice, endpoints, service};
pub(crate) use storage::{claim, storage_class, volume};
pub(crate) use stored::{csi_driver, flow_schema, priority_level, volume_attachment};
pub(crate) use workload::{
    TEMPLATE_GENERATION, daemon_set, deployment, pod_template, replica_set, replication_controller,
    stateful_set, template_generation,
};

use crate::json::{child_or_new, fill, fill_empty};
use quorate_resources::Object;
use serde_json::{Map, Value, json};

/// The finalizer that keeps a namespace until it is empty.
const NAMESPACE_FINALIZER: &str = "kubernetes";

/// Adds the finalizer, and sets the phase according to whether the namespace is being deleted.
pub(crate) fn namespace(object: &mut Object) {
    let deleting = object.metadata.is_deleting();
    let is_new = !deleting && object.metadata.resource_version.is_none();
    if let Some(spec) = child_or_new(&mut object.body, "spec").filter(|_| is_new)
        && let Value::Array(finalizers) = spec.entry("finalizers").or_insert_with(|| json!([]))
        && !finalizers.iter().any(|name| name == NAMESPACE_FINALIZER)
    {
        finalizers.push(NAMESPACE_FINALIZER.into());
    }
    if let Some(status) = child_or_new(&mut object.body, "status") {
        fill_empty(status, "phase", "Active");
        if deleting {
            status.insert("phase".to_owned(), "Terminating".into());
        }
    }
    // Like Kubernetes, adds the label with the namespace's name, which selectors rely on.
    let name = object.metadata.name.clone();
    object.metadata.labels.insert("kubernetes.io/metadata.name".to_owned(), name);
}

/// Removes fields whose features Kubernetes has switched off by default.
fn drop_disabled(fields: &mut Map<String, Value>, names: &[&str]) {
    fields.retain(|name, _| !names.contains(&name.as_str()));
}

/// Adds an empty status. Kubernetes' own kinds always have one, and clients rely on that.
pub(crate) fn unreported(object: &mut Object) {
    unreported_as(object, &[]);
}

/// Adds a status with counts of zero.
fn unreported_as(object: &mut Object, counts: &[&str]) {
    let status: Map<String, Value> =
        counts.iter().map(|name| ((*name).to_owned(), 0.into())).collect();
    fill(&mut object.body, "status", status);
}

/// Converts the plain text in `stringData` to encoded `data`.
pub(crate) fn secret(object: &mut Object) {
    fill_empty(&mut object.body, "type", "Opaque");
    let Some(Value::Object(plain)) = object.body.remove("stringData") else { return };
    let encoded = plain.into_iter().filter_map(|(key, value)| {
        let bytes = crate::ByteString(value.as_str()?.as_bytes().to_vec());
        Some((key, serde_json::to_value(bytes).ok()?))
    });
    let data = object.body.entry("data").or_insert_with(|| Value::Object(Map::new()));
    if let Some(data) = data.as_object_mut() {
        data.extend(encoded);
    }
}

#[cfg(test)]
mod tests;
