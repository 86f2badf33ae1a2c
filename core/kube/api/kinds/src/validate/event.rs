//! Validates events. They are stored in the core group; `events.k8s.io` has stricter rules for them.

use super::Faults;
use super::common::QUALIFIED;
use super::table::Rule::{As, AtLeast, AtMost, Forbidden, OneOf, Optional, Required};
use super::table::{self, Rule, Table};
use crate::json::{At, same};
use quorate_resources::{FieldError, Object};
use quorate_types::name::check_dns_subdomain;

/// The rules for events that have an `eventTime`.
const TIMED: Table = &[
    ("reportingInstance", &[Required, AtMost(128)]),
    ("action", &[Required, AtMost(128)]),
    ("reason", &[Required, AtMost(128)]),
    ("message", &[AtMost(1024)]),
];

const DEPRECATED: &[Rule] = &[Optional, Forbidden("needs to be unset")];
const NEW: Table = &[
    ("eventTime", &[Required]),
    ("type", &[OneOf(&["Normal", "Warning"])]),
    ("firstTimestamp", DEPRECATED),
    ("lastTimestamp", DEPRECATED),
    ("count", DEPRECATED),
    ("source", DEPRECATED),
];
const SERIES: Table =
    &[("series?.count", &[AtLeast(2)]), ("series?.lastObservedTime", &[Required])];

/// Everything but the series.
const IMMUTABLE: &[&str] = &[
    "action",
    "count",
    "eventTime",
    "firstTimestamp",
    "involvedObject",
    "lastTimestamp",
    "message",
    "reason",
    "related",
    "reportingComponent",
    "reportingInstance",
    "source",
    "type",
];

pub(crate) fn event(object: &Object, _old: Option<&Object>) -> Faults {
    in_any_group(object, &[("reportingComponent", &[Required, QUALIFIED])])
}

fn in_any_group(object: &Object, reporter: Table) -> Faults {
    let own = object.metadata.namespace.as_deref().unwrap_or_default();
    let involved = table::at(object, "involvedObject.namespace");
    let mut faults = Faults::default();
    let fits = if At::top(object, "eventTime").is_empty() {
        involved.text() == own || involved.is_empty() && own == "default"
    } else {
        faults.extend([reporter, TIMED].into_iter().flat_map(|rules| table::check(object, rules)));
        !involved.is_empty() || matches!(own, "default" | "kube-system")
    };
    if !fits {
        faults.push(
            involved.invalid(format!("{:?} does not match event.namespace", involved.text())),
        );
    }
    faults
}

/// What is wrong with an event that is created or changed through `events.k8s.io/v1`. Both objects
/// are given as they are stored, in the core group.
#[must_use]
pub fn event_faults(event: &Object, old: Option<&Object>) -> Vec<FieldError> {
    let reporter: Table =
        &[("reportingComponent", &[As("reportingController"), Required, QUALIFIED])];
    let mut faults = in_any_group(event, reporter);
    let Some(old) = old else {
        let name = &event.metadata.name;
        let invalid = check_dns_subdomain(name).err().filter(|_| !name.is_empty());
        faults.extend(invalid.map(|error| FieldError::invalid("metadata.name", error.to_string())));
        faults.extend([NEW, SERIES].into_iter().flat_map(|rules| table::check(event, rules)));
        return faults.listed();
    };
    let before = Vec::from(in_any_group(old, reporter));
    faults.retain(|fault| !before.contains(fault));
    if event.body.get("series") != old.body.get("series") {
        faults.extend(table::check(event, SERIES));
    }
    for name in IMMUTABLE {
        let new = At::top(event, name);
        if !same(new.value, At::top(old, name).value) {
            let path = name.replace("Component", "Controller");
            faults.push(super::fixed(&table::renamed(&new, path)));
        }
    }
    faults.listed()
}
