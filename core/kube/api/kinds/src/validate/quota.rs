//! Validates quotas and limit ranges.

use super::resource_list::{self, quantity};
use super::table::Rule::{
    As, Fields, Forbidden, If, OneOf, Optional, Required, Text, Unique, Unless, With,
};
use super::table::{self, Format, Rule, Table};
use super::{Faults, fixed, formats};
use crate::json::At;
use quorate_resources::Object;
use quorate_types::Quantity;
use quorate_types::name::{NameError, check_label_key};
use std::collections::BTreeSet;

const OF_PODS: &[&str] =
    &["pods", "cpu", "memory", "limits.cpu", "limits.memory", "requests.cpu", "requests.memory"];

/// The scopes, with the standard resources that a quota of that scope may limit.
const SCOPES: &[(&str, &[&str])] = &[
    ("BestEffort", &["pods"]),
    ("CrossNamespacePodAffinity", OF_PODS),
    ("NotBestEffort", OF_PODS),
    ("NotTerminating", OF_PODS),
    ("PriorityClass", OF_PODS),
    ("Terminating", OF_PODS),
    ("VolumeAttributesClass", &["persistentvolumeclaims", "requests.storage"]),
];
/// Scopes that a pod is in or not, without a value.
const FLAGS: &[&str] =
    &["BestEffort", "CrossNamespacePodAffinity", "NotBestEffort", "NotTerminating", "Terminating"];

const AMOUNTS: Rule =
    With(|list, faults| resource_list::check(list, resource_list::quota_name, faults));

const SCOPE_REQUIREMENT: Table = &[
    ("operator", &[OneOf(&["In", "NotIn", "Exists", "DoesNotExist"])]),
    ("", &[If("scopeName", FLAGS), Fields(&[("operator", &[OneOf(&["Exists"])])])]),
    ("", &[If("operator", &["In", "NotIn"]), Fields(&[("values", &[Required])])]),
    (
        "",
        &[
            If("operator", &["Exists", "DoesNotExist"]),
            Fields(&[("values", &[Optional, Forbidden("may not be set for this operator")])]),
        ],
    ),
];

const QUOTA: Table = &[
    ("spec.hard", &[AMOUNTS]),
    (
        "spec.scopeSelector.matchExpressions[]",
        &[As("spec.scopeSelector.matchExpressions"), Fields(SCOPE_REQUIREMENT)],
    ),
    ("status.hard", &[AMOUNTS]),
    ("status.used", &[AMOUNTS]),
];

pub(crate) fn resource_quota(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, QUOTA);
    let (hard, list) = (table::at(object, "spec.hard"), table::at(object, "spec.scopes"));
    let names = BTreeSet::from_iter(table::texts(&list));
    scopes(&names, &hard, [&list, &list], &mut faults);
    let selector = table::at(object, "spec.scopeSelector.matchExpressions");
    let selected = selector.items().map(|item| item.field("scopeName").text()).collect();
    scopes(&selected, &hard, [&selector, &selector.field("scopeName")], &mut faults);
    let before = old.map(|old| BTreeSet::from_iter(table::texts(&table::at(old, "spec.scopes"))));
    if before.is_some_and(|before| before != names) {
        faults.push(fixed(&list));
    }
    faults
}

/// Unknown scopes are reported for `name`, everything else for `list`.
fn scopes(names: &BTreeSet<&str>, hard: &At<'_>, [list, name]: [&At<'_>; 2], faults: &mut Faults) {
    for scope in names {
        let Some((_, allowed)) = SCOPES.iter().find(|(known, _)| known == scope) else {
            faults.push(name.invalid(format!("unsupported scope {scope:?}")));
            continue;
        };
        for (resource, _) in table::entries(hard) {
            if resource_list::is_standard_for_quota(resource) && !allowed.contains(&resource) {
                let message = format!("unsupported scope applied to resource: {scope}, {resource}");
                faults.push(list.invalid(message));
            }
        }
        if scope.strip_prefix("Not").is_some_and(|opposite| names.contains(opposite)) {
            faults.push(list.invalid(format!("conflicting scopes: {scope} and its opposite")));
        }
    }
}

const NO_DEFAULT: &[Rule] = &[Optional, Forbidden("may not be specified when `type` is 'Pod'")];

const LIMIT_RANGE: Table = &[
    ("spec.limits", &[Unique("type")]),
    ("spec.limits[].type", &[Text(limit_type)]),
    (
        "spec.limits[]",
        &[If("type", &["Pod"]), Fields(&[("default", NO_DEFAULT), ("defaultRequest", NO_DEFAULT)])],
    ),
    ("spec.limits[]", &[If("type", &["PersistentVolumeClaim"]), With(storage_limit)]),
    ("spec.limits[]", &[With(limit), Unless("type", &["Pod"]), With(defaults)]),
];

pub(crate) fn limit_range(object: &Object, _old: Option<&Object>) -> Faults {
    table::check(object, LIMIT_RANGE)
}

fn limit_type(text: &str) -> Result<(), NameError> {
    check_label_key(text)?;
    let ok = text.contains('/') || matches!(text, "Container" | "Pod" | "PersistentVolumeClaim");
    formats::follows(ok, text, "must be Container, Pod or PersistentVolumeClaim, or have a domain")
}

fn storage_limit(item: &At<'_>, faults: &mut Faults) {
    if !["min", "max"].iter().any(|bound| item.field(bound).field("storage").is_set()) {
        let message = "either minimum or maximum storage value is required";
        faults.push(item.field("limits").required(message));
    }
}

fn limit(item: &At<'_>, faults: &mut Faults) {
    names(item, &["min", "max", "maxLimitRequestRatio"], faults);
    ordered(item, "min", "max", "min", faults);
    for (name, ratio) in table::entries(&item.field("maxLimitRequestRatio")) {
        let Some(milli) = quantity(&ratio).map(Quantity::milli) else { continue };
        let bound = |field: &str| quantity(&item.field(field).field(name)).map(Quantity::milli);
        if milli < 1000 {
            faults.push(ratio.invalid(format!("ratio {} is less than 1", ratio.text())));
        } else if let (Some(least), Some(most)) = (bound("min"), bound("max"))
            && milli as f64 > most as f64 * 1000.0 / least as f64
        {
            faults.push(ratio.invalid(format!("ratio {} is greater than max/min", ratio.text())));
        }
    }
}

fn defaults(item: &At<'_>, faults: &mut Faults) {
    names(item, &["default", "defaultRequest"], faults);
    for (less, more, reported) in [
        ("min", "defaultRequest", "defaultRequest"),
        ("defaultRequest", "max", "defaultRequest"),
        ("defaultRequest", "default", "defaultRequest"),
        ("min", "default", "default"),
        ("default", "max", "default"),
    ] {
        ordered(item, less, more, reported, faults);
    }
    for (name, request) in table::entries(&item.field("defaultRequest")) {
        let limit = quantity(&item.field("default").field(name));
        if !resource_list::can_overcommit(name) && limit.is_some() && limit != quantity(&request) {
            faults.push(request.invalid("must equal the default limit for this resource"));
        }
    }
}

fn names(item: &At<'_>, lists: &[&str], faults: &mut Faults) {
    let format: Format = match item.field("type").text() {
        "Container" | "Pod" => resource_list::container_name,
        _ => resource_list::any_name,
    };
    for (name, at) in lists.iter().flat_map(|list| table::entries(&item.field(list))) {
        table::format(&at, name, format, faults);
    }
}

/// Checks that no amount in one list exceeds that in another.
fn ordered(item: &At<'_>, less: &str, more: &str, reported: &str, faults: &mut Faults) {
    for (name, at) in table::entries(&item.field(reported)) {
        let (low, high) = (item.field(less).field(name), item.field(more).field(name));
        if quantity(&low).zip(quantity(&high)).is_some_and(|(low, high)| low > high) {
            let (low, high) = (low.text(), high.text());
            faults.push(
                at.invalid(format!("{less} value {low} is greater than {more} value {high}")),
            );
        }
    }
}
