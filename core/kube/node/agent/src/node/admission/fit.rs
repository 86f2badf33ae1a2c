//! Whether a pod fits a node. Reasons and messages are those of a kubelet, which clients match. Pure.

use super::spec;
use crate::base::capacity::Amounts;
use crate::base::pod_spec::MAX_CONTAINERS;
use quorate_kinds::{NodeSelector, selects_node};
use quorate_resources::Object;
use quorate_resources::pod::{self, is_extended_resource};
use quorate_types::Quantity;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The label of nodes with their operating system.
const OS: &str = "kubernetes.io/os";

/// Why a node does not accept a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rejection {
    pub(crate) reason: String,
    pub(crate) message: String,
}

impl Rejection {
    pub(super) fn new(reason: &str, message: impl Into<String>) -> Self {
        Self { reason: reason.to_owned(), message: message.into() }
    }

    fn of_predicate(name: &str, message: &str) -> Self {
        Self::new(name, format!("Predicate {name} failed: node(s) didn't {message}"))
    }
}

/// What a pod with this `spec` requests, including one of the node's `pods`.
pub(super) fn requests(spec: &Value) -> Amounts {
    let all = pod::requests(spec, |_| true).into_iter().chain([("pods", Quantity::from_units(1))]);
    all.map(|(name, amount)| (name.to_owned(), amount)).collect()
}

/// A resource of which a node has too little; CPU in thousandths of a core.
#[derive(Debug)]
pub(super) struct Shortage {
    name: String,
    requested: i128,
    used: i128,
    capacity: i128,
}

impl Shortage {
    /// The first resource that does not suffice. An extended resource that the node does not know may
    /// belong to the whole cluster, and is left to the scheduler.
    pub(super) fn find(wanted: &Amounts, used: &Amounts, allocatable: &Amounts) -> Option<Self> {
        let first = ["pods", "cpu", "memory"].into_iter();
        first.chain(wanted.keys().map(String::as_str)).find_map(|name| {
            let [requested, used, capacity] = [wanted, used, allocatable]
                .map(|amounts| amounts.get(name).copied().unwrap_or(Quantity::ZERO));
            let is_known = allocatable.contains_key(name) || !is_extended_resource(name);
            let lacks = is_known && requested > Quantity::ZERO && used.plus(requested) > capacity;
            let [requested, used, capacity] = [requested, used, capacity]
                .map(|amount| if name == "cpu" { amount.milli() } else { amount.units() });
            lacks.then(|| Self { name: name.to_owned(), requested, used, capacity })
        })
    }

    pub(super) fn rejection(&self) -> Rejection {
        let Self { name, requested, used, capacity } = self;
        let message = format!(
            "Node didn't have enough resource: {name}, requested: {requested}, used: {used}, capacity: {capacity}"
        );
        Rejection::new(&format!("OutOf{name}"), message)
    }

    /// The message if the resource would not suffice without any other pod.
    pub(super) fn of_capacity(&self) -> String {
        let Self { name, requested, capacity, .. } = self;
        format!(
            "Node didn't have enough capacity: {name}, requested: {requested}, capacity: {capacity}"
        )
    }
}

pub(super) fn check_os(pod: &Object) -> Result<(), Rejection> {
    let is_other = |name: &str| name != std::env::consts::OS;
    if pod.metadata.labels.get(OS).is_some_and(|name| is_other(name)) {
        let message = format!("Failed to admit pod as the `{OS}` label doesn't match node label");
        return Err(Rejection::new("PodOSSelectorNodeLabelDoesNotMatch", message));
    }
    if spec(pod)["os"]["name"].as_str().is_some_and(is_other) {
        let message = "Failed to admit pod as the OS field doesn't match node OS";
        return Err(Rejection::new("PodOSNotSupported", message));
    }
    Ok(())
}

pub(super) fn check_containers(pod: &Object) -> Result<(), Rejection> {
    let count = |list: &str| spec(pod)[list].as_array().map_or(0, Vec::len);
    let count = count("containers") + count("initContainers");
    if count > MAX_CONTAINERS {
        let message =
            format!("Pod has {count} containers, a node runs at most {MAX_CONTAINERS} in a pod");
        return Err(Rejection::new("TooManyContainers", message));
    }
    Ok(())
}

/// Checks the pod's node selector and required node affinity.
pub(super) fn check_affinity(pod: &Object, node: &Object) -> Result<(), Rejection> {
    let (spec, name, labels) = (spec(pod), &node.metadata.name, &node.metadata.labels);
    let mut selector = spec["nodeSelector"].as_object().into_iter().flatten();
    let required =
        &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let required = NodeSelector::deserialize(required).ok();
    if selector.all(|(label, value)| labels.get(label).map(String::as_str) == value.as_str())
        && required.is_none_or(|required| selects_node(&required, name, labels))
    {
        return Ok(());
    }
    Err(Rejection::of_predicate("NodeAffinity", "match Pod's node affinity/selector"))
}

/// Checks that no other pod has one of this pod's host ports.
pub(super) fn check_ports(pod: &Object, others: &[Arc<Object>]) -> Result<(), Rejection> {
    let mut wanted: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for port in host_ports(pod) {
        wanted.entry((port.number, port.protocol)).or_default().insert(port.address);
    }
    let conflicts = |other: HostPort<'_>| {
        wanted.get(&(other.number, other.protocol)).is_some_and(|addresses| {
            let has = |address| addresses.contains(&address);
            other.address.is_none() || has(None) || has(other.address)
        })
    };
    if !wanted.is_empty() && others.iter().flat_map(|other| host_ports(other)).any(conflicts) {
        let message = "have free ports for the requested pod ports";
        return Err(Rejection::of_predicate("NodePorts", message));
    }
    Ok(())
}

#[derive(Clone, Copy)]
struct HostPort<'p> {
    /// `None` for all addresses.
    address: Option<&'p str>,
    protocol: &'p str,
    number: u64,
}

/// The host ports of the containers that keep running.
fn host_ports(pod: &Object) -> impl Iterator<Item = HostPort<'_>> {
    let containers = |list: &str| spec(pod)[list].as_array().into_iter().flatten();
    let sidecars = containers("initContainers").filter(|it| it["restartPolicy"] == "Always");
    let ports = containers("containers").chain(sidecars).filter_map(|it| it["ports"].as_array());
    ports.flatten().filter_map(|port| {
        Some(HostPort {
            address: port["hostIP"].as_str().filter(|ip| !matches!(*ip, "" | "0.0.0.0" | "::")),
            protocol: port["protocol"].as_str().unwrap_or("TCP"),
            number: port["hostPort"].as_u64().filter(|number| *number > 0)?,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn host_ports_conflict_only_with_the_same_protocol_and_address() {
        let pod = |port: &Value| {
            let spec = json!({ "containers": [{ "ports": [port] }] });
            let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": spec });
            Arc::new(Object::from_value(pod).unwrap())
        };
        let running = [pod(&json!({ "hostPort": 80, "hostIP": "127.0.0.1" }))];
        for (port, is_free) in [
            (json!({ "hostPort": 80 }), false),
            (json!({ "hostPort": 80, "hostIP": "0.0.0.0", "protocol": "TCP" }), false),
            (json!({ "hostPort": 80, "hostIP": "127.0.0.1" }), false),
            (json!({ "hostPort": 80, "hostIP": "127.0.0.2" }), true),
            (json!({ "hostPort": 80, "protocol": "UDP" }), true),
            (json!({ "hostPort": 81 }), true),
            (json!({ "containerPort": 80 }), true),
        ] {
            assert_eq!(check_ports(&pod(&port), &running).is_ok(), is_free, "{port}");
        }
    }
}
