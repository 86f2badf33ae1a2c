//! Defaults of the requests and limits of containers, and of a pod as a whole.

use crate::amounts::{self, COMPUTE, HUGE_PAGES};
use crate::json::{Fields, child_mut, child_or_new, is_empty};
use serde_json::Value;
use std::collections::BTreeSet;

/// Without a request, the request of each of these resources is its limit.
pub(super) fn requests_from_limits(resources: &mut Fields, is_meant: fn(&str) -> bool) {
    let limits = resources.get("limits").and_then(Value::as_object).into_iter().flatten();
    let requests = resources.get("requests").unwrap_or(&Value::Null);
    let missing = limits.filter(|(name, _)| is_meant(name) && requests.get(name).is_none());
    let missing = missing.map(|(name, limit)| (name.clone(), limit.clone())).collect();
    add(resources, "requests", missing);
}

/// Completes the pod's own resources, if it has any: huge pages are limited to what the containers
/// may use, and a pod with limits requests what its containers request, or else its limits.
pub(super) fn of_pod(spec: &mut Fields) {
    let Some(own) = spec.get("resources") else { return };
    if is_empty(&own["limits"]) && is_empty(&own["requests"]) {
        return;
    }
    let is_open = |name: &str| name.starts_with(HUGE_PAGES) && own["requests"].get(name).is_none();
    let limits = sums(spec, "limits", &is_open);
    let requests = sums(spec, "requests", &|name| COMPUTE.contains(&name));
    let Some(own) = child_mut(spec, "resources") else { return };
    add(own, "limits", limits);
    if own.get("limits").is_some_and(|limits| !is_empty(limits)) {
        add(own, "requests", requests);
        requests_from_limits(own, amounts::is_pod_level);
    }
}

/// The sums over all containers. They have binary suffixes if a container's amount has one.
fn sums(spec: &Fields, list: &str, is_meant: &dyn Fn(&str) -> bool) -> Vec<(String, Value)> {
    let sums = amounts::of_containers(spec, list).into_iter().filter(|(name, _)| is_meant(name));
    let lists = amounts::containers(spec).filter_map(|(_, it)| it["resources"][list].as_object());
    let parts = lists.flatten().filter(|(_, it)| it.as_str().is_some_and(|it| it.ends_with('i')));
    let binary: BTreeSet<&str> = parts.map(|(name, _)| name.as_str()).collect();
    let written = sums.map(|(name, sum)| {
        let is_whole = !binary.contains(name) && sum.milli() % 1000 == 0;
        (name.to_owned(), if is_whole { sum.units().to_string() } else { sum.to_string() }.into())
    });
    written.collect()
}

/// Adds the amounts that a list does not have yet.
fn add(resources: &mut Fields, list: &str, amounts: Vec<(String, Value)>) {
    for (name, amount) in amounts {
        if let Some(list) = child_or_new(resources, list) {
            list.entry(name).or_insert(amount);
        }
    }
}

/// Rounds the requests and limits of a container or a pod up to thousandths.
pub(super) fn round_up_requirements(holder: &mut Fields) {
    if let Some(resources) = child_mut(holder, "resources") {
        round_up(resources, "limits");
        round_up(resources, "requests");
    }
}

/// Rounds the amounts in a field up to thousandths.
pub(super) fn round_up(holder: &mut Fields, field: &str) {
    for amount in child_mut(holder, field).into_iter().flat_map(Fields::values_mut) {
        if amount.as_str().is_some_and(|text| text.ends_with(['n', 'u']) || text.contains("e-"))
            && let Some(rounded) = amounts::quantity(amount)
        {
            *amount = rounded.to_string().into();
        }
    }
}
