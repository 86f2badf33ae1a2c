//! Validates the resizing of a pod in place: changes of its containers' resources.

use super::Faults;
use super::annotations::MIRROR;
use crate::amounts::{COMPUTE, qos_class, quantity};
use crate::equivalent::{fields, same_resources};
use crate::json::{At, is_empty};
use quorate_resources::{FieldError, FieldReason, Object};
use serde_json::Value;

const ONLY_COMPUTE: &str = "only cpu and memory resources are mutable";

/// Checks the changes of resources between two versions of a pod with the same containers.
pub(super) fn check(pod: &Object, before: &Object, faults: &mut Faults) {
    if same_resources(pod, before) {
        return;
    }
    let (new, old) = (At::top(pod, "spec"), At::top(before, "spec"));
    let shared = &old.value["resources"];
    let unfit = [
        (
            !is_empty(&shared["limits"]) || !is_empty(&shared["requests"]),
            "pods with pod-level resources",
        ),
        (before.metadata.annotations.contains_key(MIRROR), "static pods"),
        (old.value["os"]["name"] == "windows", "windows pods"),
    ];
    if let Some((_, pods)) = unfit.iter().find(|(is, _)| *is) {
        let message = format!("{pods} cannot be resized");
        return faults.push(FieldError::new("[]", FieldReason::Forbidden, message));
    }
    if new.value.as_object().map(qos_class) != old.value.as_object().map(qos_class) {
        faults.push(new.invalid("Pod QOS Class may not change as a result of resizing"));
    }
    // A node that can resize reports the resources of running containers.
    let mut statuses = At::top(before, "status").field("containerStatuses").items();
    let running = statuses.find(|status| status.field("state").field("running").is_set());
    if running.is_some_and(|status| !status.field("resources").is_set()) {
        faults.push(new.forbidden("Pod running on node without support for resize"));
    }
    for list in ["containers", "initContainers"] {
        for (own, former) in new.field(list).items().zip(old.field(list).items()) {
            let (resources, had) = (own.field("resources"), former.field("resources"));
            if list == "containers" || former.field("restartPolicy").text() == "Always" {
                container(&new, &resources, &had, faults);
                if differs(&own, &former, "resizePolicy") {
                    faults.push(new.forbidden(ONLY_COMPUTE));
                }
            } else if ["resources", "resizePolicy"].iter().any(|it| differs(&own, &former, it)) {
                let rule = "resources for non-sidecar init containers are immutable";
                faults.push(new.forbidden(rule));
            }
        }
    }
}

fn container(spec: &At<'_>, resources: &At<'_>, had: &At<'_>, faults: &mut Faults) {
    let mut others_changed = differs(resources, had, "claims");
    for list in ["requests", "limits"] {
        let (new, old) = (resources.field(list), had.field(list));
        if old.keys().any(|name| new.value.get(name).is_none()) {
            faults.push(new.forbidden(format!("resource {list} cannot be removed")));
        }
        let amount = |list: &Value, name: &str| quantity(&list[name]);
        let mut others = new.keys().chain(old.keys()).filter(|name| !COMPUTE.contains(name));
        others_changed |= others.any(|name| amount(new.value, name) != amount(old.value, name));
    }
    if others_changed {
        faults.push(spec.forbidden(ONLY_COMPUTE));
    }
}

fn differs(new: &At<'_>, old: &At<'_>, name: &str) -> bool {
    !fields(name, &new.value[name], &old.value[name])
}
