//! Validates endpoints and endpoint slices.

use super::common::{DNS_LABEL, LABEL_VALUE, PORT, PROTOCOL, QUALIFIED, SUBDOMAIN};
use super::table::Rule::{AtMost, Fields, OneOf, Optional, Required, Text, Unique, With};
use super::table::{self, Rule, Table};
use super::{Faults, formats, service};
use crate::address::parse_ip;
use crate::json::At;
use quorate_resources::Object;

const ADDRESS: Rule = Fields(&[
    ("ip", &[Text(formats::endpoint_ip)]),
    ("hostname", &[Optional, DNS_LABEL]),
    ("nodeName?", &[SUBDOMAIN]),
]);

const SUBSET: Table = &[
    ("", &[With(subset)]),
    ("addresses[]", &[ADDRESS]),
    ("notReadyAddresses[]", &[ADDRESS]),
    ("ports[].port", &[PORT]),
    ("ports[].protocol", &[Required, PROTOCOL]),
    ("ports[].appProtocol?", &[QUALIFIED]),
];

pub(crate) fn endpoints(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, &[("subsets[]", &[Fields(SUBSET)])]);
    super::addresses::unambiguous(object, old, &mut faults);
    faults
}

fn subset(at: &At<'_>, faults: &mut Faults) {
    if at.field("addresses").is_empty() && at.field("notReadyAddresses").is_empty() {
        faults.push(at.required("must specify `addresses` or `notReadyAddresses`"));
    }
    let ports = at.field("ports");
    let is_single = ports.items().count() == 1;
    ports.items().for_each(|port| service::port_name(&port, is_single, faults));
}

const ENDPOINT: Table = &[
    ("addresses", &[Required, AtMost(100)]),
    ("hostname?", &[DNS_LABEL]),
    ("nodeName?", &[SUBDOMAIN]),
    ("hints?.forZones", &[AtMost(8), Unique("name"), Fields(&[("[].name", &[LABEL_VALUE])])]),
    ("hints?.forNodes", &[AtMost(8), Unique("name"), Fields(&[("[].name", &[SUBDOMAIN])])]),
];

const SLICE: Table = &[
    ("addressType", &[Required, OneOf(&["FQDN", "IPv4", "IPv6"])]),
    ("endpoints", &[AtMost(1000)]),
    ("endpoints[]", &[Fields(ENDPOINT)]),
    ("ports", &[AtMost(20_000), Unique("name")]),
    ("ports[].name", &[Optional, DNS_LABEL]),
    ("ports[].protocol", &[PROTOCOL]),
    ("ports[].appProtocol?", &[QUALIFIED]),
];

pub(crate) fn endpoint_slice(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, SLICE);
    let family = At::top(object, "addressType").text();
    for endpoint in At::top(object, "endpoints").items() {
        let list = endpoint.field("addresses");
        list.items().for_each(|one| address(&one, &list, family, &mut faults));
    }
    if family != "FQDN" {
        super::addresses::unambiguous(object, old, &mut faults);
    }
    table::unchanged(object, old, &["addressType"], &mut faults);
    faults
}

fn address(at: &At<'_>, list: &At<'_>, family: &str, faults: &mut Faults) {
    let is_v4 = parse_ip(at.text()).map(|ip| ip.is_ipv4());
    let rules: &[Rule] = match (family, is_v4) {
        ("FQDN", _) => &[Text(formats::domain)],
        ("IPv4", Some(false)) | ("IPv6", Some(true)) => {
            return faults.push(list.invalid(format!("{} must be an {family} address", at.value)));
        }
        ("IPv4", _) | ("IPv6", None) => &[Text(formats::endpoint_ip)],
        ("IPv6", _) => &[Text(formats::canonical_ip), Text(formats::endpoint_ip)],
        _ => &[],
    };
    table::value(at, rules, faults);
}
