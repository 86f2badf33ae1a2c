//! The less common demands of a pod: extended resources, host ports, soft rules, scheduling gates.
//!
//! They are read from the object's JSON: few pods have any, and decoding a whole pod costs more
//! than scheduling it.

use crate::amounts::narrow;
use crate::placement::{PodTerm, SpreadRule};
use quorate_kinds::{Affinity, TopologySpreadConstraint, WeightedPodAffinityTerm};
use quorate_resources::pod::view::{self, Container, ContainerPort, Named, PodAffinity, PodSpec};
use quorate_resources::{Object, pod};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// Amounts of resources by name.
pub(crate) type Resources = BTreeMap<String, i64>;

/// A port that a container occupies on its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostPort {
    /// The address, empty for all.
    pub(crate) address: String,
    pub(crate) protocol: String,
    pub(crate) port: i64,
}

/// Which nodes form the topology domains of a spread constraint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodePolicy {
    /// Only those that match the pod's node selector and affinity (`nodeAffinityPolicy: Honor`).
    pub(crate) affinity: bool,
    /// Only those whose taints the pod tolerates (`nodeTaintsPolicy: Honor`).
    pub(crate) taints: bool,
}

impl Default for NodePolicy {
    fn default() -> Self {
        Self { affinity: true, taints: false }
    }
}

/// The less common demands of a pod.
#[derive(Clone, Debug, Default)]
pub(crate) struct Demand {
    /// Requests of all resources but CPU, memory and pods.
    pub(crate) resources: Resources,
    pub(crate) ports: Vec<HostPort>,
    pub(crate) images: Vec<String>,
    /// Names of the scheduling gates.
    pub(crate) gates: Vec<String>,
    /// For each spread constraint that must be met.
    pub(crate) policies: Vec<NodePolicy>,
    /// Spread constraints with `ScheduleAnyway`.
    pub(crate) soft_spread: Vec<(SpreadRule, NodePolicy)>,
    /// Preferred pod affinity, with positive weights, and anti-affinity, with negative ones.
    pub(crate) preferred_pods: Vec<(i64, PodTerm)>,
}

impl Demand {
    pub(crate) fn read(pod: &Object) -> Self {
        let spec = view::spec(pod);
        let (hard, soft): (Vec<_>, Vec<_>) =
            spread_constraints(spec).into_iter().partition(SpreadRule::is_hard);
        let labels = &pod.metadata.labels;
        Self {
            resources: requests(spec),
            ports: ports(spec),
            images: images(spec),
            gates: spec.scheduling_gates().filter_map(Named::name).map(str::to_owned).collect(),
            policies: hard.iter().map(policy).collect(),
            soft_spread: soft
                .iter()
                .map(|rule| (SpreadRule::read(rule, labels), policy(rule)))
                .collect(),
            preferred_pods: preferred_pods(pod, spec.affinity()),
        }
    }
}

/// Empty if one of them is invalid.
fn spread_constraints(spec: PodSpec<'_>) -> Vec<TopologySpreadConstraint> {
    let rules = spec.topology_spread_constraints();
    let decoded = rules.map(|rule| TopologySpreadConstraint::deserialize(rule.json()).ok());
    decoded.collect::<Option<Vec<_>>>().unwrap_or_default()
}

/// The images of all containers, as nodes name them: with a tag.
fn images(spec: PodSpec<'_>) -> Vec<String> {
    let containers = spec.init_containers().chain(spec.containers());
    let mut images: Vec<String> =
        containers.filter_map(Container::image).map(str::to_owned).collect();
    for image in &mut images {
        let name = image.rsplit('/').next().unwrap_or_default();
        if !name.contains([':', '@']) {
            image.push_str(":latest");
        }
    }
    images
}

fn policy(rule: &TopologySpreadConstraint) -> NodePolicy {
    NodePolicy {
        affinity: rule.node_affinity_policy.as_deref() != Some("Ignore"),
        taints: rule.node_taints_policy.as_deref() == Some("Honor"),
    }
}

fn ports(spec: PodSpec<'_>) -> Vec<HostPort> {
    let sidecars = spec.init_containers().filter(|container| container.is_sidecar());
    let running = spec.containers().chain(sidecars);
    let on_host = spec.host_network() == Some(true);
    let positive = |number: Option<i64>| number.filter(|number| *number > 0);
    let occupied = |port: ContainerPort<'_>| {
        let own = || if on_host { positive(port.container_port()) } else { None };
        Some(HostPort {
            port: positive(port.host_port()).or_else(own)?,
            protocol: port.protocol().unwrap_or("TCP").to_owned(),
            address: match port.host_ip() {
                Some("0.0.0.0" | "::") | None => String::new(),
                Some(address) => address.to_owned(),
            },
        })
    };
    running.flat_map(Container::ports).filter_map(occupied).collect()
}

fn preferred_pods(pod: &Object, affinity: view::Affinity<'_>) -> Vec<(i64, PodTerm)> {
    // Few pods have any. Required terms are decoded elsewhere.
    let has_none = |rules: PodAffinity<'_>| {
        rules.preferred_during_scheduling_ignored_during_execution().next().is_none()
    };
    if has_none(affinity.pod_affinity()) && has_none(affinity.pod_anti_affinity()) {
        return Vec::new();
    }
    let Ok(affinity) = Affinity::deserialize(affinity.json()) else { return Vec::new() };
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let terms = |terms: Option<Vec<WeightedPodAffinityTerm>>, sign: i64| {
        let read = move |term: WeightedPodAffinityTerm| {
            let labels = &pod.metadata.labels;
            let weight = sign * i64::from(term.weight);
            (weight, PodTerm::read(&term.pod_affinity_term, namespace, labels))
        };
        terms.into_iter().flatten().map(read)
    };
    let near = affinity.pod_affinity.unwrap_or_default();
    let apart = affinity.pod_anti_affinity.unwrap_or_default();
    terms(near.preferred_during_scheduling_ignored_during_execution, 1)
        .chain(terms(apart.preferred_during_scheduling_ignored_during_execution, -1))
        .collect()
}

/// The requests of all resources but CPU and memory.
fn requests(spec: PodSpec<'_>) -> Resources {
    let requests = pod::requests(spec.json(), is_scalar).into_iter();
    requests.map(|(name, amount)| (name.to_owned(), narrow(amount.units()))).collect()
}

fn is_scalar(name: &str) -> bool {
    !matches!(name, "cpu" | "memory" | "pods")
}

/// The entries of a resource list other than CPU, memory and pods.
pub(crate) fn scalar_resources(list: &Value) -> Resources {
    let entries = list.as_object().into_iter().flatten();
    let others = entries.filter(|(name, _)| is_scalar(name));
    let amount = |value| Some(narrow(pod::quantity(value)?.units()));
    others.filter_map(|(name, value)| Some((name.clone(), amount(value)?))).collect()
}

/// Adds amounts to others.
pub(crate) fn add(to: &mut Resources, more: &Resources) {
    for (name, amount) in more {
        let sum = to.entry(name.clone()).or_insert(0);
        *sum = sum.saturating_add(*amount);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn demand(spec: Value) -> Demand {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "spec": spec,
            "metadata": { "name": "p", "namespace": "d", "labels": { "app": "web" } },
        });
        Demand::read(&Object::from_value(pod).unwrap())
    }

    #[test]
    fn every_requested_resource_counts_whichever_container_asks_for_it() {
        let asks = |gpus: &str| json!({ "resources": { "requests": { "cpu": "1", "gpu": gpus } } });
        let mut sidecar = asks("1");
        sidecar["restartPolicy"] = json!("Always");
        let spec = json!({
            "containers": [asks("2"), asks("1"), {}],
            "initContainers": [sidecar, asks("4")],
            "overhead": { "ephemeral-storage": "1Ki" },
        });
        let expected = [("gpu", 5), ("ephemeral-storage", 1024)];
        let expected: Resources = expected.map(|(name, amount)| (name.to_owned(), amount)).into();
        assert_eq!(demand(spec).resources, expected, "the sidecar runs beside the fourth gpu");
        assert!(demand(json!({ "containers": [{}] })).resources.is_empty());
    }

    #[test]
    fn only_ports_of_the_host_are_occupied() {
        let ports = json!([
            { "containerPort": 80 },
            { "containerPort": 80, "hostPort": 8080, "hostIP": "0.0.0.0" },
            { "containerPort": 53, "hostPort": 53, "protocol": "UDP", "hostIP": "127.0.0.1" },
        ]);
        let found = demand(json!({ "containers": [{ "ports": ports }] })).ports;
        let port = |address: &str, protocol: &str, port| HostPort {
            address: address.to_owned(),
            protocol: protocol.to_owned(),
            port,
        };
        assert_eq!(found, [port("", "TCP", 8080), port("127.0.0.1", "UDP", 53)]);
        let containers = json!([{ "ports": [{ "containerPort": 80 }] }]);
        let found = demand(json!({ "containers": containers, "hostNetwork": true })).ports;
        assert_eq!(found, [port("", "TCP", 80)], "in the host's network every port is the host's");
    }

    #[test]
    fn images_are_named_as_nodes_name_them() {
        let image = |name: &str| json!({ "image": name });
        let spec = json!({
            "containers": [image("web"), image("example.com:5000/web"), image("db:9")],
            "initContainers": [image("tool@sha256:12")],
        });
        let expected = ["tool@sha256:12", "web:latest", "example.com:5000/web:latest", "db:9"];
        assert_eq!(demand(spec).images, expected);
    }

    #[test]
    fn soft_and_hard_rules_are_told_apart() {
        let rule = |when: &str| {
            json!({
                "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": when,
                "labelSelector": {}, "nodeTaintsPolicy": "Honor",
            })
        };
        let term = json!({ "topologyKey": "zone", "labelSelector": {} });
        let preferred = json!({ "preferredDuringSchedulingIgnoredDuringExecution":
            [{ "weight": 7, "podAffinityTerm": term }] });
        let found = demand(json!({
            "containers": [], "schedulingGates": [{ "name": "example.com/paid" }],
            "topologySpreadConstraints": [rule("ScheduleAnyway"), rule("DoNotSchedule")],
            "affinity": { "podAffinity": preferred, "podAntiAffinity": preferred },
        }));
        assert_eq!((found.soft_spread.len(), found.policies.len()), (1, 1));
        assert_eq!(found.policies[0], NodePolicy { affinity: true, taints: true });
        let weights: Vec<i64> = found.preferred_pods.iter().map(|(weight, _)| *weight).collect();
        assert_eq!(weights, [7, -7]);
        assert_eq!(found.gates, ["example.com/paid"]);
    }
}
