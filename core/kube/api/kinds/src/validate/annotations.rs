//! Validates the annotations of pods and templates that Kubernetes gives a meaning.

use super::rule::Check;
use super::rule::Check::Text;
use super::{Faults, container, placement, volume};
use crate::app_armor;
use crate::json::At;
use quorate_resources::{FieldReason, Object};
use quorate_types::name;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// Marks the copy of a static pod.
pub(super) const MIRROR: &str = "kubernetes.io/config.mirror";
const TOLERATIONS: &str = "scheduler.alpha.kubernetes.io/tolerations";
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
const SECCOMP_OF_POD: &str = "seccomp.security.alpha.kubernetes.io/pod";
const SECCOMP_PREFIX: &str = "container.seccomp.security.alpha.kubernetes.io/";
const MEANINGFUL: &[&str] =
    &[MIRROR, TOLERATIONS, DELETION_COST, SECCOMP_OF_POD, SECCOMP_PREFIX, app_armor::PREFIX];
/// The most that all keys and values may have together.
const MAX_BYTES: usize = 256 * 1024;

const COST: Check = Text(
    |cost| cost.parse::<i32>().is_ok() && (cost == "0" || !cost.starts_with(['+', '0'])),
    "must be a 32bit integer",
);
const SECCOMP: Check = Text(
    |name| profile_type(name).is_some() && volume::is_relative(on_node(name).unwrap_or_default()),
    "must be runtime/default, unconfined, or localhost/ and a relative path without '..'",
);
const APP_ARMOR: Check = Text(
    |name| name.is_empty() || name != "docker/default" && profile_type(name).is_some(),
    "must be runtime/default, unconfined, or localhost/ and a name",
);

/// Validates those of a new or changed pod.
pub(super) fn of_pod(pod: &Object, old: Option<&Object>, faults: &mut Faults) {
    let (new, before) = (meaningful(pod), old.map(meaningful));
    if new.is_empty() && before.as_ref().is_none_or(Map::is_empty) {
        return;
    }
    let (new, spec) = (Value::Object(new), At::top(pod, "spec"));
    let at = At { value: &new, path: "metadata.annotations".to_owned() };
    values(&at, &spec, faults);
    let Some(before) = before else { return agree_with_fields(&at, &spec, faults) };
    let keys: BTreeSet<&str> = at.keys().chain(before.keys().map(String::as_str)).collect();
    for key in keys.into_iter().filter(|key| new.get(key) != before.get(*key)) {
        if key == MIRROR || key.starts_with(app_armor::PREFIX) {
            faults.push(at.entry(key).forbidden("may not be added, removed or updated"));
        }
    }
}

fn meaningful(pod: &Object) -> Map<String, Value> {
    let all = pod.metadata.annotations.iter();
    let known = all.filter(|(key, _)| MEANINGFUL.iter().any(|start| key.starts_with(start)));
    known.map(|(key, value)| (key.clone(), value.as_str().into())).collect()
}

/// Validates those of a template with this spec.
pub(super) fn of_template(at: &At<'_>, spec: &At<'_>, faults: &mut Faults) {
    if !at.is_empty() {
        keys_and_size(at, faults);
        values(at, spec, faults);
        agree_with_fields(at, spec, faults);
    }
}

/// The rules for the annotations of any object.
pub(super) fn keys_and_size(at: &At<'_>, faults: &mut Faults) {
    for error in at.keys().filter_map(|key| name::check_label_key(&key.to_lowercase()).err()) {
        faults.push(at.invalid(error.to_string()));
    }
    if at.entries().map(|(key, value)| key.len() + value.text().len()).sum::<usize>() > MAX_BYTES {
        faults.push(
            at.fault(FieldReason::TooLong, format!("may not be more than {MAX_BYTES} bytes")),
        );
    }
}

fn values(at: &At<'_>, spec: &At<'_>, faults: &mut Faults) {
    let names: BTreeSet<_> = container::all(spec).map(|it| it.field("name").text()).collect();
    for key in at.keys() {
        let value = at.entry(key);
        if key == MIRROR && spec.field("nodeName").is_empty() {
            faults.push(value.invalid("must set spec.nodeName if mirror pod annotation is set"));
        } else if key == DELETION_COST {
            COST.apply(&value, faults);
        } else if key == TOLERATIONS && !value.is_empty() {
            match serde_json::from_str::<Vec<Value>>(value.text()).map(Value::Array) {
                Ok(list) => {
                    let list = at.dotted(key).holding(&list).items();
                    list.for_each(|toleration| placement::toleration(&toleration, faults));
                }
                Err(error) => faults.push(at.invalid(format!("{key:?}: {error}"))),
            }
        } else if key == SECCOMP_OF_POD || key.starts_with(SECCOMP_PREFIX) {
            SECCOMP.apply(&at.dotted(key), faults);
        } else if let Some(name) = key.strip_prefix(app_armor::PREFIX) {
            APP_ARMOR.apply(&value, faults);
            if !names.contains(name) {
                faults.push(value.invalid(format!("{name:?}: container not found")));
            }
        }
    }
}

/// Where both an annotation and a field name a profile, it must be the same.
fn agree_with_fields(at: &At<'_>, spec: &At<'_>, faults: &mut Faults) {
    let of_pod = spec.field("securityContext");
    agree(&at.value[SECCOMP_OF_POD], &of_pod.field("seccompProfile"), faults);
    for container in container::all(spec) {
        let (name, context) = (container.field("name").text(), container.field("securityContext"));
        let annotation = |prefix: &str| &at.value[format!("{prefix}{name}")];
        agree(annotation(SECCOMP_PREFIX), &context.field("seccompProfile"), faults);
        let own = context.field(app_armor::FIELD);
        let inherited = own.holding(&of_pod.value[app_armor::FIELD]);
        if spec.value["os"]["name"] != "windows" {
            let profile = if own.is_set() { &own } else { &inherited };
            agree(annotation(app_armor::PREFIX), profile, faults);
        }
    }
}

fn agree(annotation: &Value, profile: &At<'_>, faults: &mut Faults) {
    let Some(named) = annotation.as_str() else { return };
    let (kind, name) = (profile.field("type"), profile.field("localhostProfile"));
    if !matches!(kind.text(), "Localhost" | "RuntimeDefault" | "Unconfined") {
        return;
    }
    if profile_type(named) != Some(kind.text()) {
        faults.push(kind.forbidden("the type in annotation and field must match"));
    } else if on_node(named).is_some_and(|named| name.value != named) {
        faults.push(name.forbidden("the profile in annotation and field must match"));
    }
}

/// The `type` of the profile that an annotation names.
fn profile_type(annotation: &str) -> Option<&'static str> {
    match annotation {
        "unconfined" => Some("Unconfined"),
        "runtime/default" | "docker/default" => Some("RuntimeDefault"),
        other => on_node(other).map(|_| "Localhost"),
    }
}

fn on_node(annotation: &str) -> Option<&str> {
    annotation.strip_prefix("localhost/")
}
