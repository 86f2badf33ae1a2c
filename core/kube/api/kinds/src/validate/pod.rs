//! Validates pods and pod templates.

use super::rule::Check::{Between, Each, Items, OneOf, With};
use super::rule::{
    DNS_LABEL, LABEL_VALUE, QUALIFIED_NAME, Rules, SUBDOMAIN, duplicate, follow, if_set, optional,
    required, texts,
};
use super::{
    Faults, annotations, container, dns, placement, pod_update, resources, security, status,
    unique_names, volume,
};
use crate::failover;
use crate::json::{At, is_empty};
use quorate_resources::{FieldReason, Object};
use serde_json::Value;
use std::collections::BTreeSet;

/// The runtime class whose containers are host processes.
const PROCESS: &str = "process";

const SPEC: Rules = &[
    required("restartPolicy", OneOf(&["Always", "OnFailure", "Never"])),
    required("dnsPolicy", OneOf(&["ClusterFirstWithHostNet", "ClusterFirst", "Default", "None"])),
    optional("nodeSelector", With(labels)),
    optional("nodeName", SUBDOMAIN),
    optional("serviceAccountName", SUBDOMAIN),
    optional("priorityClassName", SUBDOMAIN),
    if_set("runtimeClassName", SUBDOMAIN),
    if_set("preemptionPolicy", OneOf(&["PreemptLowerPriority", "Never"])),
    if_set("activeDeadlineSeconds", Between(1, i32::MAX as i64)),
    optional("hostname", DNS_LABEL),
    optional("subdomain", DNS_LABEL),
    optional("readinessGates", Each(&[required("conditionType", QUALIFIED_NAME)])),
    optional("schedulingGates", With(scheduling_gates)),
    optional("resourceClaims", With(resource_claims)),
    optional("tolerations", Items(&With(placement::toleration))),
    optional("affinity", With(placement::affinity)),
    optional("topologySpreadConstraints", With(placement::spread)),
    optional("overhead", With(resources::overhead)),
];

const RESOURCE_CLAIM: Rules = &[
    required("name", DNS_LABEL),
    if_set("resourceClaimName", SUBDOMAIN),
    if_set("resourceClaimTemplateName", SUBDOMAIN),
];

pub(crate) fn pod(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::from_iter(failover::validate(object, old));
    let spec = At::top(object, "spec");
    let before = old.map(|old| At::top(old, "spec"));
    if !before.as_ref().is_some_and(|old| is_same_or_bound(spec.value, old.value)) {
        spec.inspect(&mut faults, |spec, faults| rules(spec, Some(&object.metadata.name), faults));
        match old {
            Some(old) => pod_update::spec(object, old, &mut faults),
            None => only_when_new(&spec, &mut faults),
        }
    }
    annotations::of_pod(object, old, &mut faults);
    status::check(object, old, status::pod, &mut faults);
    faults
}

/// Whether nothing has changed, except that the pod may have got a node. Very many pods are bound
/// at the same time, and everything else was validated when they were created.
fn is_same_or_bound(spec: &Value, old: &Value) -> bool {
    let (Value::Object(spec), Value::Object(old)) = (spec, old) else { return false };
    let had_none = old.get("nodeName").is_none_or(is_empty);
    spec.iter().all(|(name, value)| had_none && name == "nodeName" || old.get(name) == Some(value))
        && old.keys().all(|name| spec.contains_key(name))
}

fn only_when_new(spec: &At<'_>, faults: &mut Faults) {
    let has = |name: &str| !is_empty(&spec.value[name]);
    if has("ephemeralContainers") {
        let message = "cannot be set on create; use the ephemeralcontainers updates instead";
        faults.push(spec.field("ephemeralContainers").forbidden(message));
    }
    if has("nodeName") && has("schedulingGates") {
        let message = "cannot be set until all schedulingGates have been cleared";
        faults.push(spec.field("nodeName").forbidden(message));
    }
}

/// Validates a pod template.
pub(super) fn template(template: &At<'_>, faults: &mut Faults) {
    template.inspect(faults, |template, faults| {
        let spec = template.field("spec");
        // Kubernetes leaves `metadata` out of these paths.
        let metadata = template.holding(&template.value["metadata"]);
        labels(&metadata.field("labels"), faults);
        annotations::of_template(&metadata.field("annotations"), &spec, faults);
        faults.extend(failover::validate_template(template));
        rules(&spec, None, faults);
        let ephemeral = spec.field("ephemeralContainers");
        if !ephemeral.is_empty() {
            faults.push(ephemeral.forbidden("ephemeral containers not allowed in pod template"));
        }
    });
}

/// Validates the spec of the pod with this name, or of a template.
fn rules(spec: &At<'_>, name: Option<&str>, faults: &mut Faults) {
    let pod = container::Pod {
        spec: spec.value,
        is_template: name.is_none(),
        is_process: spec.value["runtimeClassName"] == PROCESS,
        volumes: volume::volumes(&spec.field("volumes"), name, faults),
        claims: texts(&spec.field("resourceClaims"), "name"),
    };
    container::containers(spec, &pod, faults);
    follow(spec, SPEC, faults);
    resources::of_pod(spec, &pod.claims, faults);
    security::of_pod(spec, faults);
    dns::names(spec, faults);
    hostname_override(spec, faults);
}

fn hostname_override(spec: &At<'_>, faults: &mut Faults) {
    let name = spec.field("hostnameOverride");
    if !name.is_set() {
        return;
    }
    for flag in ["setHostnameAsFQDN", "hostNetwork"] {
        if spec.field(flag).is_true() {
            faults.push(name.forbidden(format!("may not be specified when {flag} is true")));
        }
    }
    if name.text().len() > 64 {
        faults.push(name.fault(FieldReason::TooLong, "may not be more than 64 bytes"));
    }
    SUBDOMAIN.apply(&name, faults);
}

/// Checks the keys and values of labels.
pub(super) fn labels(at: &At<'_>, faults: &mut Faults) {
    for (key, value) in at.value.as_object().into_iter().flatten() {
        if let Err(error) = quorate_types::name::check_label_key(key) {
            faults.push(at.invalid(error.to_string()));
        }
        LABEL_VALUE.apply(&at.holding(value), faults);
    }
}

fn scheduling_gates(gates: &At<'_>, faults: &mut Faults) {
    let mut seen = BTreeSet::new();
    for gate in gates.items() {
        let name = gate.holding(&gate.value["name"]);
        QUALIFIED_NAME.apply(&name, faults);
        if !seen.insert(name.text()) {
            faults.push(duplicate(&gate, name.text()));
        }
    }
}

fn resource_claims(claims: &At<'_>, faults: &mut Faults) {
    for claim in claims.items() {
        follow(&claim, RESOURCE_CLAIM, faults);
        let has = |name| claim.field(name).is_set();
        if has("resourceClaimName") == has("resourceClaimTemplateName") {
            let rule = "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`";
            faults.push(claim.invalid(rule));
        }
    }
    unique_names(claims, faults);
}
