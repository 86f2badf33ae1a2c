//! Validates ephemeral containers, which are added to a running pod for debugging.

use super::{Faults, container, keyed};
use crate::json::{At, same};
use quorate_resources::FieldReason;

/// Fields that ephemeral containers cannot have.
const FORBIDDEN: &[&str] = &[
    "lifecycle",
    "livenessProbe",
    "ports",
    "readinessProbe",
    "resizePolicy",
    "resources",
    "restartPolicy",
    "restartPolicyRules",
    "startupProbe",
];

/// Validates the containers of a pod's spec.
pub(super) fn containers(spec: &At<'_>, pod: container::Pod<'_>, faults: &mut Faults) {
    let lists = ["initContainers", "containers"].map(|list| spec.field(list));
    let names: Vec<String> =
        lists.iter().flat_map(|list| keyed(list, "name")).map(|it| it.1).collect();
    for at in spec.field("ephemeralContainers").items() {
        container::container(&at, pod, faults);
        let set = FORBIDDEN.iter().map(|name| at.field(name)).filter(|field| !field.is_empty());
        let mounts = at.field("volumeMounts");
        let parts =
            mounts.items().flat_map(|mount| ["subPath", "subPathExpr"].map(|it| mount.field(it)));
        for field in set.chain(parts.filter(|part| !part.is_empty())) {
            let message = "cannot be set for an Ephemeral Container";
            faults.push(field.fault(FieldReason::Forbidden, message));
        }
        let target = at.field("targetContainerName");
        if !target.is_empty() && !names.iter().any(|name| name == target.text()) {
            let message = format!("{:?} is not a container of the pod", target.text());
            faults.push(target.invalid(message));
        }
    }
}

/// Rejects ephemeral containers in objects that are not running pods.
pub(super) fn none(spec: &At<'_>, reason: &str, faults: &mut Faults) {
    let field = spec.field("ephemeralContainers");
    if !field.is_empty() {
        faults.push(field.fault(FieldReason::Forbidden, reason));
    }
}

/// Checks that the existing ephemeral containers of a pod are unchanged.
pub(super) fn kept(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let field = new.field("ephemeralContainers");
    for before in old.field("ephemeralContainers").items() {
        let name = before.field("name").text();
        let change = match field.items().find(|one| one.field("name").text() == name) {
            None => "removed",
            Some(one) if !same(one.value, before.value) => "changed",
            Some(_) => continue,
        };
        let message = format!("existing ephemeral containers {name:?} may not be {change}");
        faults.push(field.fault(FieldReason::Forbidden, message));
    }
}
