//! Validation of the built-in kinds, beyond names and types.
//!
//! Each function receives an object whose types were checked and whose defaults are set, and the
//! previous version of the object, if there is one.

mod access;
mod addresses;
mod admission;
mod annotations;
mod autoscaler;
mod batch;
mod certificate;
mod common;
mod container;
mod csi;
mod custom;
mod device;
mod dns;
mod endpoints;
mod environment;
mod ephemeral;
mod event;
mod flow;
mod formats;
mod ingress;
mod job_policy;
mod mount;
mod network;
mod node;
mod persistent_volume;
mod placement;
mod pod;
mod pod_update;
mod policy;
mod probe;
mod quota;
mod resize;
mod resource_list;
mod resources;
mod restart;
mod rule;
mod secret;
mod security;
mod selector;
mod service;
mod set;
mod small;
mod status;
mod storage;
mod table;
mod volume;
mod volume_source;
mod workload;

pub(crate) use access::{cluster_role, cluster_role_binding, role, role_binding};
pub(crate) use admission::{
    admission_policy, admission_policy_binding, api_service, mutating_policy,
    mutating_policy_binding, webhooks,
};
pub(crate) use autoscaler::autoscaler;
pub(crate) use batch::{cron_job, job};
pub(crate) use certificate::signing_request;
pub(crate) use csi::{csi_driver, csi_node, storage_capacity, volume_attachment};
pub(crate) use custom::definition;
pub(crate) use device::{claim_template, device_class, resource_claim, resource_slice};
pub(crate) use endpoints::{endpoint_slice, endpoints};
pub(crate) use event::event;
pub use event::event_faults;
pub(crate) use flow::{flow_schema, priority_level};
pub(crate) use formats::{canonical_ip, path_segment};
pub(crate) use ingress::{ingress, ingress_class};
pub(crate) use network::{ip_address, network_policy, service_cidr};
pub(crate) use node::node;
pub(crate) use persistent_volume::volume;
pub(crate) use pod::pod;
pub(crate) use policy::{disruption_budget, priority_class};
pub(crate) use quota::{limit_range, resource_quota};
pub(crate) use secret::{config_map, secret};
pub(crate) use service::service;
pub(crate) use set::{controller_revision, daemon_set, stateful_set};
pub(crate) use small::{lease, namespace, runtime_class};
pub(crate) use storage::{attributes_class, claim, storage_class};
pub(crate) use workload::{deployment, pod_template, replica_set, replication_controller};

use crate::json::{At, same};
use quorate_resources::{FieldError, FieldReason, Object};

/// The errors found so far.
pub(crate) type Faults = quorate_resources::field::Causes;

/// Checks a port number.
fn port_number(at: &At<'_>, faults: &mut Faults) {
    if let Some(number) = at.integer()
        && !(1..=65_535).contains(&number)
    {
        faults.push(at.invalid(format!("must be between 1 and 65535, is {number}")));
    }
}

/// Checks a port name: at most 15 lower case letters, digits and single dashes, with a letter.
fn port_name(at: &At<'_>, faults: &mut Faults) {
    let name = at.text();
    if !name.is_empty() && formats::port_name(name).is_err() {
        let rule = "must be at most 15 lower case letters, digits and single '-', with a letter";
        faults.push(at.invalid(format!("{name:?} is not a valid port name: {rule}")));
    }
}

/// Checks that a text, if set, is one of the allowed ones.
fn one_of(at: &At<'_>, allowed: &[&str], faults: &mut Faults) {
    if !at.is_empty() && !allowed.contains(&at.text()) {
        faults.push(unsupported(at, allowed));
    }
}

/// Checks that a text is set and is one of the allowed ones.
fn chosen(at: &At<'_>, allowed: &[&str], faults: &mut Faults) {
    if at.is_empty() {
        faults.push(at.required(&format!("must be one of {}", allowed.join(", "))));
    }
    one_of(at, allowed, faults);
}

/// The error of a text that is not one of the allowed ones.
fn unsupported(at: &At<'_>, allowed: &[&str]) -> FieldError {
    let allowed: Vec<String> = allowed.iter().map(|text| format!("{text:?}")).collect();
    let message = format!("{:?}: supported values: {}", at.text(), allowed.join(", "));
    at.fault(FieldReason::NotSupported, message)
}

/// Checks that a number is not negative.
fn not_negative(at: &At<'_>, faults: &mut Faults) {
    if let Some(number) = at.integer()
        && number < 0
    {
        faults.push(at.invalid(format!("must be greater than or equal to 0, is {number}")));
    }
}

/// Checks that a number is at least 1.
fn positive(at: &At<'_>, faults: &mut Faults) {
    if let Some(number) = at.integer()
        && number < 1
    {
        faults.push(at.invalid(format!("must be at least 1, is {number}")));
    }
}

/// The number of a percentage such as `25%`.
fn percent(at: &At<'_>) -> Option<i64> {
    let digits = at.text().strip_suffix('%')?;
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(i64::MAX))
}

/// Checks a count or a percentage, and returns its number.
fn share(at: &At<'_>, faults: &mut Faults) -> i64 {
    not_negative(at, faults);
    if at.value.is_string() && percent(at).is_none() {
        let rule = "must be a number or a percentage such as 25%";
        faults.push(at.invalid(format!("{:?}: {rule}", at.text())));
    }
    percent(at).or_else(|| at.integer()).or_else(|| at.text().parse().ok()).unwrap_or(0)
}

/// Like [`share`], for at most 100 %.
fn checked_share(at: &At<'_>, faults: &mut Faults) -> i64 {
    if percent(at) > Some(100) {
        faults.push(at.invalid("must not be greater than 100%"));
    }
    share(at, faults)
}

/// Checks that the keys of the items are unique.
fn unique<'v>(items: impl Iterator<Item = (String, At<'v>)>, faults: &mut Faults) {
    let mut seen = std::collections::BTreeSet::new();
    for (key, at) in items {
        if !key.is_empty() && !seen.insert(key.clone()) {
            faults.push(at.fault(FieldReason::Duplicate, format!("{key:?} occurs twice")));
        }
    }
}

/// Checks that the names of the items are unique.
fn unique_names(list: &At<'_>, faults: &mut Faults) {
    let names = list.items().map(|item| item.field("name"));
    unique(names.map(|name| (name.text().to_owned(), name)), faults);
}

/// Checks that an immutable field has not changed. Texts are compared as they are, because an empty one often
/// has a meaning of its own.
fn immutable(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let is_text = new.value.is_string() || old.value.is_string();
    if new.value != old.value && (is_text || !(new.is_empty() && old.is_empty())) {
        faults.push(fixed(new));
    }
}

/// Checks that an immutable spec has not changed. A missing field equals an empty one.
fn same_spec(object: &Object, old: Option<&Object>, faults: &mut Faults) {
    let spec = At::top(object, "spec");
    if old.is_some_and(|old| !same(spec.value, At::top(old, "spec").value)) {
        faults.push(fixed(&spec));
    }
}

/// The error of a forbidden change. Tools that replace objects look for its first words.
fn fixed(at: &At<'_>) -> FieldError {
    let message = "field is immutable: delete the object and create it again to change it";
    at.fault(FieldReason::Immutable, message)
}

#[cfg(test)]
mod answer_tests;
#[cfg(test)]
mod further_tests;
#[cfg(test)]
mod pod_tests;
#[cfg(test)]
mod tests;
