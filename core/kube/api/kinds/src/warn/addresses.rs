//! Warnings about IP addresses and ranges that programs may read in different ways.

use super::Warnings;
use crate::address::{parse_cidr, parse_ip};
use crate::json::At;
use quorate_resources::Object;

type Check = fn(&At<'_>, &mut Warnings);

/// The fields with addresses or ranges, by kind. Lists on the way stand for all their items.
const FIELDS: &[(&str, &str, Check)] = &[
    ("EndpointSlice", "endpoints.addresses", address),
    ("Endpoints", "subsets.addresses.ip", address),
    ("Endpoints", "subsets.notReadyAddresses.ip", address),
    ("NetworkPolicy", "spec.egress.to.ipBlock.cidr", range),
    ("NetworkPolicy", "spec.egress.to.ipBlock.except", range),
    ("NetworkPolicy", "spec.ingress.from.ipBlock.cidr", range),
    ("NetworkPolicy", "spec.ingress.from.ipBlock.except", range),
    ("Node", "spec.podCIDRs", range),
    ("Service", "spec.clusterIPs", address),
    ("Service", "spec.externalIPs", address),
    ("Service", "spec.loadBalancerIP", address),
    ("Service", "spec.loadBalancerSourceRanges", range),
];

pub(super) fn addresses(object: &Object, found: &mut Warnings) {
    if object.kind == "EndpointSlice" && At::top(object, "addressType").text() == "FQDN" {
        return found.push("spec.addressType: FQDN endpoints are deprecated".to_owned());
    }
    for (_, path, check) in FIELDS.iter().filter(|(kind, ..)| *kind == object.kind) {
        let (first, rest) = path.split_once('.').unwrap_or_default();
        At::top(object, first).visit(rest, &mut |at| check(at, found));
    }
    let spec = At::top(object, "spec");
    if object.kind == "Node" && spec.field("podCIDRs").is_empty() {
        range(&At { path: "spec.podCIDRs[0]".to_owned(), ..spec.field("podCIDR") }, found);
    }
}

pub(super) fn address(at: &At<'_>, found: &mut Warnings) {
    let Some(ip) = parse_ip(at.text()) else { return };
    let what = if ip.is_ipv4() { "IP address" } else { "IPv6 address" };
    spelling(at, what, &ip.to_string(), found);
}

fn range(at: &At<'_>, found: &mut Warnings) {
    let Some(cidr) = parse_cidr(at.text()) else { return };
    let (network, single) = (cidr.trunc(), ipnet::IpNet::from(cidr.addr()));
    if cidr != network {
        found.push(format!(
            "{}: CIDR value {} is ambiguous in this context (should be \"{network}\" or \"{single}\"?)",
            at.path, at.value
        ));
    }
    let what = if cidr.addr().is_ipv4() { "CIDR value" } else { "IPv6 CIDR value" };
    spelling(at, what, &cidr.to_string(), found);
}

fn spelling(at: &At<'_>, what: &str, canonical: &str, found: &mut Warnings) {
    let (path, text) = (&at.path, at.text());
    if text != canonical {
        found.push(match what.starts_with("IPv6") {
            true => format!(
                "{path}: {what} {text:?} should be in RFC 5952 canonical format ({canonical:?})"
            ),
            false => format!("{path}: non-standard {what} {text:?} is invalid: use {canonical:?}"),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn ambiguous_addresses_cause_the_warnings_of_kubernetes() {
        let spec = json!({ "externalIPs": ["192.0.2.1", "010.0.0.1", "2001:DB8::1"],
            "loadBalancerSourceRanges": ["192.0.2.0/24", "192.0.2.1/24"] });
        let service =
            json!({ "apiVersion": "v1", "kind": "Service", "metadata": {}, "spec": spec });
        let mut found = Warnings::default();
        addresses(&Object::from_value(service).unwrap(), &mut found);
        let expected = [
            r#"spec.externalIPs[1]: non-standard IP address "010.0.0.1" is invalid: use "10.0.0.1""#,
            r#"spec.externalIPs[2]: IPv6 address "2001:DB8::1" should be in RFC 5952 canonical format ("2001:db8::1")"#,
            r#"spec.loadBalancerSourceRanges[1]: CIDR value "192.0.2.1/24" is ambiguous in this context (should be "192.0.2.0/24" or "192.0.2.1/32"?)"#,
        ];
        assert_eq!(found.into_vec(), expected);
    }
}
