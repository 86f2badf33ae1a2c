//! Refuses IP addresses and ranges that programs read in different ways, unless the stored object has them already.

use super::Faults;
use crate::address::{cidr_ambiguity, ip_ambiguity};
use crate::json::At;
use quorate_resources::Object;
use std::cell::LazyCell;
use std::collections::BTreeSet;

type Ambiguity = fn(&str) -> Option<&'static str>;

/// The fields with addresses or ranges, by kind.
const FIELDS: &[(&str, &str, Ambiguity)] = &[
    ("EndpointSlice", "endpoints.addresses", ip_ambiguity),
    ("Endpoints", "subsets.addresses.ip", ip_ambiguity),
    ("Endpoints", "subsets.notReadyAddresses.ip", ip_ambiguity),
    ("Ingress", "status.loadBalancer.ingress.ip", ip_ambiguity),
    ("NetworkPolicy", "spec.egress.to.ipBlock.cidr", cidr_ambiguity),
    ("NetworkPolicy", "spec.egress.to.ipBlock.except", cidr_ambiguity),
    ("NetworkPolicy", "spec.ingress.from.ipBlock.cidr", cidr_ambiguity),
    ("NetworkPolicy", "spec.ingress.from.ipBlock.except", cidr_ambiguity),
    ("Node", "spec.podCIDRs", cidr_ambiguity),
    ("Service", "spec.clusterIPs", ip_ambiguity),
    ("Service", "spec.externalIPs", ip_ambiguity),
    ("Service", "spec.loadBalancerSourceRanges", cidr_ambiguity),
    ("Service", "status.loadBalancer.ingress.ip", ip_ambiguity),
];

/// A stored value may move within its object, as when a rule is inserted before it.
pub(super) fn unambiguous(object: &Object, old: Option<&Object>, faults: &mut Faults) {
    let stored = LazyCell::new(|| old.map(texts).unwrap_or_default());
    for (first, rest, ambiguity) in fields(object) {
        At::top(object, first).inspect(faults, |top, faults| {
            top.visit(rest, &mut |at| {
                if let Some(rule) = ambiguity(at.text().trim())
                    && !stored.contains(at.text())
                {
                    faults.push(at.invalid(format!("{:?}: {rule}", at.text())));
                }
            });
        });
    }
}

/// The fields of an object's kind, each as its top-level field and the path within that.
fn fields(object: &Object) -> impl Iterator<Item = (&'static str, &'static str, Ambiguity)> {
    FIELDS.iter().filter(move |(kind, ..)| *kind == object.kind).map(|&(_, path, ambiguity)| {
        let (first, rest) = path.split_once('.').unwrap_or_default();
        (first, rest, ambiguity)
    })
}

fn texts(object: &Object) -> BTreeSet<&str> {
    let mut texts = BTreeSet::new();
    for (first, rest, _) in fields(object) {
        At::top(object, first).visit(rest, &mut |at| {
            texts.insert(at.text());
        });
    }
    texts
}

#[cfg(test)]
mod tests {
    use crate::tests::manifest;
    use quorate_resources::Object;
    use serde_json::json;

    fn messages(ranges: &[&str], stored: Option<&[&str]>) -> Vec<String> {
        let policy = |ranges: &[&str]| {
            let peers: Vec<_> =
                ranges.iter().map(|cidr| json!({ "ipBlock": { "cidr": cidr } })).collect();
            let spec = json!({ "policyTypes": ["Egress"], "egress": [{ "to": peers }] });
            Object::from_value(manifest("NetworkPolicy", spec)).unwrap()
        };
        let faults = crate::validate::network_policy(&policy(ranges), stored.map(policy).as_ref());
        faults.into_iter().map(|fault| fault.message).collect()
    }

    #[test]
    fn ambiguous_ranges_are_refused_unless_they_are_stored() {
        assert_eq!(messages(&["10.0.0.0/8", "0.0.0.0/0", "2001:DB8::/64"], None), [""; 0]);
        for (range, rule) in [
            ("010.0.0.0/8", "must not have leading 0s in IP or prefix length"),
            ("10.0.0.0/08", "must not have leading 0s in IP or prefix length"),
            ("::ffff:10.0.0.0/104", "must not have an IPv4-mapped IPv6 address"),
            ("10.0.0.1/8", "must not have bits set beyond the prefix length"),
        ] {
            let refusal = [format!("{range:?}: {rule}")];
            assert_eq!(messages(&[range], None), refusal);
            assert_eq!(messages(&[range], Some(&["192.0.2.1/24"])), refusal);
            assert_eq!(messages(&["192.0.2.0/24", range], Some(&[range])), [""; 0]);
        }
    }
}
