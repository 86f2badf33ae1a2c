//! Validates the status of pods and workloads.

use super::rule::Check::{Each, Items, With};
use super::rule::{
    NOT_NEGATIVE, QUALIFIED_NAME, Rules, SUBDOMAIN, duplicate, follow, optional, texts,
};
use super::{Faults, dns, fixed, job_policy, not_negative, unique_names};
use crate::address::parse_ip;
use crate::json::At;
use quorate_resources::Object;
use serde_json::Value;
use std::collections::BTreeSet;

/// A status that is being written.
pub(super) struct Status<'v> {
    kind: &'v str,
    new: At<'v>,
    old: &'v Value,
    spec: &'v Value,
}

/// Counts of pods that cannot exceed another: the count, and its bound.
const BOUNDS: &[(&str, &str)] = &[
    ("readyReplicas", "replicas"),
    ("availableReplicas", "replicas"),
    ("availableReplicas", "readyReplicas"),
];
const POD: Rules = &[
    optional("observedGeneration", NOT_NEGATIVE),
    optional("nominatedNodeName", SUBDOMAIN),
    optional("conditions", Items(&With(condition_type))),
    optional("conditions", Each(&[optional("observedGeneration", NOT_NEGATIVE)])),
    optional("podIPs", With(addresses)),
    optional("hostIPs", With(addresses)),
];

/// Applies `rules` to the status of an object, unless that is unchanged.
pub(super) fn check(
    object: &Object,
    old: Option<&Object>,
    rules: fn(&Status<'_>, &mut Faults),
    faults: &mut Faults,
) {
    let old = old.and_then(|old| old.body.get("status")).unwrap_or(&Value::Null);
    let (new, spec) = (At::top(object, "status"), At::top(object, "spec").value);
    if new.value != old {
        let kind = object.kind.as_str();
        new.inspect(faults, |new, faults| {
            rules(&Status { kind, new: new.clone(), old, spec }, faults);
        });
    }
}

pub(super) fn pod(status: &Status<'_>, faults: &mut Faults) {
    follow(&status.new, POD, faults);
    let (first, all) = (status.new.field("hostIP"), status.new.field("hostIPs"));
    if let Some(listed) = all.items().next().map(|it| it.field("ip"))
        && listed.text() != first.text()
    {
        faults.push(listed.invalid("must be equal to `hostIP`"));
    }
    let claims = status.new.field("resourceClaimStatuses");
    let known = texts(&claims.holding(&status.spec["resourceClaims"]), "name");
    for name in claims.items().map(|it| it.field("name")).filter(|it| !known.contains(it.text())) {
        faults.push(name.invalid("must match the name of an entry in `spec.resourceClaims`"));
    }
    unique_names(&claims, faults);
}

fn condition_type(condition: &At<'_>, faults: &mut Faults) {
    QUALIFIED_NAME.apply(&condition.field("Type").holding(&condition.value["type"]), faults);
}

/// A pod or a node has at most one address of each family.
fn addresses(list: &At<'_>, faults: &mut Faults) {
    let mut families = BTreeSet::new();
    for item in list.items() {
        let address = item.holding(&item.value["ip"]);
        dns::ADDRESS.apply(&address, faults);
        families.extend(parse_ip(address.text()).map(|it| it.is_ipv4()));
    }
    if list.count() > families.len().max(1) {
        faults.push(list.invalid("may specify no more than one IP for each IP family"));
    }
}

/// For daemon sets: every number is a count.
pub(super) fn daemons(status: &Status<'_>, faults: &mut Faults) {
    status.new.entries().for_each(|(_, count)| not_negative(&count, faults));
    never_less(status, "collisionCount", faults);
}

/// For the workloads that have replicas.
pub(super) fn replicas(status: &Status<'_>, faults: &mut Faults) {
    daemons(status, faults);
    let own: &[&str] = match status.kind {
        "Deployment" => &["updatedReplicas"],
        "StatefulSet" => &["currentReplicas", "updatedReplicas"],
        _ => &["fullyLabeledReplicas"],
    };
    for (name, bound) in own.iter().map(|name| (*name, "replicas")).chain(BOUNDS.iter().copied()) {
        if number(status.new.value, name) > number(status.new.value, bound) {
            let rule = format!("cannot be greater than status.{bound}");
            faults.push(status.new.field(name).invalid(rule));
        }
    }
}

pub(super) fn job(status: &Status<'_>, faults: &mut Faults) {
    let Status { new, spec, .. } = status;
    new.entries().for_each(|(_, count)| not_negative(&count, faults));
    never_less(status, "failed", faults);
    // An indexed job forgets the indexes that it no longer has after a resize.
    let is_indexed = spec["completionMode"] == "Indexed";
    if !is_indexed || spec["completions"] != spec["parallelism"] {
        never_less(status, "succeeded", faults);
    }
    job_indexes(status, faults);
    let (uncounted, mut seen) = (new.field("uncountedTerminatedPods"), BTreeSet::new());
    for uid in ["succeeded", "failed"].iter().flat_map(|list| uncounted.field(list).items()) {
        if uid.is_empty() {
            faults.push(uid.invalid("must not be empty"));
        } else if !seen.insert(uid.text()) {
            faults.push(duplicate(&uid, uid.text()));
        }
    }
    job_conditions(status, faults);
    job_times(status, faults);
    if new.field("ready").integer() > Some(number(new.value, "active")) {
        faults.push(new.field("ready").invalid("cannot set more ready pods than active"));
    }
    if holds(new.value, "Complete") || holds(new.value, "Failed") {
        let busy = ["active", "terminating"].into_iter().filter(|it| number(new.value, it) > 0);
        let busy = busy.chain((!seen.is_empty()).then_some("uncountedTerminatedPods"));
        faults.extend(busy.map(|it| new.field(it).invalid("must be empty for a finished job")));
    }
}

fn job_indexes(Status { new, old, spec, .. }: &Status<'_>, faults: &mut Faults) {
    let lists = [
        ("completedIndexes", spec["completionMode"] == "Indexed"),
        ("failedIndexes", !spec["backoffLimitPerIndex"].is_null()),
    ];
    if lists.iter().all(|(name, _)| new.value[*name] == old[*name]) {
        return;
    }
    let mut intervals = Vec::new();
    for (name, is_counted) in lists {
        let list = new.field(name);
        if is_counted {
            intervals.extend(job_policy::indexes(&list, number(spec, "completions"), faults));
        } else if !list.is_empty() {
            faults.push(list.invalid("cannot be set: the job does not count these indexes"));
        }
    }
    intervals.sort_unstable();
    if let Some(pair) = intervals.windows(2).find(|pair| pair[1].0 <= pair[0].1) {
        let message = format!("overlaps with completedIndexes at index {}", pair[1].0);
        faults.push(new.field("failedIndexes").invalid(message));
    }
}

fn job_conditions(status: &Status<'_>, faults: &mut Faults) {
    let (at, has) = (status.new.field("conditions"), |name: &str| holds(status.new.value, name));
    for (good, bad) in [
        ("Complete", "Failed"),
        ("Complete", "FailureTarget"),
        ("SuccessCriteriaMet", "Failed"),
        ("SuccessCriteriaMet", "FailureTarget"),
    ] {
        if has(good) && has(bad) {
            faults.push(at.invalid(format!("cannot set {good}=True and {bad}=True")));
        }
    }
    for (end, first) in [("Complete", "SuccessCriteriaMet"), ("Failed", "FailureTarget")] {
        if has(end) && !has(first) && !holds(status.old, end) {
            faults.push(at.invalid(format!("cannot set {end}=True without {first}=True")));
        }
        for lost in [end, first].into_iter().filter(|it| holds(status.old, it) && !has(it)) {
            faults.push(at.invalid(format!("cannot disable the terminal {lost}=True condition")));
        }
    }
}

fn job_times(Status { new, old, spec, .. }: &Status<'_>, faults: &mut Faults) {
    let (start, end) = (new.field("startTime"), new.field("completionTime"));
    let is_complete = holds(new.value, "Complete");
    if end.is_set() != is_complete {
        faults.push(end.invalid("must be set if and only if Complete=True"));
    }
    if end.is_set() && end.text() < start.text() {
        faults.push(end.invalid("must be equal to or after `startTime`"));
    }
    if !old["completionTime"].is_null() && old["completionTime"] != *end.value {
        faults.push(fixed(&end));
    }
    let is_suspended = spec["suspend"] == true;
    let never_runs = is_suspended && spec["completions"] == 0;
    if !start.is_set() && !never_runs && (is_complete || holds(new.value, "Failed")) {
        faults.push(start.required("startTime is required for finished job"));
    }
    if !is_suspended && !old["startTime"].is_null() && old["startTime"] != *start.value {
        faults.push(start.invalid("cannot be changed or removed unless the job is suspended"));
    }
}

/// Whether a status has a condition that is true.
pub(super) fn holds(status: &Value, condition: &str) -> bool {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|it| it["type"] == condition && it["status"] == "True")
}

fn never_less(status: &Status<'_>, name: &str, faults: &mut Faults) {
    let before = number(status.old, name);
    if before > 0 && number(status.new.value, name) < before {
        faults.push(status.new.field(name).invalid("cannot be decremented"));
    }
}

fn number(fields: &Value, name: &str) -> i64 {
    fields[name].as_i64().unwrap_or(0)
}
