//! Validates deployments and replica sets.

use super::{Faults, checked_share, not_negative, one_of, pod, selector, share, unsupported};
use crate::json::At;
use quorate_resources::{FieldReason, Object};

pub(crate) fn deployment(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = common(object, old);
    let spec = At::top(object, "spec");
    not_negative(&spec.field("revisionHistoryLimit"), &mut faults);
    let (deadline, ready) = (spec.field("progressDeadlineSeconds"), spec.field("minReadySeconds"));
    if deadline.integer().is_some_and(|limit| limit <= ready.integer().unwrap_or(0)) {
        faults.push(deadline.invalid("must be greater than minReadySeconds"));
    }
    strategy(&spec.field("strategy"), &mut faults);
    faults
}

pub(crate) fn replica_set(object: &Object, old: Option<&Object>) -> Faults {
    common(object, old)
}

fn common(object: &Object, old: Option<&Object>) -> Faults {
    with_volumes(object, old, &[])
}

/// Validates all workloads that keep pods of a template running. The pods may also mount volumes
/// with the given names.
pub(super) fn with_volumes(object: &Object, old: Option<&Object>, volumes: &[String]) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    not_negative(&spec.field("replicas"), &mut faults);
    not_negative(&spec.field("minReadySeconds"), &mut faults);
    let template = spec.field("template");
    selector::matches_template(&spec.field("selector"), &template, &mut faults);
    selector::unchanged(object, old, &mut faults);
    pod::template_with(&template, volumes, &mut faults);
    always_restarts(&template, &mut faults);
    faults
}

fn always_restarts(template: &At<'_>, faults: &mut Faults) {
    let policy = template.field("spec").field("restartPolicy");
    if !matches!(policy.text(), "" | "Always") {
        faults.push(unsupported(&policy, &["Always"]));
    }
}

/// Validates a replication controller, whose selector is a map of labels.
pub(crate) fn replication_controller(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    not_negative(&spec.field("replicas"), &mut faults);
    not_negative(&spec.field("minReadySeconds"), &mut faults);
    let (selector, template) = (spec.field("selector"), spec.field("template"));
    pod::labels(&selector, &mut faults);
    if selector.is_empty() {
        faults.push(selector.required("must have at least one label"));
    }
    let labels = template.field("metadata").field("labels");
    if selector.entries().any(|(name, value)| labels.field(name).value != value.value) {
        faults.push(selector::unmatched(&labels));
    }
    pod::template(&template, &mut faults);
    always_restarts(&template, &mut faults);
    faults
}

pub(crate) fn pod_template(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    pod::template(&At::top(object, "template"), &mut faults);
    faults
}

fn strategy(at: &At<'_>, faults: &mut Faults) {
    one_of(&at.field("type"), &["RollingUpdate", "Recreate"], faults);
    let rolling = at.field("rollingUpdate");
    if at.field("type").text() == "Recreate" {
        if rolling.is_set() {
            let message = "may not be specified when strategy `type` is 'Recreate'";
            faults.push(rolling.fault(FieldReason::Forbidden, message));
        }
        return;
    }
    let (surge, unavailable) = (rolling.field("maxSurge"), rolling.field("maxUnavailable"));
    let most_down = checked_share(&unavailable, faults);
    let more = match share(&surge) {
        Ok(number) => number,
        Err(message) => {
            faults.push(surge.invalid(message));
            1
        }
    };
    if more == 0 && most_down == 0 {
        faults.push(unavailable.invalid("may not be 0 when `maxSurge` is 0"));
    }
}
