//! Validates nodes.

use super::common::{DUAL_STACK, LABEL_VALUE, QUALIFIED, TAINT_EFFECT};
use super::table::Rule::{As, AtLeast, Distinct, Fields, Required, Text, With};
use super::table::{self, Table};
use super::{Faults, formats, resource_list};
use crate::json::At;
use quorate_resources::Object;

const TAINTS: Table = &[
    ("[].key", &[QUALIFIED]),
    ("[].value", &[LABEL_VALUE]),
    ("[].effect", &[Required, TAINT_EFFECT]),
    ("", &[Distinct(&["key", "effect"])]),
];

const NODE: Table = &[
    ("spec.taints", &[As("metadata.taints"), Fields(TAINTS)]),
    ("spec.podCIDRs[]", &[Text(formats::cidr)]),
    ("spec.podCIDRs", &[DUAL_STACK]),
    ("status.capacity", &[With(amounts)]),
    ("status.allocatable", &[With(amounts)]),
    ("status.nodeInfo.swap.capacity?", &[AtLeast(1)]),
];

pub(crate) fn node(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, NODE);
    super::addresses::unambiguous(object, old, &mut faults);
    let Some(old) = old else { return faults };
    for path in ["spec.podCIDRs", "spec.providerID"] {
        let (new, old) = (table::at(object, path), table::at(old, path));
        if !old.is_empty() && new.value != old.value {
            let message = format!("node updates may not change {path} except from \"\" to valid");
            faults.push(new.forbidden(message));
        }
    }
    table::unchanged(object, Some(old), &["spec.externalID"], &mut faults);
    let addresses = table::at(object, "status.addresses");
    if addresses.value != table::at(old, "status.addresses").value {
        table::value(&addresses, &[Distinct(&[])], &mut faults);
    }
    faults
}

fn amounts(list: &At<'_>, faults: &mut Faults) {
    for (name, at) in table::entries(list) {
        resource_list::amount(name, &table::renamed(&at, format!("{}.{name}", list.path)), faults);
    }
}
