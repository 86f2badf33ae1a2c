//! Validates changes of a pod's spec.
//!
//! The node can be set once. Resizing and ephemeral containers are valid changes here; the API
//! server allows them only through their subresources.

use super::annotations::MIRROR;
use super::placement::REQUIRED;
use super::rule::texts;
use super::{Faults, ephemeral, resize};
use crate::equivalent::{equivalent, fields};
use crate::json::{At, Fields, child_mut, items_mut};
use quorate_resources::Object;
use serde_json::Value;
use std::collections::BTreeSet;

/// Fields of a pod's spec that may change within their own rules.
const MUTABLE: &[&str] =
    &["activeDeadlineSeconds", "ephemeralContainers", "schedulingGates", "tolerations"];
/// The same for containers.
const MUTABLE_IN_CONTAINERS: &[&str] = &["image", "resizePolicy", "resources"];
/// Why other fields may not change, in the words that tools look for.
const UPDATES: &str = "pod updates may not change fields other than `spec.containers[*].image`, \
    `spec.initContainers[*].image`, `spec.activeDeadlineSeconds`, `spec.tolerations` (only \
    additions to existing tolerations) and `spec.schedulingGates` (only deletions)";

pub(super) fn spec(pod: &Object, before: &Object, faults: &mut Faults) {
    let (new, old) = (At::top(pod, "spec"), At::top(before, "spec"));
    for list in ["containers", "initContainers"].map(|name| (new.field(name), old.field(name))) {
        if list.0.count() != list.1.count() {
            return faults.push(list.0.forbidden("pod updates may not add or remove containers"));
        }
    }
    let deadline = new.field("activeDeadlineSeconds");
    if let Some(former) = old.field("activeDeadlineSeconds").integer() {
        if deadline.integer() > Some(former) {
            let rule = format!("must be less than or equal to previous value, {former}");
            return faults.push(deadline.invalid(rule));
        }
        if !deadline.is_set() {
            faults.push(deadline.invalid("must not update from a positive integer to nil value"));
        }
    }
    tolerations(&new.field("tolerations"), &old.field("tolerations"), faults);
    let gates = texts(&old.field("schedulingGates"), "name");
    for name in new.field("schedulingGates").items().map(|gate| gate.field("name")) {
        if !gates.contains(name.text()) {
            let rule = "only deletion is allowed, but found new scheduling gate";
            faults.push(name.forbidden(format!("{rule} '{}'", name.text())));
        }
    }
    if !gates.is_empty() {
        narrowed(&new, &old, faults);
    }
    ephemeral::kept(&new, &old, faults);
    let added = new.field("ephemeralContainers");
    if added.count() > old.field("ephemeralContainers").count()
        && pod.metadata.annotations.contains_key(MIRROR)
    {
        faults.push(added.forbidden("static pods do not support ephemeral containers"));
    }
    resize::check(pod, before, faults);
    unchanged(&new, &old, faults);
}

/// Each toleration must stay, though for another time.
fn tolerations(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    fn identities<'v>(list: &At<'v>) -> BTreeSet<[&'v str; 4]> {
        let names = ["key", "operator", "value", "effect"];
        list.items().map(|one| names.map(|name| one.field(name).text())).collect()
    }
    if !identities(old).is_subset(&identities(new)) {
        let rule = "existing toleration can not be modified except its tolerationSeconds";
        faults.push(new.forbidden(rule));
    }
}

/// While a pod has scheduling gates, its choice of nodes may shrink but not grow.
fn narrowed(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let selector = new.field("nodeSelector");
    if old.field("nodeSelector").entries().any(|(key, it)| selector.value[key] != *it.value) {
        let rule = "only additions to spec.nodeSelector are allowed (no mutations or deletions)";
        faults.push(selector.invalid(rule));
    }
    let (terms, former) = (required_terms(new), required_terms(old));
    if !former.is_empty() && terms.count() != former.count() {
        let rule = "no additions/deletions to non-empty NodeSelectorTerms list are allowed";
        return faults.push(terms.invalid(rule));
    }
    for (term, former) in terms.items().zip(former.items()) {
        let is_extended = |list: &str| {
            let (new, old) = (term.field(list), former.field(list));
            (!former.is_empty() || new.is_empty())
                && new.count() >= old.count()
                && new.items().zip(old.items()).all(|(new, old)| equivalent(new.value, old.value))
        };
        if !is_extended("matchExpressions") || !is_extended("matchFields") {
            faults.push(term.invalid("only additions are allowed (no mutations or deletions)"));
        }
    }
}

fn required_terms<'v>(spec: &At<'v>) -> At<'v> {
    spec.field("affinity").field("nodeAffinity").field(REQUIRED).field("nodeSelectorTerms")
}

/// Checks that only mutable fields have changed.
fn unchanged(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let [fixed_new, fixed_old] = [new, old].map(|spec| Value::Object(fixed(spec.value, old)));
    let names: BTreeSet<&str> = new.keys().chain(old.keys()).collect();
    let differs = |name: &&str| !fields(name, &fixed_new[*name], &fixed_old[*name]);
    let changed: Vec<&str> = names.into_iter().filter(differs).collect();
    if !changed.is_empty() {
        faults.push(new.forbidden(format!(
            "{UPDATES}: delete the pod and create it again to change {}",
            changed.join(", ")
        )));
    }
}

/// A spec without the fields that may change in a pod that had the spec `old`.
fn fixed(spec: &Value, old: &At<'_>) -> Fields {
    let mut spec = spec.as_object().cloned().unwrap_or_default();
    spec.retain(|name, _| !MUTABLE.contains(&name.as_str()));
    if old.field("nodeName").is_empty() {
        spec.remove("nodeName");
    }
    if !old.field("schedulingGates").is_empty() {
        spec.remove("nodeSelector");
        without_node_affinity(&mut spec);
    }
    for list in ["containers", "initContainers"] {
        for container in items_mut(&mut spec, list) {
            container.retain(|name, _| !MUTABLE_IN_CONTAINERS.contains(&name.as_str()));
        }
    }
    spec
}

pub(super) fn without_node_affinity(spec: &mut Fields) {
    if let Some(affinity) = child_mut(spec, "affinity") {
        affinity.remove("nodeAffinity");
        if affinity.is_empty() {
            spec.remove("affinity");
        }
    }
}
