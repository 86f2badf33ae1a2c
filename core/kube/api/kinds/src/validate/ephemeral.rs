//! Validates ephemeral containers, which are added to a running pod for debugging.

use super::Faults;
use super::rule::Check::{Each, Forbidden};
use super::rule::{Check, Rules, follow, if_set, not_found, optional, texts};
use crate::equivalent::equivalent;
use crate::json::At;
use std::collections::BTreeMap;

const NO: Check = Forbidden("cannot be set for an Ephemeral Container");
const LIMITED: Rules = &[
    optional("ports", NO),
    optional("resources", NO),
    optional("resizePolicy", NO),
    if_set("restartPolicy", NO),
    optional("restartPolicyRules", NO),
    if_set("lifecycle", NO),
    if_set("livenessProbe", NO),
    if_set("readinessProbe", NO),
    if_set("startupProbe", NO),
    optional("volumeMounts", Each(&[optional("subPath", NO), optional("subPathExpr", NO)])),
];

/// Checks what holds only for the ephemeral containers of a spec.
pub(super) fn containers(spec: &At<'_>, faults: &mut Faults) {
    let list = spec.field("ephemeralContainers");
    if list.is_empty() {
        return;
    }
    let others = ["initContainers", "containers"].map(|list| texts(&spec.field(list), "name"));
    for at in list.items() {
        follow(&at, LIMITED, faults);
        let target = at.field("targetContainerName");
        if !target.is_empty() && !others.iter().any(|names| names.contains(target.text())) {
            faults.push(not_found(&target, target.text(), "is not a container of the pod"));
        }
    }
}

/// Checks that the existing ephemeral containers of a pod are unchanged.
pub(super) fn kept(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let list = new.field("ephemeralContainers");
    let by_name: BTreeMap<_, _> = list.items().map(|it| (it.field("name").text(), it)).collect();
    for before in old.field("ephemeralContainers").items() {
        let name = before.field("name").text();
        let change = match by_name.get(name) {
            None => "removed",
            Some(one) if !equivalent(one.value, before.value) => "changed",
            Some(_) => continue,
        };
        let message = format!("existing ephemeral containers {name:?} may not be {change}");
        faults.push(list.forbidden(message));
    }
}
