//! Validates kinds with few rules: namespaces, leases and runtime classes.

use super::common::{DNS_LABEL, LABELS, TOLERATION};
use super::table::Rule::{As, AtLeast, Distinct, Fields, OneOf, Text, With};
use super::table::{self, Table};
use super::{Faults, formats, resource_list};
use crate::json::At;
use quorate_resources::Object;
use quorate_types::Quantity;
use quorate_types::name::{NameError, check_label_key};

pub(crate) fn namespace(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults =
        table::check(object, &[("spec.finalizers[]", &[As("spec.finalizers"), Text(finalizer)])]);
    if !object.metadata.is_deleting() {
        let phase = table::renamed(&table::at(object, "status.phase"), "status.Phase");
        table::value(&phase, &[OneOf(&["Active"])], &mut faults);
    }
    faults
}

fn finalizer(name: &str) -> Result<(), NameError> {
    check_label_key(name)?;
    let ok = name.contains('/') || matches!(name, "kubernetes" | "orphan" | "foregroundDeletion");
    formats::follows(
        ok,
        name,
        "name is neither a standard finalizer name nor is it fully qualified",
    )
}

const LEASE: Table =
    &[("spec.leaseDurationSeconds?", &[AtLeast(1)]), ("spec.leaseTransitions", &[AtLeast(0)])];

pub(crate) fn lease(object: &Object, _old: Option<&Object>) -> Faults {
    table::check(object, LEASE)
}

const RUNTIME_CLASS: Table = &[
    ("handler", &[DNS_LABEL]),
    ("overhead?", &[With(overhead)]),
    ("scheduling.nodeSelector", &[LABELS]),
    (
        "scheduling.tolerations",
        &[As("scheduling.tolerations.tolerations"), Fields(&[("[]", &[TOLERATION])])],
    ),
    ("scheduling.tolerations", &[Distinct(&["key", "operator", "value", "effect"])]),
];

pub(crate) fn runtime_class(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, RUNTIME_CLASS);
    table::unchanged(object, old, &["handler"], &mut faults);
    faults
}

/// The overhead follows the rules for the limits of a container, and is reported as such.
fn overhead(at: &At<'_>, faults: &mut Faults) {
    let limits = table::renamed(&at.field("podFixed"), "overhead.limits");
    resource_list::check(&limits, resource_list::container_name, faults);
    for (name, amount) in table::entries(&limits) {
        let Some(size) = name.strip_prefix("hugepages-") else { continue };
        let size = size.parse::<Quantity>().map_or(0, Quantity::milli);
        if size <= 0 || resource_list::quantity(&amount).is_some_and(|it| it.milli() % size != 0) {
            faults.push(amount.invalid("must be a multiple of the page size"));
        }
        if !limits.field("cpu").is_set() && !limits.field("memory").is_set() {
            faults.push(at.forbidden("HugePages require cpu or memory"));
        }
    }
}
