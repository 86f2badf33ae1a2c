//! Validates network policies, and the ranges and addresses of services.

use super::common::{DUAL_STACK, LABEL_SELECTOR, PORT, PORT_OR_NAME, PROTOCOL, SEGMENT, SUBDOMAIN};
use super::table::Rule::{AtMost, Fields, OneOf, Optional, Required, Text, With};
use super::table::{self, Rule, Table};
use super::{Faults, formats, immutable};
use crate::address::parse_cidr;
use crate::json::At;
use quorate_resources::Object;

const POLICY_PORT: Rule =
    Fields(&[("protocol?", &[PROTOCOL]), ("port?", &[PORT_OR_NAME]), ("", &[With(port_range)])]);

const PEER: Rule = Fields(&[
    ("podSelector", &[LABEL_SELECTOR]),
    ("namespaceSelector", &[LABEL_SELECTOR]),
    ("ipBlock?.cidr", &[Required, Text(formats::cidr)]),
    ("ipBlock?", &[With(exceptions)]),
    ("", &[With(one_peer)]),
]);

const POLICY: Table = &[
    ("spec.podSelector", &[LABEL_SELECTOR]),
    ("spec.ingress[].ports[]", &[POLICY_PORT]),
    ("spec.ingress[].from[]", &[PEER]),
    ("spec.egress[].ports[]", &[POLICY_PORT]),
    ("spec.egress[].to[]", &[PEER]),
    ("spec.policyTypes", &[AtMost(2)]),
    ("spec.policyTypes[]", &[OneOf(&["Ingress", "Egress"])]),
];

pub(crate) fn network_policy(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, POLICY);
    super::addresses::unambiguous(object, old, &mut faults);
    faults
}

fn port_range(at: &At<'_>, faults: &mut Faults) {
    let end = at.field("endPort");
    match (at.field("port").integer(), end.integer()) {
        (_, None) => {}
        (None, Some(_)) => {
            faults.push(end.invalid("may only be specified when `port` is a number"));
        }
        (Some(first), Some(last)) if last < first => {
            faults.push(end.invalid(format!("must be greater than or equal to `port`, is {last}")));
        }
        _ => table::value(&end, &[PORT], faults),
    }
}

fn exceptions(block: &At<'_>, faults: &mut Faults) {
    let Some(range) = parse_cidr(block.field("cidr").text()) else { return };
    for except in block.field("except").items() {
        match parse_cidr(except.text()) {
            Some(part) if range.prefix_len() < part.prefix_len() && range.contains(&part) => {}
            Some(part) => {
                faults.push(except.invalid(format!("{part} must be a strict subset of `cidr`")));
            }
            None => table::value(&except, &[Text(formats::cidr)], faults),
        }
    }
}

fn one_peer(at: &At<'_>, faults: &mut Faults) {
    let selects = at.field("podSelector").is_set() || at.field("namespaceSelector").is_set();
    match (selects, at.field("ipBlock").is_set()) {
        (false, false) => {
            faults.push(at.required("must have a podSelector, a namespaceSelector or an ipBlock"));
        }
        (true, true) => faults.push(at.forbidden("may not specify both ipBlock and another peer")),
        _ => {}
    }
}

const SERVICE_CIDR: Table =
    &[("spec.cidrs", &[Required, AtMost(2)]), ("spec.cidrs[]", &[Text(formats::canonical_cidr)])];

/// A range can only be given a second IP family.
pub(crate) fn service_cidr(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, SERVICE_CIDR);
    let now = table::at(object, "spec.cidrs");
    if now.items().all(|range| parse_cidr(range.text()).is_some()) {
        table::value(&now, &[DUAL_STACK], &mut faults);
    }
    if let Some(old) = old {
        let before = table::at(old, "spec.cidrs");
        if now.items().count() < before.items().count() {
            immutable(&now, &before, &mut faults);
        } else {
            now.items().zip(before.items()).for_each(|(a, b)| immutable(&a, &b, &mut faults));
        }
    }
    faults
}

const PARENT: Table = &[
    ("group", &[Optional, SUBDOMAIN]),
    ("resource", &[Required, SEGMENT]),
    ("name", &[Required, SEGMENT]),
    ("namespace", &[SEGMENT]),
];

pub(crate) fn ip_address(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    let parent = table::at(object, "spec.parentRef");
    match parent.is_set() {
        true => table::fields(&parent, PARENT, &mut faults),
        false => faults.push(parent.required("must name the object that has the address")),
    }
    table::unchanged(object, old, &["spec.parentRef"], &mut faults);
    faults
}
