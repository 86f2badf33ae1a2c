//! Property tests over random clusters: compares the planner, which caches counts, with the plain
//! definitions, which evaluate everything for each node.

use super::support::{cluster_of, plan};
use super::*;
use crate::NodeInfo;
use crate::Nomination;
use crate::cluster::ZONE;
use crate::planner::Group;
use crate::planner::{Outcome, Planner};
use crate::plugins::{NodeCheck, fit};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use quorate_kinds::{Node, Pod};
use quorate_resources::{Kind, Object, Typed};
use serde_json::{Value, json};
use std::cmp::Reverse;

fn typed<K: Kind>(value: Value) -> Typed<K> {
    Typed::decode(Object::from_value(value).unwrap()).unwrap()
}

/// A node with this many cores. Some have no zone; states 0 to 2 are not ready, cordoned and
/// tainted.
fn node(at: usize, (cpu, zone, fast, state): (i64, usize, bool, u8)) -> NodeInfo {
    let name = format!("n{at}");
    let mut labels = json!({ "host": name, "disk": if fast { "fast" } else { "slow" } });
    if zone < 3 {
        labels["zone"] = json!(format!("z{zone}"));
        labels[ZONE] = labels["zone"].clone();
    }
    let taint = json!([{ "key": "gpu", "value": "yes", "effect": "NoSchedule" }]);
    let ready = if state == 0 { "False" } else { "True" };
    NodeInfo::read(&typed::<Node>(json!({
        "apiVersion": "v1", "kind": "Node", "metadata": { "name": name, "labels": labels },
        "spec": { "unschedulable": state == 1, "taints": if state == 2 { taint } else { json!([]) } },
        "status": {
            "allocatable": { "cpu": cpu.to_string(), "memory": "4Gi", "pods": "5" },
            "conditions": [{ "type": "Ready", "status": ready }],
        },
    })))
}

/// One of the interchangeable pods of a set.
fn pod(set: usize, number: usize, app: usize, spec: &Value) -> PodInfo {
    let owner = json!([{
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "r", "uid": format!("r{set}"),
        "controller": true,
    }]);
    let metadata = json!({
        "name": format!("p{set}-{number}"), "namespace": "d", "ownerReferences": owner,
        "labels": { "app": format!("a{app}") },
    });
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec });
    PodInfo::read(&typed::<Pod>(pod)).unwrap()
}

pub(super) fn nodes() -> impl Strategy<Value = Vec<NodeInfo>> {
    let one = (1i64..6, 0usize..4, any::<bool>(), 0u8..8);
    proptest::collection::vec(one, 0..9)
        .prop_map(|nodes| nodes.into_iter().enumerate().map(|(at, one)| node(at, one)).collect())
}

fn topology() -> impl Strategy<Value = &'static str> {
    prop_oneof![Just(ZONE), Just("zone"), Just("host")]
}

fn selector(app: usize) -> Value {
    json!({ "matchLabels": { "app": format!("a{app}") } })
}

/// Pod affinity terms, for a share of the pods.
fn terms() -> impl Strategy<Value = Vec<Value>> {
    let term = (0usize..3, topology())
        .prop_map(|(app, key)| json!({ "labelSelector": selector(app), "topologyKey": key }));
    prop_oneof![5 => Just(Vec::new()), 1 => proptest::collection::vec(term, 1..3)]
}

/// Topology spread constraints, for a share of the pods.
fn constraints() -> impl Strategy<Value = Vec<Value>> {
    let honor = |honor: bool| if honor { "Honor" } else { "Ignore" };
    let rule = (1i64..3, 0usize..3, topology(), 1i64..4, any::<bool>(), any::<bool>(), 0u8..3);
    let rule = rule.prop_map(move |(skew, app, key, domains, affinity, taints, soft)| {
        json!({
            "maxSkew": skew, "topologyKey": key, "labelSelector": selector(app),
            "whenUnsatisfiable": if soft == 0 { "ScheduleAnyway" } else { "DoNotSchedule" },
            "minDomains": domains,
            "nodeAffinityPolicy": honor(affinity), "nodeTaintsPolicy": honor(taints),
        })
    });
    prop_oneof![2 => Just(Vec::new()), 1 => proptest::collection::vec(rule, 1..3)]
}

/// Random demands of a pod.
fn spec() -> impl Strategy<Value = Value> {
    let parts = (0i64..3, terms(), terms(), terms(), constraints(), 0u8..8);
    parts.prop_map(|(cpu, near, apart, liked, spread, more)| {
        let requests = json!({ "requests": { "cpu": format!("{}m", cpu * 400) } });
        let weighted = |term| json!({ "weight": 10, "podAffinityTerm": term });
        let liked: Vec<Value> = liked.into_iter().map(weighted).collect();
        let mut spec = json!({
            "containers": [{ "name": "c", "resources": requests }],
            "affinity": {
                "podAffinity": {
                    "requiredDuringSchedulingIgnoredDuringExecution": near,
                    "preferredDuringSchedulingIgnoredDuringExecution": liked,
                },
                "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": apart },
            },
            "topologySpreadConstraints": spread,
        });
        if more == 0 {
            spec["nodeSelector"] = json!({ "disk": "fast" });
        }
        if more == 1 {
            spec["tolerations"] = json!([{ "operator": "Exists" }]);
        }
        spec
    })
}

/// Runs of interchangeable pods.
pub(super) fn pods() -> impl Strategy<Value = Vec<PodInfo>> {
    proptest::collection::vec((spec(), 0usize..3, 1usize..5), 0..12).prop_map(|sets| {
        let read = |(set, (spec, app, count)): (usize, (Value, usize, usize))| {
            (0..count).map(move |number| pod(set, number, app, &spec))
        };
        sets.into_iter().enumerate().flat_map(read).collect()
    })
}

/// The nodes that pass every filter.
fn feasible(nodes: &[NodeInfo], pod: &PodInfo) -> Vec<String> {
    let passes = |node: &&NodeInfo| {
        NodeCheck::DEFAULT.iter().all(|filter| filter.filter(pod, node).is_ok())
            && fit::check(pod, node).is_ok()
            && oracle::meets_affinity(nodes, pod, node)
            && oracle::meets_spread(nodes, pod, node)
    };
    nodes.iter().filter(passes).map(|node| node.name.clone()).collect()
}

fn node_of(placed: &Placed) -> Option<&str> {
    match placed {
        Placed::Bound(node) => Some(node),
        Placed::Pending(..) | Placed::Reserved => None,
    }
}

/// Uses the same inputs each time, so that a failure belongs to the change that shows it.
/// `PROPTEST_RNG_SEED` selects other inputs, and `PROPTEST_CASES` more of them.
pub(super) fn seeded() -> ProptestConfig {
    let given = ProptestConfig::default();
    let rng_seed = match given.rng_seed {
        RngSeed::Random => RngSeed::Fixed(18),
        RngSeed::Fixed(seed) => RngSeed::Fixed(seed),
    };
    ProptestConfig { rng_seed, failure_persistence: None, ..given }
}

/// Places the pods one by one and checks each decision with the filters, then compares with placing
/// them together.
fn check(mut nodes: Vec<NodeInfo>, pods: Vec<PodInfo>) -> Result<(), TestCaseError> {
    let mut together = nodes.clone();
    let mut placed = Vec::new();
    for pod in pods.clone() {
        let feasible = feasible(&nodes, &pod);
        let decision = plan(&SchedulerProfile::default(), &mut nodes, vec![pod.clone()]).remove(0);
        if let Some(node) = node_of(&decision) {
            prop_assert!(feasible.iter().any(|one| one == node), "{node}: {pod:?}");
        } else {
            prop_assert!(feasible.is_empty(), "{feasible:?} could take {pod:?}: {decision:?}");
        }
        placed.push(node_of(&decision).map(str::to_owned));
    }
    for node in &nodes {
        prop_assert!(node.requested.cpu_milli <= node.allocatable.cpu_milli);
        prop_assert!(node.requested.pods <= node.allocatable.pods);
    }
    let alone = placed_by_the_loop(&together, pods.clone());
    let decisions = plan(&SchedulerProfile::default(), &mut together, pods);
    let at_once: Vec<_> = decisions.iter().map(|one| node_of(one).map(str::to_owned)).collect();
    prop_assert_eq!(&at_once, &placed);
    prop_assert_eq!(alone, placed);
    Ok(())
}

/// The node with the highest score, found by looking at each. Among equal ones it is the first.
fn best(group: &Group, nodes: &[NodeInfo]) -> Option<String> {
    let totals = (0..nodes.len()).filter_map(|at| Some((group.total(at)?, Reverse(at))));
    totals.max().map(|(_, Reverse(at))| nodes[at].name.clone())
}

/// Where the pods go if only that part of the pods on nodes is kept that matters to others, as in
/// the scheduler's loop. Each time it has to be the node with the highest score.
fn placed_by_the_loop(nodes: &[NodeInfo], pods: Vec<PodInfo>) -> Vec<Option<String>> {
    let mut cluster = cluster_of(nodes);
    cluster.keeps_all = false;
    let profile = SchedulerProfile::default();
    let mut planner = Planner::new(profile.clone());
    let place = |pod: PodInfo| {
        let pod = Arc::new(profile.read(pod));
        let best = best(&planner.examine(&cluster, &pod), &cluster.nodes);
        let found = match planner.place(&mut cluster, vec![pod]).remove(0).1 {
            Outcome::Node { name, .. } => Some(name),
            Outcome::Nowhere { .. } => None,
        };
        assert_eq!(found, best);
        found
    };
    pods.into_iter().map(place).collect()
}

/// A pod of an application that can only run on this node.
fn there(set: usize, host: &str, app: usize) -> PodInfo {
    pod(set, 0, app, &json!({ "containers": [], "nodeSelector": { "host": host } }))
}

#[test]
fn for_spreading_pods_on_nodes_that_the_selector_leaves_out_do_not_count() {
    // The fast node of the first zone is the only one that is left.
    let nodes = [(5, 0, false, 9), (5, 0, true, 9), (5, 1, true, 0)];
    let nodes = nodes.into_iter().enumerate().map(|(at, one)| node(at, one)).collect();
    let even = json!([{
        "maxSkew": 1, "topologyKey": "zone", "labelSelector": selector(0),
        "whenUnsatisfiable": "DoNotSchedule",
    }]);
    let fast = json!({ "disk": "fast" });
    let spec = json!({ "containers": [], "nodeSelector": fast, "topologySpreadConstraints": even });
    check(nodes, vec![there(0, "n0", 0), pod(1, 0, 0, &spec)]).unwrap();
}

#[test]
fn affinity_ignores_pods_on_nodes_without_the_topology_key() {
    let nodes = vec![node(0, (5, 3, true, 9)), node(1, (5, 0, true, 9))];
    let near = json!([{ "labelSelector": selector(0), "topologyKey": "zone" }]);
    let near = json!({ "requiredDuringSchedulingIgnoredDuringExecution": near });
    let spec = json!({ "containers": [], "affinity": { "podAffinity": near } });
    check(nodes, vec![there(0, "n0", 0), pod(1, 0, 0, &spec)]).unwrap();
}

/// The nodes without some pods of one of them.
fn without(nodes: &[NodeInfo], node: &str, gone: impl Fn(&PodInfo) -> bool) -> Vec<NodeInfo> {
    let mut nodes = nodes.to_vec();
    for one in nodes.iter_mut().filter(|one| one.name == node) {
        one.pods.retain(|pod| !gone(pod));
    }
    cluster_of(&nodes).nodes
}

/// Checks whether room is made for a pod that fits nowhere, by trying each node without its pods of
/// lower priority.
fn check_room(
    nodes: &[NodeInfo],
    pod: &PodInfo,
    room: Option<&Nomination>,
) -> Result<(), TestCaseError> {
    let fits = |node: &str, gone: &dyn Fn(&PodInfo) -> bool| {
        feasible(&without(nodes, node, gone), pod).iter().any(|one| one == node)
    };
    let is_weaker = |other: &PodInfo| other.priority < pod.priority;
    let possible = nodes.iter().any(|node| fits(&node.name, &is_weaker));
    prop_assert_eq!(room.is_some(), possible, "{:?}", pod);
    if let Some(room) = room {
        let is_victim = |other: &PodInfo| room.victims.iter().any(|victim| victim.key == other.key);
        prop_assert!(room.victims.iter().all(|victim| is_weaker(victim)));
        prop_assert!(fits(&room.node, &is_victim), "{room:?} is not enough for {pod:?}");
    }
    Ok(())
}

proptest! {
    #![proptest_config(seeded())]

    /// A pod goes to a node that passes every filter, and stays pending only if there is none.
    /// Planning pods together or one by one gives the same nodes.
    #[test]
    fn every_pod_that_fits_is_placed_and_no_rule_is_broken(nodes in nodes(), pods in pods()) {
        check(nodes, pods)?;
    }

    /// Pods are evicted if and only if that makes room for a pod of higher priority.
    #[test]
    fn preemption_succeeds_whenever_evictions_can_make_room(mut nodes in nodes(), pods in pods(), order in 0u64..) {
        for (number, mut pod) in pods.into_iter().enumerate() {
            pod.priority = i32::from((order >> (number % 60)) & 1 == 1);
            let before = nodes.clone();
            let decision = plan(&SchedulerProfile::default(), &mut nodes, vec![pod.clone()]).remove(0);
            if let Placed::Pending(_, room) = decision {
                nodes = before;
                check_room(&nodes, &pod, room.as_ref())?;
            }
        }
    }
}
