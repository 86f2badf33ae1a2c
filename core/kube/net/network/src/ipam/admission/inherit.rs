//! What a Service inherits from its previous version. Pure.
//!
//! Values assigned by the server are kept when a manifest without them replaces the Service. They
//! are removed when the new type does not need them but the manifest still has them.

use quorate_resources::Object;
use serde_json::{Map, Value};

type Fields = Map<String, Value>;

/// Fields of Services with a cluster IP.
const CLUSTER_IP_FIELDS: &[&str] = &["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"];
/// Fields of load balancers.
const BALANCER_FIELDS: &[&str] = &["allocateLoadBalancerNodePorts", "loadBalancerClass"];
/// The node port on which a load balancer asks whether a node has endpoints.
pub(super) const HEALTH_CHECK: &str = "healthCheckNodePort";

/// Whether a Service of this type has a cluster IP.
pub(super) fn needs_address(service: &Object) -> bool {
    kind(service) != "ExternalName"
}

/// Whether a Service of this type has node ports.
pub(super) fn needs_node_ports(service: &Object) -> bool {
    matches!(kind(service), "NodePort" | "LoadBalancer")
}

/// Whether a Service has a node port for health checks.
pub(super) fn needs_health_check(service: &Object) -> bool {
    let policy = service.pointer("/spec/externalTrafficPolicy");
    kind(service) == "LoadBalancer" && policy.is_some_and(|policy| policy == "Local")
}

fn kind(service: &Object) -> &str {
    service.pointer("/spec/type").and_then(Value::as_str).unwrap_or_default()
}

/// Completes a Service that replaces an older version.
pub(super) fn inherit(service: &mut Object, old: &Object) {
    let address = (needs_address(old), needs_address(service));
    let nodes = (needs_node_ports(old), needs_node_ports(service));
    let checks = (needs_health_check(old), needs_health_check(service));
    let was_balancer = kind(old) == "LoadBalancer" && kind(service) != "LoadBalancer";
    if was_balancer && let Some(Value::Object(status)) = service.body.get_mut("status") {
        status.insert("loadBalancer".to_owned(), Value::Object(Map::new()));
    }
    let is_external = needs_node_ports(service)
        || needs_address(service) && service.pointer("/spec/externalIPs/0").is_some();
    let Some(before) = old.body.get("spec").and_then(Value::as_object) else { return };
    let Some(spec) = service.body.get_mut("spec").and_then(Value::as_object_mut) else { return };
    match address {
        (true, true) => keep_address(spec, before),
        (true, false) => {
            leave(spec, before, &[CLUSTER_IP_FIELDS, &["internalTrafficPolicy"]].concat());
        }
        _ => {}
    }
    match nodes {
        (true, true) => keep_ports(spec, before),
        (true, false) => leave_ports(spec, before),
        _ => {}
    }
    match checks {
        (true, true) => keep(spec, before, &[HEALTH_CHECK]),
        (_, false) => leave(spec, before, &[HEALTH_CHECK]),
        _ => {}
    }
    if was_balancer {
        leave(spec, before, BALANCER_FIELDS);
    }
    if !is_external {
        leave(spec, before, &["externalTrafficPolicy"]);
    }
}

/// Keeps the address. A client that changes only `clusterIP` or the policy means the lists, too.
fn keep_address(spec: &mut Fields, before: &Fields) {
    let is_same = |spec: &Fields, name: &str| spec.get(name) == before.get(name);
    keep(spec, before, &["clusterIP", "clusterIPs", "ipFamilyPolicy"]);
    if let Some(address) = spec.get("clusterIP").cloned()
        && !is_same(spec, "clusterIP")
        && is_same(spec, "clusterIPs")
    {
        spec.insert("clusterIPs".to_owned(), Value::Array(vec![address]));
    }
    if spec.get("clusterIP").is_none_or(|address| address != "None") {
        keep(spec, before, &["ipFamilies"]);
    }
    let is_single = spec.get("ipFamilyPolicy").is_some_and(|policy| policy == "SingleStack");
    if is_single
        && is_same(spec, "ipFamilies")
        && let Some(Value::Array(families)) = spec.get_mut("ipFamilies")
    {
        families.truncate(1);
    }
}

fn is_empty(value: Option<&Value>) -> bool {
    match value {
        None | Some(Value::Null) => true,
        Some(Value::String(text)) => text.is_empty(),
        Some(Value::Array(items)) => items.is_empty(),
        Some(value) => value.as_i64() == Some(0),
    }
}

/// Copies fields that the new Service does not have.
fn keep(spec: &mut Fields, before: &Fields, names: &[&str]) {
    for name in names.iter().filter(|name| !is_empty(before.get(**name))) {
        if is_empty(spec.get(*name)) {
            spec.insert((*name).to_owned(), before[*name].clone());
        }
    }
}

/// Removes fields that the new Service has inherited from the old one and no longer needs.
fn leave(spec: &mut Fields, before: &Fields, names: &[&str]) {
    for name in names.iter().filter(|name| before.contains_key(**name)) {
        if spec.get(*name) == before.get(*name) {
            spec.remove(*name);
        }
    }
}

fn ports(spec: &Fields) -> impl Iterator<Item = &Value> {
    spec.get("ports").and_then(Value::as_array).into_iter().flatten()
}

fn ports_mut(spec: &mut Fields) -> impl Iterator<Item = &mut Fields> {
    let ports = spec.get_mut("ports").and_then(Value::as_array_mut);
    ports.into_iter().flatten().filter_map(Value::as_object_mut)
}

/// Ports of the same name keep their node port, unless another port has it now.
fn keep_ports(spec: &mut Fields, before: &Fields) {
    let taken: Vec<Value> =
        ports(spec).map(|port| port["nodePort"].clone()).filter(|it| !is_empty(Some(it))).collect();
    for port in ports_mut(spec).filter(|port| is_empty(port.get("nodePort"))) {
        let name = port.get("name").cloned().unwrap_or_default();
        let former = ports(before).find(|it| it["name"] == name).map(|it| &it["nodePort"]);
        if let Some(number) = former.filter(|it| !is_empty(Some(it)) && !taken.contains(it)) {
            port.insert("nodePort".to_owned(), number.clone());
        }
    }
}

fn leave_ports(spec: &mut Fields, before: &Fields) {
    let numbers = |spec: &Fields| -> Vec<Value> {
        ports(spec).map(|port| port["nodePort"].clone()).collect()
    };
    let former = numbers(before);
    if numbers(spec).iter().all(|number| is_empty(Some(number)) || former.contains(number)) {
        ports_mut(spec).for_each(|port| drop(port.remove("nodePort")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::with_spec;
    use serde_json::json;

    fn inherited(spec: Value, before: Value) -> Value {
        let mut next = with_spec("Service", "web", spec);
        inherit(&mut next, &with_spec("Service", "web", before));
        next.body["spec"].clone()
    }

    #[test]
    fn allocated_fields_survive_reapplying_the_manifest() {
        let given = json!({ "type": "NodePort", "clusterIP": "127.1.128.1",
            "clusterIPs": ["127.1.128.1"], "ports": [
                { "name": "a", "port": 80, "nodePort": 30_001 },
                { "name": "b", "port": 81, "nodePort": 30_002 },
            ] });
        let manifest = json!({ "type": "NodePort", "clusterIP": "", "ports": [
            { "name": "a", "port": 80 }, { "name": "b", "port": 81, "nodePort": 0 } ] });
        assert_eq!(inherited(manifest, given.clone()), given);
        let moved = json!({ "type": "NodePort", "ports": [
            { "name": "a", "port": 80, "nodePort": 30_002 }, { "name": "b", "port": 81 } ] });
        let moved = inherited(moved, given);
        assert_eq!(moved["ports"][1]["nodePort"], json!(null), "another port has it now");
    }

    #[test]
    fn fields_of_the_former_service_type_are_dropped() {
        let given = json!({ "type": "NodePort", "clusterIP": "127.1.128.1",
            "externalTrafficPolicy": "Cluster", "ports": [{ "port": 80, "nodePort": 30_001 }] });
        let mut inner = given.clone();
        inner["type"] = json!("ClusterIP");
        let inner = inherited(inner, given.clone());
        let expected =
            json!({ "type": "ClusterIP", "clusterIP": "127.1.128.1", "ports": [{ "port": 80 }] });
        assert_eq!(inner, expected);
        let mut far = given.clone();
        far["type"] = json!("ExternalName");
        assert_eq!(inherited(far, given)["clusterIP"], json!(null));
    }
}
