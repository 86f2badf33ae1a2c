//! Validates requests and limits.

use super::Faults;
use super::rule::{DNS_LABEL, duplicate, not_found};
use crate::amounts::{self, COMPUTE, HUGE_PAGES, quantity};
use crate::json::At;
use quorate_resources::FieldReason;
use quorate_resources::field::excerpt;
use quorate_resources::pod::is_extended_resource;
use quorate_types::{Quantity, name};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Checks that quantities are valid and not negative, and that no request exceeds its limit.
fn resources(at: &At<'_>, faults: &mut Faults) {
    let (limits, requests) = (at.field("limits"), at.field("requests"));
    amounts(&limits, faults);
    amounts(&requests, faults);
    for name in requests.keys() {
        let (wanted, most) = (&requests.value[name], &limits.value[name]);
        if quantity(most).is_some_and(|most| quantity(wanted) > Some(most)) {
            let most = most.as_str().map_or_else(|| most.to_string(), str::to_owned);
            let rule = format!("must be less than or equal to {name} limit of {most}");
            faults.push(requests.invalid(format!("{wanted}: {rule}")));
        }
    }
}

/// Checks a map from resource names to quantities.
fn amounts(at: &At<'_>, faults: &mut Faults) {
    for amount in at.keys().map(|name| at.entry(name)) {
        let rule = match quantity(amount.value) {
            None => "must be a quantity such as 500m or 64Mi",
            Some(amount) if amount < Quantity::ZERO => "must be greater than or equal to 0",
            Some(_) => continue,
        };
        faults.push(amount.invalid(format!("{}: {rule}", amount.value)));
    }
}

/// Validates the resources of a container in a pod with these resource claims.
pub(super) fn of_container(at: &At<'_>, claims: &BTreeSet<&str>, faults: &mut Faults) {
    if !at.is_empty() {
        requirements(at, container_name, faults);
        used_claims(&at.field("claims"), claims, faults);
    }
}

/// Validates the overhead of a pod, which Kubernetes treats as the limits of a container.
pub(super) fn overhead(at: &At<'_>, faults: &mut Faults) {
    requirements(&at.holding(&json!({ "limits": at.value })), container_name, faults);
}

/// Validates the resources of a pod as a whole, which must cover those of its containers.
pub(super) fn of_pod(spec: &At<'_>, claims: &BTreeSet<&str>, faults: &mut Faults) {
    let at = spec.field("resources");
    let Some(fields) = spec.value.as_object().filter(|_| at.is_set()) else { return };
    if spec.value["os"]["name"] == "windows" {
        return faults.push(at.forbidden("may not be set for a windows pod"));
    }
    if !at.field("claims").is_empty() {
        let message = "claims may not be set for Resources at pod-level";
        faults.push(at.field("claims").forbidden(message));
        used_claims(&at.field("claims"), claims, faults);
    }
    requirements(&at, pod_level_name, faults);
    for list in ["requests", "limits"] {
        for (name, sum) in amounts::of_containers(fields, list) {
            let own = at.field(list).entry(name);
            let must_cover = list == "requests" || name.starts_with(HUGE_PAGES);
            if must_cover && quantity(own.value).is_some_and(|own| own < sum) {
                let rule = format!("greater than or equal to aggregate container {list} of {sum}");
                faults.push(own.invalid(format!("{}: must be {rule}", own.value)));
            }
        }
    }
    let of_pod = at.value["limits"].as_object().into_iter().flatten();
    let of_pod: BTreeMap<&str, (Quantity, String)> = of_pod
        .filter_map(|(name, most)| Some((name.as_str(), (quantity(most)?, most.to_string()))))
        .collect();
    for container in at.holding(spec.value).field("containers").items() {
        let limits = container.holding(&container.value["resources"]["limits"]);
        for name in limits.keys() {
            let own = limits.entry(name);
            if let Some((most, text)) = of_pod.get(name)
                && quantity(own.value) > Some(*most)
            {
                let rule = format!("must be less than or equal to pod limits of {}", excerpt(text));
                faults.push(own.field("limits").invalid(format!("{}: {rule}", own.value)));
            }
        }
    }
}

/// Checks requests and limits, of which `check_name` says which resources they may name.
fn requirements(at: &At<'_>, check_name: fn(&str, &At<'_>, &mut Faults), faults: &mut Faults) {
    resources(at, faults);
    let (limits, requests) = (at.field("limits"), at.field("requests"));
    for list in [&limits, &requests] {
        for name in list.keys() {
            check_name(name, &list.entry(name), faults);
            whole(name, &list.entry(name), faults);
        }
    }
    for name in
        requests.keys().filter(|name| is_extended_resource(name) || name.starts_with(HUGE_PAGES))
    {
        let (wanted, most) = (&requests.value[name], &limits.value[name]);
        if most.is_null() {
            faults.push(limits.required("Limit must be set for non overcommitable resources"));
        } else if quantity(wanted) < quantity(most) {
            let rule = format!("must be equal to {name} limit of {most}");
            faults.push(requests.invalid(format!("{wanted}: {rule}")));
        }
    }
    let names = || limits.keys().chain(requests.keys());
    if names().any(|it| it.starts_with(HUGE_PAGES)) && !names().any(|it| COMPUTE.contains(&it)) {
        faults.push(at.forbidden("HugePages require cpu or memory"));
    }
}

fn container_name(name: &str, at: &At<'_>, faults: &mut Faults) {
    if let Err(error) = name::check_label_key(name) {
        faults.push(at.invalid(error.to_string()));
    } else if !name.contains('/') && !amounts::is_pod_level(name) && name != "ephemeral-storage" {
        faults.push(at.invalid(format!("{name:?}: must be a standard resource for containers")));
    } else if is_extended_resource(name) && name.starts_with("requests.") {
        faults
            .push(at.invalid(format!("{name:?}: doesn't follow extended resource name standard")));
    }
}

fn pod_level_name(name: &str, at: &At<'_>, faults: &mut Faults) {
    if !amounts::is_pod_level(name) {
        let message = format!("{name:?}: supported values: \"cpu\", \"hugepages-\", \"memory\"");
        faults.push(at.fault(FieldReason::NotSupported, message));
    }
}

/// Devices and huge pages cannot be divided.
fn whole(name: &str, at: &At<'_>, faults: &mut Faults) {
    if let Some(size) = name.strip_prefix(HUGE_PAGES) {
        let page =
            size.parse().ok().filter(|it: &Quantity| it.milli() > 0 && it.milli() % 1000 == 0);
        if page.zip(quantity(at.value)).is_none_or(|(page, all)| all.units() % page.units() != 0) {
            faults.push(at.invalid(format!("{}: must be a multiple of {size}", at.value)));
        }
    } else if is_extended_resource(name)
        && quantity(at.value).is_some_and(|it| it.milli() % 1000 != 0)
    {
        faults.push(at.invalid(format!("{}: must be an integer", at.value)));
    }
}

/// Checks that each claim is one of the pod, and is used either whole or once for each request.
fn used_claims(list: &At<'_>, claims: &BTreeSet<&str>, faults: &mut Faults) {
    let mut used: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for claim in list.items() {
        let (name, request) = (claim.field("name").text(), claim.field("request"));
        if name.is_empty() {
            faults.push(claim.required("must have a name"));
            continue;
        }
        if !request.is_empty() {
            DNS_LABEL.apply(&request, faults);
        }
        let others = used.entry(name).or_default();
        let overlaps = others.contains("") || request.is_empty() && !others.is_empty();
        if !others.insert(request.text()) || overlaps {
            faults.push(duplicate(&claim, name));
        }
        if !claims.contains(name) {
            faults.push(not_found(&claim, name, "must be a name in the pod's resourceClaims"));
        }
    }
}
