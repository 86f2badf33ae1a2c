//! Validates deployments, replica sets, replication controllers and stored pod templates.

use super::rule::Check::{Forbidden, OneOf};
use super::rule::{NOT_NEGATIVE, Rules, follow, if_set, optional, required};
use super::{Faults, checked_share, fixed, pod, selector, share, status, unsupported};
use crate::equivalent::equivalent;
use crate::json::At;
use quorate_resources::Object;

pub(super) const COUNTS: Rules =
    &[optional("replicas", NOT_NEGATIVE), optional("minReadySeconds", NOT_NEGATIVE)];
/// For the templates of pods that are kept running.
pub(super) const KEPT_RUNNING: Rules = &[
    required("restartPolicy", OneOf(&["Always"])),
    if_set("activeDeadlineSeconds", Forbidden("is not supported for pods that are kept running")),
];
const DEPLOYMENT: Rules = &[
    optional("revisionHistoryLimit", NOT_NEGATIVE),
    optional("progressDeadlineSeconds", NOT_NEGATIVE),
];

pub(crate) fn deployment(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = replica_set(object, old);
    let spec = At::top(object, "spec");
    follow(&spec, DEPLOYMENT, &mut faults);
    let (deadline, ready) = (spec.field("progressDeadlineSeconds"), spec.field("minReadySeconds"));
    if deadline.integer().is_some_and(|limit| limit <= ready.integer().unwrap_or(0)) {
        faults.push(deadline.invalid("must be greater than minReadySeconds"));
    }
    strategy(&spec.field("strategy"), &mut faults);
    faults.extend(crate::idling::validate(object, old));
    faults
}

pub(crate) fn replica_set(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    let spec = At::top(object, "spec");
    follow(&spec, COUNTS, &mut faults);
    if required_selector(&spec, &mut faults) {
        running_template(&spec.field("template"), &mut faults);
    }
    same_selector(&spec, old, &mut faults);
    status::check(object, old, status::replicas, &mut faults);
    faults
}

/// Checks the selector of a workload. Returns whether it can be parsed: only then does Kubernetes
/// look at the template.
pub(super) fn required_selector(spec: &At<'_>, faults: &mut Faults) -> bool {
    let at = spec.field("selector");
    if !at.is_set() {
        faults.push(at.required("must have matchLabels or matchExpressions"));
    }
    let is_valid = selects_some(spec, faults);
    if !is_valid {
        faults.push(at.invalid("invalid label selector"));
    }
    is_valid
}

/// Checks that a selector matches the template, but not all pods. Returns whether it can be parsed.
pub(super) fn selects_some(spec: &At<'_>, faults: &mut Faults) -> bool {
    let (at, parsed) = (spec.field("selector"), selector::of_template(spec, faults));
    if at.is_set() && parsed.as_ref().is_some_and(quorate_types::Selector::is_empty) {
        faults.push(
            at.invalid("empty selector is invalid: it needs matchLabels or matchExpressions"),
        );
    }
    parsed.is_some()
}

pub(super) fn same_selector(spec: &At<'_>, old: Option<&Object>, faults: &mut Faults) {
    let selector = spec.field("selector");
    if old.is_some_and(|old| !equivalent(selector.value, &At::top(old, "spec").value["selector"])) {
        faults.push(fixed(&selector));
    }
}

pub(super) fn running_template(template: &At<'_>, faults: &mut Faults) {
    pod::template(template, faults);
    follow(&template.field("spec"), KEPT_RUNNING, faults);
}

/// Validates a replication controller, whose selector is a map of labels.
pub(crate) fn replication_controller(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    let spec = At::top(object, "spec");
    follow(&spec, COUNTS, &mut faults);
    let (selector, template) = (spec.field("selector"), spec.field("template"));
    if selector.is_empty() {
        faults.push(selector.required("must have at least one label"));
    }
    let labels = template.field("metadata").field("labels");
    if !template.is_set() {
        faults.push(template.required("must be set"));
    } else {
        if selector.entries().any(|(name, value)| labels.value[name] != *value.value) {
            faults.push(selector::unmatched(&labels));
        }
        running_template(&template, &mut faults);
    }
    status::check(object, old, status::replicas, &mut faults);
    faults
}

pub(crate) fn pod_template(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    pod::template(&At::top(object, "template"), &mut faults);
    faults
}

fn strategy(at: &At<'_>, faults: &mut Faults) {
    let rolling = at.field("rollingUpdate");
    match at.field("type").text() {
        "Recreate" if rolling.is_set() => {
            faults
                .push(rolling.forbidden("may not be specified when strategy `type` is 'Recreate'"));
        }
        "Recreate" => {}
        "RollingUpdate" => {
            let unavailable = rolling.field("maxUnavailable");
            let most_down = checked_share(&unavailable, faults);
            if share(&rolling.field("maxSurge"), faults) == 0 && most_down == 0 {
                faults.push(unavailable.invalid("may not be 0 when `maxSurge` is 0"));
            }
        }
        _ => {
            faults
                .push(unsupported(&at.holding(&at.value["type"]), &["Recreate", "RollingUpdate"]));
        }
    }
}
