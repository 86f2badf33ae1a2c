//! Validates pods and pod templates.

use super::{
    Faults, container, ephemeral, immutable, keyed, one_of, placement, resources, unique, volume,
};
use crate::failover;
use crate::json::{At, is_empty, same};
use quorate_resources::{FieldError, FieldReason, Object};
use quorate_types::name;
use serde_json::{Map, Value, json};

/// The runtime class whose containers are host processes.
const PROCESS: &str = "process";
/// Fields of a pod's spec that may change.
const MUTABLE: &[&str] = &[
    "activeDeadlineSeconds",
    "ephemeralContainers",
    "schedulingGates",
    "terminationGracePeriodSeconds",
    "tolerations",
];
/// Fields that may change while the pod has scheduling gates.
const MUTABLE_BEFORE: &[&str] = &["affinity", "nodeSelector"];
/// Why other fields may not change, in the words that tools look for.
const UPDATES: &str = "pod updates may not change fields other than `spec.containers[*].image`, \
    `spec.initContainers[*].image`, `spec.activeDeadlineSeconds`, `spec.tolerations` and \
    `spec.terminationGracePeriodSeconds`: delete the pod and create it again";

pub(crate) fn pod(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Vec::from_iter(failover::validate(object, old));
    let spec = At::top(object, "spec");
    if old.is_some_and(|old| is_binding(spec.value, At::top(old, "spec").value)) {
        return faults;
    }
    rules(&spec, &[], &mut faults);
    match old {
        Some(old) => {
            // An older version may have stored the pod with fewer defaults.
            let mut old = old.clone();
            crate::default::pod(&mut old);
            let old = At::top(&old, "spec");
            unchanged(&spec, &old, &mut faults);
            ephemeral::kept(&spec, &old, &mut faults);
        }
        None => ephemeral::none(&spec, "cannot be set on create", &mut faults),
    }
    faults
}

/// Whether the only change is that the pod got a node. Very many pods are bound at the same time,
/// and everything else was validated when they were created.
fn is_binding(spec: &Value, old: &Value) -> bool {
    let (Value::Object(spec), Value::Object(old)) = (spec, old) else { return false };
    let had_none = old.get("nodeName").is_none_or(is_empty);
    let is_kept = |name: &String, value: &Value| name == "nodeName" || old.get(name) == Some(value);
    had_none
        && spec.iter().all(|(name, value)| is_kept(name, value))
        && old.keys().all(|name| spec.contains_key(name))
}

/// Validates a pod template.
pub(super) fn template(template: &At<'_>, faults: &mut Faults) {
    template_with(template, &[], faults);
}

/// Validates a template whose containers may also mount volumes with the given names.
pub(super) fn template_with(template: &At<'_>, elsewhere: &[String], faults: &mut Faults) {
    labels(&template.field("metadata").field("labels"), faults);
    faults.extend(failover::validate_template(template));
    let spec = &template.field("spec");
    rules(spec, elsewhere, faults);
    ephemeral::none(spec, "ephemeral containers not allowed in pod template", faults);
}

fn rules(spec: &At<'_>, elsewhere: &[String], faults: &mut Faults) {
    let containers = spec.field("containers");
    if containers.items().next().is_none() {
        faults.push(containers.required("must have at least one container"));
    }
    one_of(&spec.field("restartPolicy"), &["Always", "OnFailure", "Never"], faults);
    let policies = ["ClusterFirst", "ClusterFirstWithHostNet", "Default", "None"];
    one_of(&spec.field("dnsPolicy"), &policies, faults);
    let deadline = spec.field("activeDeadlineSeconds");
    if deadline.integer().is_some_and(|seconds| seconds < 1) {
        faults.push(deadline.invalid("must be at least 1"));
    }
    labels(&spec.field("nodeSelector"), faults);
    resources::amounts(&spec.field("overhead"), faults);
    tolerations(&spec.field("tolerations"), faults);
    placement::placement(spec, faults);
    let mut volumes = volume::volumes(&spec.field("volumes"), faults);
    volumes.extend_from_slice(elsewhere);
    let is_process = spec.field("runtimeClassName").text() == PROCESS;
    let pod = container::Pod { is_process, volumes: &volumes };
    let taken = containers.items().flat_map(|container| container::host_ports(&container));
    unique(taken, faults);
    if spec.field("hostNetwork").value.as_bool() == Some(true) {
        containers.items().for_each(|container| container::same_ports(&container, faults));
    }
    let lists = [spec.field("initContainers"), containers];
    lists[0].items().for_each(|container| container::first(&container, faults));
    for container in lists.iter().flat_map(At::items) {
        container::container(&container, pod, faults);
    }
    ephemeral::containers(spec, pod, faults);
    let [first, main] = lists;
    let lists = [first, main, spec.field("ephemeralContainers")];
    unique(lists.iter().flat_map(|list| keyed(list, "name")), faults);
}

/// Checks the keys and values of labels.
pub(super) fn labels(at: &At<'_>, faults: &mut Faults) {
    for (key, entry) in at.entries() {
        let checks = [name::check_label_key(key), name::check_label_value(entry.text())];
        for error in checks.into_iter().filter_map(Result::err) {
            faults.push(entry.invalid(error.to_string()));
        }
    }
}

fn tolerations(at: &At<'_>, faults: &mut Faults) {
    for toleration in at.items() {
        let operator = toleration.field("operator");
        one_of(&operator, &["Exists", "Equal", "Lt", "Gt"], faults);
        let effects = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
        let effect = toleration.field("effect");
        if !effect.text().is_empty() {
            one_of(&effect, &effects, faults);
        }
        if toleration.field("tolerationSeconds").is_set() && effect.text() != "NoExecute" {
            let message = "effect must be 'NoExecute' when `tolerationSeconds` is set";
            faults.push(effect.invalid(message));
        }
        if operator.text() == "Exists" && !toleration.field("value").text().is_empty() {
            let value = toleration.field("value");
            faults.push(value.invalid("must be empty when the operator is Exists"));
        }
        if toleration.field("key").text().is_empty() && operator.text() != "Exists" {
            faults.push(operator.invalid("must be Exists when the key is empty"));
        }
    }
}

/// Checks that only mutable fields have changed. The node can be set once.
fn unchanged(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let was_bound = !old.field("nodeName").text().is_empty();
    if was_bound {
        immutable(&new.field("nodeName"), &old.field("nodeName"), faults);
    }
    let is_gated = !old.field("schedulingGates").is_empty();
    let (fixed_new, fixed_old) = (fixed(new.value, is_gated), fixed(old.value, is_gated));
    let (Value::Object(fixed_new), Value::Object(fixed_old)) = (&fixed_new, &fixed_old) else {
        return;
    };
    let names =
        fixed_new.keys().chain(fixed_old.keys().filter(|key| !fixed_new.contains_key(*key)));
    let value =
        |fields: &Map<String, Value>, name: &str| fields.get(name).cloned().unwrap_or_default();
    for name in names.filter(|name| !same(&value(fixed_new, name), &value(fixed_old, name))) {
        let path = new.field(name).path;
        faults.push(FieldError::new(path, FieldReason::Forbidden, UPDATES));
    }
}

/// The spec without its mutable fields.
fn fixed(spec: &Value, is_gated: bool) -> Value {
    let mut spec = spec.clone();
    let Some(fields) = spec.as_object_mut() else { return spec };
    fields.remove("nodeName");
    let before = MUTABLE_BEFORE.iter().filter(|_| is_gated);
    for name in MUTABLE.iter().chain(before) {
        fields.remove(*name);
    }
    for list in ["containers", "initContainers"] {
        let items = fields.get_mut(list).and_then(Value::as_array_mut);
        for container in items.into_iter().flatten().filter_map(Value::as_object_mut) {
            container.insert("image".to_owned(), json!(""));
            container.remove("imagePullPolicy");
        }
    }
    spec
}
