//! Validates disruption budgets and priority classes.

use super::Faults;
use super::common::{CONDITIONS, LABEL_SELECTOR};
use super::table::Rule::{AtLeast, OneOf, Required, With};
use super::table::{self, Table};
use crate::json::At;
use quorate_resources::{FieldError, FieldReason, Object};

/// The highest value of a priority class that is not a system class.
const MAX_USER_PRIORITY: i64 = 1_000_000_000;
/// The system classes and their values.
const SYSTEM_CLASSES: &[(&str, i64)] =
    &[("system-node-critical", 2_000_001_000), ("system-cluster-critical", 2_000_000_000)];

const BUDGET: Table = &[
    ("spec.minAvailable?", &[With(count_or_percentage)]),
    ("spec.maxUnavailable?", &[With(count_or_percentage)]),
    ("spec.selector", &[LABEL_SELECTOR]),
    ("spec.unhealthyPodEvictionPolicy?", &[OneOf(&["AlwaysAllow", "IfHealthyBudget"])]),
    ("status.conditions", &[CONDITIONS]),
    ("status.disruptionsAllowed", &[AtLeast(0)]),
    ("status.currentHealthy", &[AtLeast(0)]),
    ("status.desiredHealthy", &[AtLeast(0)]),
    ("status.expectedPods", &[AtLeast(0)]),
];

pub(crate) fn disruption_budget(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, BUDGET);
    let spec = At::top(object, "spec");
    if spec.field("minAvailable").is_set() && spec.field("maxUnavailable").is_set() {
        faults.push(spec.invalid("minAvailable and maxUnavailable cannot be both set"));
    }
    faults
}

fn count_or_percentage(at: &At<'_>, faults: &mut Faults) {
    let Some(text) = at.value.as_str() else { return table::value(at, &[AtLeast(0)], faults) };
    let digits = text.strip_suffix('%').filter(|digits| !digits.starts_with('+'));
    if !digits.is_some_and(|digits| digits.parse::<u8>().is_ok_and(|percent| percent <= 100)) {
        faults.push(at.invalid(format!("{text:?} must be a number, or a percentage up to 100%")));
    }
}

const PRIORITY_CLASS: Table =
    &[("preemptionPolicy", &[Required, OneOf(&["PreemptLowerPriority", "Never"])])];

pub(crate) fn priority_class(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, PRIORITY_CLASS);
    let (name, value) = (object.metadata.name.as_str(), At::top(object, "value"));
    let number = value.integer().unwrap_or(0);
    if old.is_none() && name.starts_with("system-") {
        if !SYSTEM_CLASSES.contains(&(name, number)) || !At::top(object, "globalDefault").is_empty()
        {
            let message =
                "priority class names with 'system-' prefix are reserved for system use only";
            faults.push(FieldError::new("metadata.name", FieldReason::Forbidden, message));
        }
    } else if old.is_none() && number > MAX_USER_PRIORITY {
        let message = format!("must not be more than {MAX_USER_PRIORITY}, is {number}");
        faults.push(value.forbidden(message));
    }
    table::unchanged(object, old, &["value", "preemptionPolicy"], &mut faults);
    faults
}
