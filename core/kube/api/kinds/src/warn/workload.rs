//! Warnings about workloads, besides those about their pod templates.

use super::Warnings;
use super::volume;
use crate::default::gated::drops_max_unavailable;
use crate::json::At;
use quorate_resources::Object;

pub(super) fn workload(object: &Object, found: &mut Warnings) {
    match object.kind.as_str() {
        "StatefulSet" => stateful_set(&At::top(object, "spec"), found),
        "Job" => job(&At::top(object, "spec"), found),
        "CronJob" => job(&At::top(object, "spec").field("jobTemplate").field("spec"), found),
        _ => {}
    }
}

fn stateful_set(spec: &At<'_>, found: &mut Warnings) {
    for claim in spec.field("volumeClaimTemplates").items() {
        volume::claim(&claim.holding(&claim.value["spec"]), found);
    }
    let most = spec.field("updateStrategy").field("rollingUpdate").field("maxUnavailable");
    if most.is_set() && drops_max_unavailable(most.value) {
        found.push(format!(
            "{}: accepted without effect: use a number from 1, or 1% to 100%",
            most.path
        ));
    }
    let limit = spec.field("revisionHistoryLimit");
    if limit.integer().is_some_and(i64::is_negative) {
        found.push(format!(
            "{}: a negative value retains all historical revisions; a value >= 0 is recommended",
            limit.path
        ));
    }
}

fn job(spec: &At<'_>, found: &mut Warnings) {
    if spec.value["completionMode"] == "Indexed"
        && spec.field("completions").integer() > Some(100_000)
        && spec.field("parallelism").integer() > Some(10_000)
    {
        found.push(format!(
            "{}: In Indexed Jobs with a number of completions higher than 10^5 and a parallelism \
             higher than 10^4, Kubernetes might not be able to track completedIndexes when a big \
             number of indexes fail",
            spec.path
        ));
    }
}
