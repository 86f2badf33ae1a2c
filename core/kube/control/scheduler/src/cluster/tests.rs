use super::*;
use crate::framework::SchedulerProfile;
use crate::planner::{Outcome, Planner};
use crate::{Amounts, PodInfo};
use quorate_kinds::Pod;
use quorate_resources::{Object, Typed};
use serde_json::json;

fn pod(name: &str, app: &str) -> Arc<PodEntry> {
    let owner = json!([{ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "uid": app, "controller": true }]);
    let requests = json!({ "cpu": "1", "gpu": "2" });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": name, "namespace": "d", "labels": { "app": app }, "ownerReferences": owner },
        "spec": { "containers": [{ "name": "c", "resources": { "requests": requests } }] },
    });
    let pod = Typed::<Pod>::decode(Object::from_value(pod).unwrap()).unwrap();
    Arc::new(PodEntry::new(PodInfo::read(&pod).unwrap()))
}

fn node(name: &str, zone: &str) -> NodeInfo {
    let labels = [("zone".to_owned(), zone.to_owned())].into();
    NodeInfo { name: name.to_owned(), labels, ready: true, ..NodeInfo::default() }
}

/// Name and sums of a node, the classes of its pods, and where the pods of one controller are.
type Counted = (String, Amounts, i64, usize, Vec<(usize, i64)>);

/// What is counted, in a form that does not depend on the order of events.
fn counted(cluster: &ClusterState) -> Vec<Counted> {
    let nodes = cluster.nodes.iter().enumerate();
    nodes
        .map(|(at, node)| {
            let gpus = node.other_requested.get("gpu").copied().unwrap_or(0);
            let classes =
                cluster.classes.all.values().filter(|class| {
                    class.nodes.iter().any(|(id, _)| cluster.position_of(id) == at)
                });
            let siblings = cluster.replicas(&Uid::from_stored("web")).into_iter();
            let siblings = siblings.flat_map(Replicas::nodes);
            let mut siblings: Vec<_> =
                siblings.map(|(id, count)| (cluster.position_of(id), count)).collect();
            siblings.sort_unstable();
            (node.name.clone(), node.requested, gpus, classes.count(), siblings)
        })
        .collect()
}

#[test]
fn the_order_of_events_does_not_matter() {
    let mut one = ClusterState::default();
    one.put_node(node("b", "x"));
    one.put_pod(pod("p1", "web"), "b");
    one.put_pod(pod("p2", "web"), "a");
    one.put_pod(pod("p3", "db"), "b");
    one.put_node(node("a", "x"));
    let mut other = ClusterState::default();
    other.put_pod(pod("p3", "db"), "a");
    other.put_node(node("c", "x"));
    other.put_node(node("a", "x"));
    other.put_node(node("b", "x"));
    other.put_pod(pod("p2", "web"), "a");
    other.put_pod(pod("p1", "web"), "b");
    other.put_pod(pod("p3", "db"), "b");
    other.remove_node("c");
    assert_eq!(counted(&one), counted(&other));
    assert_eq!(counted(&one)[1].2, 4, "gpus of both pods on b");
}

#[test]
fn removal_undoes_addition() {
    let mut cluster = ClusterState::default();
    cluster.put_node(node("a", "x"));
    let empty = counted(&cluster);
    assert!(!cluster.has_weaker(i32::MAX));
    cluster.put_pod(pod("p1", "web"), "a");
    cluster.put_pod(pod("p2", "db"), "a");
    assert!(cluster.has_weaker(1) && !cluster.has_weaker(0));
    assert_ne!(counted(&cluster), empty);
    assert!(cluster.remove_pod(&ObjectKey::namespaced("d", "p1")).is_some());
    assert!(cluster.remove_pod(&ObjectKey::namespaced("d", "p2")).is_some());
    assert!(cluster.remove_pod(&ObjectKey::namespaced("d", "p2")).is_none());
    assert_eq!(counted(&cluster), empty);
    assert!(!cluster.has_weaker(i32::MAX));
}

#[test]
fn a_heartbeat_is_no_change_and_a_new_label_is() {
    let mut cluster = ClusterState::default();
    assert!(cluster.put_node(node("a", "x")));
    cluster.put_pod(pod("p1", "web"), "a");
    assert_eq!(cluster.domains("zone").count, 1);
    let seen = cluster.log.next();
    assert!(!cluster.put_node(node("a", "x")));
    assert_eq!(cluster.log.since(seen), Some(&[][..]));
    assert!(cluster.put_node(NodeInfo { labels: [].into(), ..node("a", "x") }));
    assert_eq!(cluster.log.since(seen), Some(&[(0, NodeChange::Node)][..]));
    assert_eq!(cluster.domains("zone").count, 0);
    assert_eq!(cluster.nodes[0].pods.len(), 1, "its pods are still there");
}

/// A pod with a label of its own, which is spread and prefers to be apart from the others of its application.
fn task(number: usize, app: usize) -> Arc<PodEntry> {
    let selector = json!({ "matchLabels": { "all": "tasks", "app": app.to_string() } });
    let term = json!({ "labelSelector": selector, "topologyKey": "zone" });
    let preferred = json!([{ "weight": 100, "podAffinityTerm": term }]);
    let labels = json!({ "all": "tasks", "app": app.to_string(), "task": number.to_string() });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": number.to_string(), "namespace": "d", "labels": labels },
        "spec": {
            "containers": [{ "name": "c" }],
            "affinity": { "podAntiAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": preferred } },
            "topologySpreadConstraints": [{ "labelSelector": selector, "topologyKey": "zone", "maxSkew": 1,
                "whenUnsatisfiable": "DoNotSchedule" }],
        },
    });
    let pod = Typed::<Pod>::decode(Object::from_value(pod).unwrap()).unwrap();
    Arc::new(PodEntry::new(PodInfo::read(&pod).unwrap()))
}

#[test]
fn selections_follow_pods_whether_or_not_they_are_used() {
    let mut cluster = ClusterState::default();
    cluster.put_node(node("a", "x"));
    let asking = task(0, 0);
    let count = |cluster: &ClusterState| {
        cluster.selected(PodQuery::of(&asking.demand.preferred_pods[0].1)).on(cluster.id(0))
    };
    assert_eq!(count(&cluster), 0);
    (1..=4).for_each(|number| cluster.put_pod(task(number, number % 2), "a"));
    assert_eq!(count(&cluster), 2);
    cluster.remove_pod(&ObjectKey::namespaced("d", "2"));
    assert_eq!(count(&cluster), 1);
    (100..400).for_each(|number| cluster.put_pod(task(number, 0), "a"));
    assert_eq!(count(&cluster), 301);
}

#[test]
fn ten_times_the_pods_that_all_differ_take_ten_times_the_comparisons() {
    for pods_per_app in [2, usize::MAX] {
        let [few, many] = [40, 400].map(|pods| {
            let mut cluster = ClusterState::default();
            let allocatable = Amounts { cpu_milli: 1 << 20, memory_bytes: 1 << 40, pods: 1000 };
            for name in ["a", "b"] {
                cluster.put_node(NodeInfo { allocatable, ..node(name, name) });
            }
            let mut planner = Planner::new(SchedulerProfile::default());
            for number in 0..pods {
                let placed = planner.place(&mut cluster, vec![task(number, number / pods_per_app)]);
                assert!(matches!(placed[0].1, Outcome::Node { .. }), "{placed:?}");
            }
            assert_eq!(cluster.nodes[0].pods.len(), pods / 2);
            query::COMPARISONS.take()
        });
        assert!(few > 0 && many <= 11 * few, "{few} and {many}");
    }
}

#[test]
fn replica_counts_stay_correct_across_pod_and_node_changes() {
    let in_zone = |name: &str, zone: &str| NodeInfo {
        labels: [(ZONE.to_owned(), zone.to_owned())].into(),
        ..node(name, "x")
    };
    let mut cluster = ClusterState::default();
    for (name, zone) in [("b", "y"), ("c", "z")] {
        cluster.put_node(in_zone(name, zone));
    }
    let spread = |cluster: &ClusterState| {
        // As in planning, so that the zone counts are used from then on.
        let _sections = cluster.sections();
        let uid = Uid::from_stored("web");
        let (_, mut zones) = cluster.by_zone(&uid);
        zones.sort_unstable();
        (cluster.replicas(&uid).map(Replicas::most), zones)
    };
    assert_eq!(spread(&cluster), (None, vec![0, 0, 0]));
    for (name, node) in [("p1", "b"), ("p2", "b"), ("p3", "c"), ("p4", "c"), ("p5", "c")] {
        cluster.put_pod(pod(name, "web"), node);
        spread(&cluster);
    }
    assert_eq!(spread(&cluster), (Some(3), vec![0, 2, 3]));
    cluster.remove_pod(&ObjectKey::namespaced("d", "p5"));
    cluster.remove_pod(&ObjectKey::namespaced("d", "p4"));
    assert_eq!(spread(&cluster), (Some(2), vec![0, 1, 2]));
    cluster.put_node(in_zone("a", "z"));
    cluster.put_pod(pod("p6", "web"), "a");
    assert_eq!(spread(&cluster), (Some(2), vec![0, 2, 2]));
    cluster.put_node(in_zone("b", "z"));
    assert_eq!(spread(&cluster), (Some(2), vec![0, 4]));
}
