//! The addresses at which an Ingress is reached, in its status.

use quorate_resources::{Change, Object};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

/// The change that writes the `open` addresses to a status; `None` if they are there already.
///
/// Servers on several machines share a status. Each manages the entries with addresses of its own machine, which `here`
/// recognises, and leaves the others alone. The entries of nodes that serve Ingresses themselves are those with ports:
/// see [`NodeReporter`](crate::NodeReporter).
pub(crate) fn update(
    ingress: &Arc<Object>,
    open: &BTreeSet<IpAddr>,
    here: &dyn Fn(IpAddr) -> bool,
) -> Option<Change> {
    let own = open.iter().map(|ip| json!({ "ip": ip })).collect();
    replace(ingress, own, &|entry| !is_nodes(entry) && address(entry).is_some_and(here))
}

/// The same for nodes that serve Ingresses themselves, with the ports on which they do.
pub(crate) fn update_nodes(
    ingress: &Arc<Object>,
    nodes: &BTreeSet<IpAddr>,
    ports: &[u16],
) -> Option<Change> {
    let ports: Value =
        ports.iter().map(|port| json!({ "port": port, "protocol": "TCP" })).collect();
    let own = nodes.iter().map(|ip| json!({ "ip": ip, "ports": ports })).collect();
    replace(ingress, own, &is_nodes)
}

fn address(entry: &Value) -> Option<IpAddr> {
    entry["ip"].as_str()?.parse().ok()
}

fn is_nodes(entry: &Value) -> bool {
    !entry["ports"].is_null()
}

/// The change that replaces all entries for which `is_own` holds with the `wanted` ones.
fn replace(
    ingress: &Arc<Object>,
    mut wanted: Vec<Value>,
    is_own: &dyn Fn(&Value) -> bool,
) -> Option<Change> {
    let known = ingress.pointer("/status/loadBalancer/ingress").and_then(Value::as_array);
    let known: Vec<&Value> = known.into_iter().flatten().collect();
    wanted.extend(known.iter().filter(|entry| !is_own(entry)).map(|entry| (*entry).clone()));
    wanted.sort_by_key(|entry| (address(entry), entry.to_string()));
    let same = known.len() == wanted.len() && wanted.iter().all(|entry| known.contains(&entry));
    if same {
        return None;
    }
    let mut object = Object::clone(ingress);
    let balancer = if wanted.is_empty() { json!({}) } else { json!({ "ingress": wanted }) };
    object.body.insert("status".to_owned(), json!({ "loadBalancer": balancer }));
    Some(Change::UpdateStatus { object, old: Some(Arc::clone(ingress)) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_server_owns_the_status_addresses_of_its_machine() {
        let ingress = |balancer: Value| {
            let ingress = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
                "metadata": { "name": "web", "namespace": "a" }, "status": { "loadBalancer": balancer } });
            Arc::new(Object::from_value(ingress).unwrap())
        };
        let ips = |ips: &[&str]| ips.iter().map(|ip| json!({ "ip": ip })).collect::<Value>();
        let open = BTreeSet::from(["10.0.0.2".parse().unwrap()]);
        let here = |ip: IpAddr| ip.to_string().starts_with("10.");
        let written = |change: Option<Change>| {
            let Change::UpdateStatus { object, .. } = change? else { return None };
            Some(object.pointer("/status/loadBalancer").unwrap().clone())
        };
        let after = |balancer, open: &BTreeSet<_>| written(update(&ingress(balancer), open, &here));
        let both = json!({ "ingress": ips(&["10.0.0.2", "192.168.7.1"]) });
        let former = json!({ "ingress": ips(&["192.168.7.1", "10.0.0.1"]) });
        assert_eq!(after(former, &open), Some(both.clone()));
        assert_eq!(after(both, &open), None);
        assert_eq!(after(json!({}), &BTreeSet::new()), None);
        let own = json!({ "ingress": ips(&["10.0.0.2"]) });
        assert_eq!(after(own.clone(), &BTreeSet::new()), Some(json!({})));

        let ports = json!([{ "port": 80, "protocol": "TCP" }]);
        let node = json!({ "ingress": [{ "ip": "10.0.0.9", "ports": ports }] });
        assert_eq!(after(node.clone(), &BTreeSet::new()), None, "a node of its own is there");
        let nodes = BTreeSet::from(["10.0.0.9".parse().unwrap()]);
        assert!(update_nodes(&ingress(node.clone()), &nodes, &[80]).is_none());
        let named = written(update_nodes(&ingress(own), &nodes, &[80])).expect("the node is named");
        let both = json!([{ "ip": "10.0.0.2" }, node["ingress"][0]]);
        assert_eq!(named["ingress"], both);
    }
}
