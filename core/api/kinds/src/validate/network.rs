//! Validates ingresses, their classes, and network policies.

use super::{Faults, chosen, immutable, one_of, port_number, selector};
use crate::json::At;
use quorate_resources::{FieldReason, Object};
use quorate_types::name;
use std::net::IpAddr;

pub(crate) fn ingress(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    let (default, rules) = (spec.field("defaultBackend"), spec.field("rules"));
    if default.is_set() {
        backend(&default, &mut faults);
    } else if rules.is_empty() {
        faults.push(spec.required("must have a defaultBackend or rules"));
    }
    for rule in rules.items() {
        host(&rule.field("host"), &mut faults);
        let paths = rule.field("http").field("paths");
        if rule.field("http").is_set() && paths.is_empty() {
            faults.push(paths.required("must have at least one path"));
        }
        for path in paths.items() {
            self::path(&path, &mut faults);
        }
    }
    faults
}

/// A host name whose first label may be a wildcard.
fn host(at: &At<'_>, faults: &mut Faults) {
    let text = at.text();
    let rest = text.strip_prefix("*.").unwrap_or(text);
    if text.is_empty() {
        return;
    }
    if text.parse::<IpAddr>().is_ok() {
        faults.push(at.invalid(format!("{text:?} must be a DNS name, not an IP address")));
    } else if let Err(error) = name::check_dns_subdomain(rest) {
        faults.push(at.invalid(error.to_string()));
    }
}

fn path(at: &At<'_>, faults: &mut Faults) {
    let (text, kind) = (at.field("path"), at.field("pathType"));
    chosen(&kind, &["Exact", "ImplementationSpecific", "Prefix"], faults);
    let is_free = kind.text() == "ImplementationSpecific" && text.text().is_empty();
    if !is_free && !text.text().starts_with('/') {
        faults.push(text.invalid(format!("{:?} must be an absolute path", text.text())));
    }
    backend(&at.field("backend"), faults);
}

fn backend(at: &At<'_>, faults: &mut Faults) {
    let service = at.field("service");
    match (service.is_set(), at.field("resource").is_set()) {
        (false, false) => faults.push(at.required("must have a service or a resource")),
        (true, true) => {
            faults.push(at.invalid("must not have both a service and a resource"));
        }
        (false, true) => {}
        (true, false) => {
            if service.field("name").is_empty() {
                faults.push(service.field("name").required("must be set"));
            }
            let port = service.field("port");
            port_number(&port.field("number"), faults);
            if port.field("name").is_empty() && port.field("number").is_empty() {
                faults.push(port.required("must have a name or a number"));
            }
        }
    }
}

pub(crate) fn ingress_class(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let controller = At::top(object, "spec").field("controller");
    if !controller.text().contains('/') {
        let message = "must be a path with a domain, for example example.com/ingress-controller";
        faults.push(controller.invalid(message));
    }
    if let Some(old) = old {
        immutable(&controller, &At::top(old, "spec").field("controller"), &mut faults);
    }
    faults
}

pub(crate) fn network_policy(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    faults.extend(selector::parse(&spec.field("podSelector")).err());
    for kind in spec.field("policyTypes").items() {
        one_of(&kind, &["Egress", "Ingress"], &mut faults);
    }
    for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
        for rule in spec.field(direction).items() {
            for port in rule.field("ports").items() {
                one_of(&port.field("protocol"), &["TCP", "UDP", "SCTP"], &mut faults);
                port_number(&port.field("port"), &mut faults);
            }
            for peer in rule.field(peers).items() {
                self::peer(&peer, &mut faults);
            }
        }
    }
    faults
}

fn peer(at: &At<'_>, faults: &mut Faults) {
    let selectors = ["podSelector", "namespaceSelector"].map(|name| at.field(name));
    for selector in selectors.iter().filter(|selector| selector.is_set()) {
        faults.extend(selector::parse(selector).err());
    }
    let (selects, block) = (selectors.iter().any(At::is_set), at.field("ipBlock"));
    if !selects && !block.is_set() {
        faults.push(at.required("must have a podSelector, a namespaceSelector or an ipBlock"));
    } else if selects && block.is_set() {
        let message = "may not be used together with a podSelector or a namespaceSelector";
        faults.push(block.fault(FieldReason::Forbidden, message));
    }
    if block.is_set() && !is_block(block.field("cidr").text()) {
        let message = format!("{:?} must be a range of addresses", block.field("cidr").text());
        faults.push(block.field("cidr").invalid(message));
    }
}

/// Whether a text is a CIDR block such as `10.0.0.0/8`.
fn is_block(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else { return false };
    let most = match address.parse() {
        Ok(IpAddr::V4(_)) => 32,
        Ok(IpAddr::V6(_)) => 128,
        Err(_) => return false,
    };
    length.parse::<u8>().is_ok_and(|length| length <= most)
}

#[cfg(test)]
mod tests {
    use crate::validate::tests::faults;
    use serde_json::{Value, json};

    fn paths(kind: &str, spec: Value) -> Vec<String> {
        let object = json!({ "apiVersion": "networking.k8s.io/v1", "kind": kind,
            "metadata": { "name": "web", "namespace": "shop" }, "spec": spec });
        faults(object, None).into_iter().map(|fault| fault.path).collect()
    }

    #[test]
    fn ingresses_are_validated() {
        let rule = |path: Value| {
            paths(
                "Ingress",
                json!({ "rules": [{ "host": "*.example.com",
                "http": { "paths": [path] } }] }),
            )
        };
        let service = json!({ "service": { "name": "web", "port": { "number": 80 } } });
        let good = json!({ "path": "/", "pathType": "Prefix", "backend": service });
        assert_eq!(rule(good.clone()), [""; 0]);
        let at = "spec.rules[0].http.paths[0]";
        let mut vague = good.clone();
        vague["pathType"] = json!(null);
        assert_eq!(rule(vague), [format!("{at}.pathType")]);
        let mut nowhere = good;
        nowhere["backend"] = json!({ "service": { "name": "web" } });
        assert_eq!(rule(nowhere), [format!("{at}.backend.service.port")]);
        assert_eq!(paths("Ingress", json!({})), ["spec"]);
        assert_eq!(paths("IngressClass", json!({ "controller": "nginx" })), ["spec.controller"]);
    }

    #[test]
    fn network_policy_peers_are_validated() {
        let from = |peer: Value| paths("NetworkPolicy", json!({ "ingress": [{ "from": [peer] }] }));
        assert_eq!(paths("NetworkPolicy", json!({})), [""; 0], "it selects all pods");
        assert_eq!(from(json!({ "podSelector": {} })), [""; 0]);
        assert_eq!(from(json!({ "ipBlock": { "cidr": "10.0.0.0/8" } })), [""; 0]);
        assert_eq!(from(json!({})), ["spec.ingress[0].from[0]"]);
        let wide = json!({ "ipBlock": { "cidr": "10.0.0.0/40" } });
        assert_eq!(from(wide), ["spec.ingress[0].from[0].ipBlock.cidr"]);
    }
}
