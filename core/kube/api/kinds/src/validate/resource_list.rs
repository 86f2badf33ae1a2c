//! Validates maps from the names of resources to quantities.

use super::Faults;
use super::formats::follows;
use super::table::{self, Format, Rule};
use crate::json::At;
use quorate_types::Quantity;
use quorate_types::name::{NameError, check_label_key};

/// What containers request, besides huge pages and extended resources.
const COMPUTE: &[&str] = &["cpu", "memory", "ephemeral-storage"];
/// Objects that quotas count.
const COUNTED: &[&str] = &[
    "configmaps",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
    "services.loadbalancers",
    "services.nodeports",
];

pub(super) fn quantity(at: &At<'_>) -> Option<Quantity> {
    at.text().parse().ok()
}

pub(super) const NOT_NEGATIVE: Rule = Rule::With(|at, faults| {
    if quantity(at).is_some_and(|amount| amount < Quantity::ZERO) {
        faults.push(at.invalid(format!("must be greater than or equal to 0, is {}", at.text())));
    }
});

pub(super) const POSITIVE: Rule = Rule::With(|at, faults| {
    if quantity(at).is_some_and(|amount| amount <= Quantity::ZERO) {
        faults.push(at.invalid(format!("must be greater than zero, is {}", at.text())));
    }
});

/// Checks the names and the quantities of a list.
pub(super) fn check(list: &At<'_>, names: Format, faults: &mut Faults) {
    for (name, at) in table::entries(list) {
        table::format(&at, name, names, faults);
        amount(name, &at, faults);
    }
}

/// Checks that a quantity is not negative, and whole if the resource cannot be divided.
pub(super) fn amount(name: &str, at: &At<'_>, faults: &mut Faults) {
    table::value(at, &[NOT_NEGATIVE], faults);
    let is_counted = COUNTED.contains(&name) || is_extended(name);
    if is_counted && quantity(at).is_some_and(|amount| amount.milli() % 1000 != 0) {
        faults.push(at.invalid(format!("must be an integer, is {}", at.text())));
    }
}

/// Whether a limit may be higher than the request.
pub(super) fn can_overcommit(name: &str) -> bool {
    is_native(name) && !name.starts_with("hugepages-")
}

pub(super) fn is_native(name: &str) -> bool {
    !name.contains('/') || name.contains("kubernetes.io/")
}

fn is_extended(name: &str) -> bool {
    !is_native(name)
        && !name.starts_with("requests.")
        && check_label_key(&format!("requests.{name}")).is_ok()
}

fn is_compute(name: &str) -> bool {
    COMPUTE.contains(&name) || name.starts_with("hugepages-")
}

/// Whether quotas know a resource whose name has no domain.
pub(super) fn is_standard_for_quota(name: &str) -> bool {
    is_compute(name.strip_prefix("requests.").unwrap_or(name))
        || name.strip_prefix("limits.").is_some_and(|name| COMPUTE.contains(&name))
        || name == "requests.storage"
        || COUNTED.contains(&name)
}

pub(super) fn any_name(name: &str) -> Result<(), NameError> {
    if name == "storage" { Ok(()) } else { quota_name(name) }
}

pub(super) fn quota_name(name: &str) -> Result<(), NameError> {
    check_label_key(name)?;
    let rule =
        "must be a standard resource for quota, such as pods or requests.cpu, or have a domain";
    follows(name.contains('/') || is_standard_for_quota(name), name, rule)
}

pub(super) fn container_name(name: &str) -> Result<(), NameError> {
    check_label_key(name)?;
    let ok = is_compute(name) || is_extended(name) || name.contains("kubernetes.io/");
    follows(ok, name, "must be a standard resource for containers, or an extended resource")
}
