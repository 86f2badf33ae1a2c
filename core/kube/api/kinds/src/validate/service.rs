//! Validates services. Whether their addresses and node ports are free is up to the network's
//! admission, which assigns them.

use super::common::{DNS_LABEL, LABELS, PORT, PORT_OR_NAME, PROTOCOL, QUALIFIED, SUBDOMAIN};
use super::table::Rule::{
    As, Between, Distinct, Fields, Forbidden, If, OneOf, Optional, Required, Text, Unless, With,
};
use super::table::{self, Rule, Table};
use super::{Faults, formats};
use crate::address::{cidr_ambiguity, parse_ip};
use crate::json::At;
use quorate_resources::{FieldError, Object, field};
use quorate_types::name::{NameError, check_dns_subdomain};

const TYPES: &[&str] = &["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"];
const TRAFFIC_POLICY: Rule = OneOf(&["Cluster", "Local"]);
const NOT_EXTERNAL: Rule = Forbidden("may not be set for ExternalName services");
const ONLY_BALANCERS: Rule = Forbidden("may only be used when `type` is 'LoadBalancer'");

const SPEC: Table = &[
    ("type", &[Required, OneOf(TYPES)]),
    ("", &[Unless("type", &["ExternalName"]), Unless("clusterIP", &["None"]), Fields(HAS_PORTS)]),
    ("ports", &[With(port_names), Distinct(&["port", "protocol"]), With(node_ports)]),
    ("ports[].port", &[PORT]),
    ("ports[].protocol", &[Required, PROTOCOL]),
    ("ports[].targetPort", &[PORT_OR_NAME]),
    ("ports[].appProtocol?", &[QUALIFIED]),
    ("ports[].nodePort", &[With(node_port)]),
    ("selector", &[LABELS]),
    ("sessionAffinity", &[Required, OneOf(&["ClientIP", "None"])]),
    ("", &[If("sessionAffinity", &["ClientIP"]), Fields(AFFINITY)]),
    ("externalIPs[]", &[Text(formats::external_ip)]),
    ("internalTrafficPolicy?", &[TRAFFIC_POLICY]),
    ("trafficDistribution?", &[OneOf(&["PreferClose", "PreferSameZone", "PreferSameNode"])]),
    ("", &[If("type", &["ClusterIP"]), Fields(CLUSTER_IP)]),
    ("", &[If("type", &["ExternalName"]), Fields(EXTERNAL_NAME)]),
    ("", &[If("type", &["LoadBalancer"]), Fields(BALANCER)]),
    ("", &[Unless("type", &["LoadBalancer"]), Fields(NO_BALANCER)]),
    ("loadBalancerSourceRanges", &[As("LoadBalancerSourceRanges"), Fields(SOURCE_RANGES)]),
    ("", &[With(external_traffic)]),
];
const HAS_PORTS: Table = &[("ports", &[Required])];
const AFFINITY: Table = &[("sessionAffinityConfig.clientIP.timeoutSeconds", &[Between(1, 86_400)])];
const SOURCE_RANGES: Table = &[("[]", &[Text(source_range)])];
const CLUSTER_IP: Table =
    &[("ports[].nodePort", &[Optional, Forbidden("may not be used when `type` is 'ClusterIP'")])];
const EXTERNAL_NAME: Table = &[
    ("externalName", &[Required, Text(external_name)]),
    ("clusterIPs", &[Optional, NOT_EXTERNAL]),
    ("ipFamilies", &[Optional, NOT_EXTERNAL]),
    ("ipFamilyPolicy", &[NOT_EXTERNAL]),
];
const BALANCER: Table = &[("loadBalancerClass?", &[QUALIFIED])];
const NO_BALANCER: Table = &[
    ("loadBalancerSourceRanges", &[Optional, As("LoadBalancerSourceRanges"), ONLY_BALANCERS]),
    ("allocateLoadBalancerNodePorts", &[ONLY_BALANCERS]),
    ("loadBalancerClass", &[ONLY_BALANCERS]),
];

const IP_FAMILIES: Table = &[
    ("ipFamilies[]", &[OneOf(&["IPv4", "IPv6"])]),
    ("ipFamilies", &[Distinct(&[])]),
    ("ipFamilyPolicy?", &[OneOf(&["PreferDualStack", "RequireDualStack", "SingleStack"])]),
    ("", &[With(cluster_ips)]),
];

/// The addresses of a load balancer, in the status of a service or an ingress.
pub(super) const BALANCER_ADDRESS: Rule = Fields(&[
    ("ip", &[Optional, Text(formats::ip)]),
    ("hostname", &[Optional, SUBDOMAIN, Text(formats::not_ip)]),
    ("ipMode?", &[OneOf(&["Proxy", "VIP"])]),
    ("", &[If("ip", &[""]), Fields(&[("ipMode", &[Forbidden("may not be set without `ip`")])])]),
]);

pub(crate) fn service(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    let spec = At::top(object, "spec");
    // As in Kubernetes, which cannot assign an address then, these errors are reported alone.
    table::value(&spec, &[Unless("type", &["ExternalName"]), Fields(IP_FAMILIES)], &mut faults);
    if !faults.is_empty() && old.is_none() {
        return faults;
    }
    table::fields(&spec, SPEC, &mut faults);
    super::addresses::unambiguous(object, old, &mut faults);
    annotations(object, &mut faults);
    let Some(old) = old else { return faults };
    update(&spec, &At::top(old, "spec"), &mut faults);
    let path = "status.loadBalancer.ingress";
    let addresses = table::at(object, path);
    if is_balancer(&spec) {
        table::fields(&addresses, &[("[]", &[BALANCER_ADDRESS])], &mut faults);
    } else if addresses.value != table::at(old, path).value {
        table::value(&addresses, &[Optional, ONLY_BALANCERS], &mut faults);
    }
    faults
}

fn is_balancer(spec: &At<'_>) -> bool {
    spec.value["type"] == "LoadBalancer"
}

fn has_health_check(spec: &At<'_>) -> bool {
    is_balancer(spec) && spec.value["externalTrafficPolicy"] == "Local"
}

fn has_node_ports(spec: &At<'_>) -> bool {
    is_balancer(spec) || spec.value["type"] == "NodePort"
}

fn external_name(text: &str) -> Result<(), NameError> {
    check_dns_subdomain(text.strip_suffix('.').unwrap_or(text))
}

fn source_range(text: &str) -> Result<(), NameError> {
    formats::cidr(text.trim())
}

fn unambiguous_range(text: &str) -> Result<(), NameError> {
    source_range(text)?;
    cidr_ambiguity(text.trim()).map_or(Ok(()), |rule| formats::follows(false, text, rule))
}

/// Only a single port may do without a name.
pub(super) fn port_name(port: &At<'_>, is_single: bool, faults: &mut Faults) {
    let presence = if is_single { Optional } else { Required };
    table::value(&port.field("name"), &[presence, DNS_LABEL], faults);
}

fn port_names(ports: &At<'_>, faults: &mut Faults) {
    let is_single = ports.items().count() == 1;
    ports.items().for_each(|port| port_name(&port, is_single, faults));
    let names = ports.items().map(|port| port.field("name")).filter(|name| !name.is_empty());
    table::no_repeats(names.map(|name| (name.value.to_string(), name)), faults);
}

/// The range of node ports is up to admission, but none is beyond the highest port.
fn node_port(port: &At<'_>, faults: &mut Faults) {
    if port.integer() > Some(0) {
        table::value(port, &[PORT], faults);
    }
}

fn node_ports(ports: &At<'_>, faults: &mut Faults) {
    let keyed = ports.items().filter_map(|port| {
        let number = port.field("nodePort");
        let key = format!("{}/{}", number.value, port.field("protocol").text());
        (!number.is_empty()).then_some((key, number))
    });
    table::no_repeats(keyed, faults);
}

fn cluster_ips(spec: &At<'_>, faults: &mut Faults) {
    let (single, list) = (spec.field("clusterIP"), spec.field("clusterIPs"));
    let (addresses, families) = (table::texts(&list), table::texts(&spec.field("ipFamilies")));
    let mut refuse =
        |message: &str| faults.push(list.invalid(format!("{}: {message}", list.value)));
    let is_v4 = |text: &str| parse_ip(text).map(|ip| ip.is_ipv4());
    match addresses[..] {
        [] => {}
        [first, ..] if single.is_empty() || first != single.text() => {
            refuse("first value must match `clusterIP`");
        }
        ["None", _, ..] => refuse("'None' must be the first and only value"),
        [_, _, _, ..] => refuse("may only hold up to 2 values"),
        [one, other] if is_v4(one).is_some() && is_v4(one) == is_v4(other) => {
            refuse("may specify no more than one IP for each IP family");
        }
        _ => {}
    }
    for (index, address) in list.items().enumerate() {
        let family = families.get(index).filter(|family| matches!(**family, "IPv4" | "IPv6"));
        match (is_v4(address.text()), family) {
            _ if index == 0 && address.text() == "None" => {}
            (None, _) => table::value(&address, &[Text(formats::ip)], faults),
            (Some(is_v4), Some(family)) if is_v4 != (*family == "IPv4") => {
                let message = format!("expected an {family} value as indicated by `ipFamilies`");
                faults.push(address.invalid(message));
            }
            _ => {}
        }
    }
}

fn external_traffic(spec: &At<'_>, faults: &mut Faults) {
    let first = spec.field("clusterIPs").items().next();
    if let Some(none) = first.filter(|first| first.text() == "None" && has_node_ports(spec)) {
        let kind = spec.field("type").text();
        faults.push(none.invalid(format!("may not be set to 'None' for {kind} services")));
    }
    let is_external = has_node_ports(spec)
        || spec.value["type"] == "ClusterIP" && !spec.field("externalIPs").is_empty();
    let policy = match is_external {
        true => TRAFFIC_POLICY,
        false => Forbidden("may only be set for externally-accessible services"),
    };
    table::value(&spec.field("externalTrafficPolicy"), &[Optional, policy], faults);
    let port = match has_health_check(spec) {
        true => PORT,
        false => Forbidden(
            "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'",
        ),
    };
    table::value(&spec.field("healthCheckNodePort"), &[Optional, port], faults);
}

fn annotations(object: &Object, faults: &mut Faults) {
    let get = |name: &str| object.metadata.annotations.get(name).map(|text| text.trim());
    let mut refuse = |name: &str, message: String| {
        faults.push(FieldError::invalid(field::child("metadata.annotations", name), message));
    };
    let (mode, hints) =
        ("service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints");
    if get(mode).zip(get(hints)).is_some_and(|(mode, hints)| mode != hints) {
        refuse(mode, format!("must match annotation {hints} when both are specified"));
    }
    let (name, spec) =
        ("service.beta.kubernetes.io/load-balancer-source-ranges", At::top(object, "spec"));
    let Some(ranges) = get(name).filter(|_| spec.field("loadBalancerSourceRanges").is_empty())
    else {
        return;
    };
    if !is_balancer(&spec) {
        refuse(name, "may only be used when `type` is 'LoadBalancer'".to_owned());
    } else if !ranges.is_empty()
        && let Err(error) = ranges.split(',').try_for_each(unambiguous_range)
    {
        refuse(name, error.to_string());
    }
}

fn update(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let differs = |name: &str| new.value[name] != old.value[name];
    let is_headless = |spec: &At<'_>| spec.value["clusterIP"] == "None";
    if [new, old].iter().all(|spec| spec.value["type"] != "ExternalName") {
        let lists: &[&str] = match is_headless(new) || is_headless(old) {
            true => &["clusterIPs"],
            false => &["clusterIPs", "ipFamilies"],
        };
        for name in lists {
            let (now, before) = (new.field(name), old.field(name));
            let changed = now.items().zip(before.items()).filter(|(a, b)| a.value != b.value);
            faults.extend(
                changed.map(|(item, _)| {
                    item.invalid(format!("{}: may not change once set", item.value))
                }),
            );
        }
    }
    if is_balancer(new) && is_balancer(old) && differs("loadBalancerClass") {
        faults.push(new.field("loadBalancerClass").invalid("may not change once set"));
    }
    let port = "healthCheckNodePort";
    let had_port = has_health_check(old) && !old.field(port).is_empty();
    if had_port && has_health_check(new) && differs(port) {
        faults.push(new.field(port).forbidden("field is immutable"));
    }
}
