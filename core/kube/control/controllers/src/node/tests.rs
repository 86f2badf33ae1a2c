mod lost_pods;

use super::*;
use crate::testing::{World, at, find, names_of, object, pod_on, pods, staying, with_spec};
use quorate_kinds::Toleration;
use serde_json::{Value, json};

const GRACE: Duration = Duration::from_secs(40);

#[test]
fn a_node_is_lost_once_its_renewal_has_not_changed_for_too_long() {
    let mut health = Health::default();
    let heard = |seconds| NodeHealth::Healthy(Duration::from_secs(seconds));
    assert_eq!(health.observe("n", Some("r1"), GRACE, false, at(0)), heard(40));
    assert_eq!(health.observe("n", Some("r1"), GRACE, false, at(39)), heard(1));
    assert_eq!(health.observe("n", Some("r2"), GRACE, false, at(39)), heard(40));
    assert!(!health.is_overdue("n", Some("r2"), at(78)));
    assert!(health.is_overdue("n", Some("r2"), at(79)));
    assert!(!health.is_overdue("n", Some("r3"), at(79)), "it has just renewed");
    assert_eq!(health.observe("n", Some("r2"), GRACE, false, at(79)), NodeHealth::Lost(at(79)));
    assert_eq!(health.observe("n", Some("r2"), GRACE, true, at(90)), NodeHealth::Lost(at(79)));
    assert_eq!(health.observe("n", Some("r3"), GRACE, true, at(91)), heard(40));
}

#[test]
fn a_routine_lease_renewal_needs_no_reconcile() {
    let mut health = Health::default();
    assert!(!health.renew("n", "r1", GRACE, at(0)), "it is not known yet");
    health.observe("n", Some("r1"), GRACE, false, at(0));
    assert!(health.renew("n", "r2", GRACE, at(30)) && health.renew("n", "r2", GRACE, at(35)));
    assert_eq!((health.silent(at(69)), health.silent(at(70))), ((0, 1), (1, 1)));
    assert!(!health.renew("n", "r3", GRACE / 2, at(36)), "it promises something else");
    let left = NodeHealth::Healthy(Duration::from_secs(30));
    assert_eq!(health.observe("n", Some("r2"), GRACE, false, at(40)), left);
    assert_eq!(health.observe("n", Some("r2"), GRACE, false, at(70)), NodeHealth::Lost(at(70)));
    assert!(!health.renew("n", "r4", GRACE, at(71)), "it comes back");
}

#[test]
fn silent_nodes_are_those_that_are_lost_or_late() {
    let mut health = Health::default();
    for (name, marked) in [("a", false), ("b", false), ("lost", true), ("gone", false)] {
        health.observe(name, Some("r1"), GRACE, marked, at(0));
    }
    health.forget("gone");
    assert_eq!(health.silent(at(39)), (1, 3));
    health.observe("b", Some("r2"), GRACE, false, at(39));
    assert_eq!(health.silent(at(40)), (2, 3), "a is late");
    health.observe("a", Some("r1"), GRACE, false, at(41));
    assert_eq!(health.silent(at(41)), (2, 3), "and then lost");
    for name in ["a", "lost"] {
        health.observe(name, Some("r3"), GRACE, true, at(42));
    }
    assert_eq!(health.silent(at(42)), (0, 3));
}

#[test]
fn a_new_leader_keeps_a_node_unreachable_until_it_renews() {
    let mut health = Health::default();
    assert_eq!(health.observe("n", Some("r1"), GRACE, true, at(5)), NodeHealth::Lost(at(5)));
    let heard = health.observe("n", Some("r2"), GRACE, true, at(6));
    assert_eq!(heard, NodeHealth::Healthy(GRACE));
}

#[test]
fn eviction_pauses_when_most_nodes_are_unreachable() {
    use super::health::is_disrupted;
    for counts in [(1, 1), (3, 3), (3, 5), (6, 10)] {
        assert!(is_disrupted(counts), "{counts:?}");
    }
    for counts in [(0, 3), (1, 3), (2, 3), (5, 10), (0, 0)] {
        assert!(!is_disrupted(counts), "{counts:?}");
    }
}

#[test]
fn tolerations_say_how_long_a_pod_stays() {
    let default = Duration::from_secs(300);
    let ours = taints::UNREACHABLE;
    let with = |effect: &str| json!({ "key": ours, "operator": "Exists", "effect": effect });
    let lasting =
        |time: i64| json!({ "key": ours, "operator": "Exists", "tolerationSeconds": time });
    let mut timed = with("NoExecute");
    timed["tolerationSeconds"] = json!(7);
    let table = [
        (json!([]), Some(300), "none"),
        (json!([timed]), Some(7), "a time"),
        (json!([with("NoExecute")]), None, "for ever"),
        (json!([{ "operator": "Exists" }]), None, "everything"),
        (json!([with("NoSchedule")]), Some(300), "another effect"),
        (json!([{ "key": "other", "operator": "Exists" }]), Some(300), "another key"),
        (json!([{ "key": ours, "value": "x" }]), Some(300), "another value"),
        (json!([lasting(9), { "operator": "Exists" }]), Some(9), "the shortest counts"),
        (json!([lasting(-1)]), Some(0), "not at all"),
    ];
    for (tolerations, seconds, what) in table {
        let expected = seconds.map(Duration::from_secs);
        let tolerations: Vec<Toleration> = serde_json::from_value(tolerations).unwrap();
        let found = taints::tolerated(&tolerations, &[taints::unreachable()], default);
        assert_eq!(found, expected, "{what}");
    }
}

fn node(status: &str, reason: &str) -> Object {
    object(json!({
        "apiVersion": "v1", "kind": "Node", "metadata": { "name": "n" },
        "spec": { "taints": [{ "key": "own", "effect": "NoSchedule" }] },
        "status": { "conditions": [
            { "type": "DiskPressure", "status": "False" },
            { "type": "Ready", "status": status, "reason": reason },
        ] },
    }))
}

#[test]
fn unreachable_condition_and_taint_are_set_and_cleared_alone() {
    let healthy = node("True", "AgentReady");
    assert_eq!(taints::reconciled(&healthy, "t"), None);
    assert_eq!(desired::status(&healthy, false, "t"), None);
    let unknown = desired::status(&healthy, true, "t").unwrap();
    assert_eq!(unknown["conditions"][1]["status"], "Unknown");
    assert_eq!(unknown["conditions"][0]["status"], "False");
    let mut marked = healthy.clone();
    marked.body.insert("status".into(), unknown);
    assert_eq!(desired::status(&marked, true, "later"), None);
    let mut lost = taints::reconciled(&marked, "t").unwrap();
    assert!(taints::is_unreachable(&lost));
    assert_eq!(taints::reconciled(&lost, "later"), None, "the time of the first stays");
    let back = desired::status(&marked, false, "t").unwrap();
    assert_eq!(back["conditions"][1]["status"], "True");
    lost.body.insert("status".into(), back);
    let spec = taints::reconciled(&lost, "t").unwrap().body["spec"].clone();
    assert_eq!(spec, healthy.body["spec"]);
    let own = node("Unknown", "SaidByTheAgent");
    assert_eq!(desired::status(&own, false, "t"), None, "only its own word");
}

#[test]
fn nodes_are_tainted_by_condition() {
    let conditions = [
        ("Ready", "False", "not-ready", true),
        ("Ready", "Unknown", "unreachable", true),
        ("MemoryPressure", "True", "memory-pressure", false),
        ("DiskPressure", "True", "disk-pressure", false),
        ("PIDPressure", "True", "pid-pressure", false),
        ("NetworkUnavailable", "True", "network-unavailable", false),
    ];
    let shown = |node: &Object| -> Vec<String> {
        let taints = node.pointer("/spec/taints").and_then(Value::as_array).unwrap();
        let text = |taint: &Value| {
            format!("{}:{}", taint["key"].as_str().unwrap(), taint["effect"].as_str().unwrap())
        };
        taints.iter().map(text).collect()
    };
    for (kind, status, key, evicts) in conditions {
        let mut node = node("True", "AgentReady");
        let condition = json!({ "type": kind, "status": status });
        edit::set_field(&mut node, &["status", "conditions"], json!([condition]));
        let tainted = taints::reconciled(&node, "t").unwrap();
        let key = format!("node.kubernetes.io/{key}");
        let mut expected = vec!["own:NoSchedule".to_owned(), format!("{key}:NoSchedule")];
        expected.extend(evicts.then(|| format!("{key}:NoExecute")));
        assert_eq!(shown(&tainted), expected, "{kind} {status}");
        assert_eq!(taints::reconciled(&tainted, "later"), None, "{kind} {status}");
        let mut over = tainted;
        edit::set_field(&mut over, &["status", "conditions"], json!([]));
        let over = taints::reconciled(&over, "t").unwrap();
        assert_eq!(shown(&over), ["own:NoSchedule"], "{kind} {status}");
    }
    let cordoned = with_spec(node("True", "AgentReady"), &json!({ "unschedulable": true }));
    let mut cordoned = taints::reconciled(&cordoned, "t").unwrap();
    assert_eq!(shown(&cordoned), ["own:NoSchedule", "node.kubernetes.io/unschedulable:NoSchedule"]);
    edit::set_field(&mut cordoned, &["spec", "unschedulable"], json!(false));
    assert_eq!(shown(&taints::reconciled(&cordoned, "t").unwrap()), ["own:NoSchedule"]);
}

fn options() -> NodeLifecycleOptions {
    NodeLifecycleOptions { grace: Duration::from_secs(10), evict_after: Duration::from_secs(20) }
}

/// The controller with these nodes, of which the first ones have one of these pods each.
async fn start(nodes: &[&str], pods: &[&str]) -> (World, quorate_reconcile::Running) {
    let pods = pods.iter().zip(nodes).map(|(pod, node)| pod_on(pod, node));
    World::with_nodes(nodes).await.run(Nodes::new(options()), pods).await
}

fn ready_of(snapshot: &Snapshot, name: &str) -> Option<String> {
    nodes::ready(&*find(snapshot, "/Node", name)?).map(str::to_owned)
}

/// Lets seconds pass, while the given nodes renew their leases every two seconds.
async fn pass(world: &World, seconds: u64, alive: &[&str]) {
    for _ in 0..seconds / 2 {
        for name in alive {
            world.renew(name).await;
        }
        world.pass(Duration::from_secs(2)).await;
    }
}

#[tokio::test]
async fn the_pods_of_a_silent_node_are_deleted_after_their_time_and_the_others_stay() {
    let (world, running) = start(&["n1", "n2", "n3"], &["here", "there"]).await;
    pass(&world, 8, &["n1", "n2", "n3"]).await;
    assert_eq!(ready_of(&world.settled().await, "n1").as_deref(), Some("True"));
    pass(&world, 12, &["n2", "n3"]).await;
    let snapshot = world.settled().await;
    assert_eq!(ready_of(&snapshot, "n1").as_deref(), Some("Unknown"));
    let node = snapshot.object(&nodes::kind(), &ObjectKey::cluster("n1")).unwrap();
    assert!(taints::is_unreachable(&node), "{node:?}");
    assert_eq!(ready_of(&snapshot, "n2").as_deref(), Some("True"));
    assert_eq!(staying(&pods(&snapshot)).len(), 2, "its time is not yet over");
    pass(&world, 20, &["n2", "n3"]).await;
    world.pods_when("one is evicted", |pods| staying(pods) == ["there"]).await;
    pass(&world, 4, &["n1", "n2", "n3"]).await;
    let snapshot = world.settled().await;
    assert_eq!(ready_of(&snapshot, "n1").as_deref(), Some("True"), "it is heard of again");
    let node = snapshot.object(&nodes::kind(), &ObjectKey::cluster("n1")).unwrap();
    assert!(!taints::is_unreachable(&node));
    running.stop().await;
}

#[tokio::test]
async fn nothing_is_evicted_when_all_nodes_fall_silent() {
    let (world, _running) = start(&["n1", "n2", "n3"], &["on-n1", "on-n2", "on-n3"]).await;
    pass(&world, 8, &["n1", "n2", "n3"]).await;
    pass(&world, 200, &[]).await;
    let snapshot = world.settled().await;
    assert_eq!(ready_of(&snapshot, "n2").as_deref(), Some("Unknown"));
    assert_eq!(staying(&pods(&snapshot)).len(), 3, "the brake holds");
    // Two come back: the third is then lost on its own, and its tolerated time restarts.
    pass(&world, 12, &["n1", "n2"]).await;
    assert_eq!(staying(&world.pods().await).len(), 3);
    pass(&world, 30, &["n1", "n2"]).await;
    world.pods_when("one is evicted", |pods| staying(pods) == ["on-n1", "on-n2"]).await;
}

#[tokio::test]
async fn the_pods_of_a_deleted_node_are_deleted_after_the_grace_time() {
    let (world, _running) = start(&["n1", "n2"], &["here", "there"]).await;
    pass(&world, 2, &["n1", "n2"]).await;
    world.delete("/Node", None, "n1").await;
    pass(&world, 6, &["n2"]).await;
    assert_eq!(world.pods().await.len(), 2);
    pass(&world, 8, &["n2"]).await;
    assert_eq!(names_of(&world.settled().await, "/Pod"), ["there"]);
}

#[tokio::test]
async fn a_heartbeat_leads_to_no_write_and_to_no_other_node() {
    let names = ["n1", "n2", "n3"];
    let (world, _running) = start(&names, &["on-n1", "on-n2", "on-n3"]).await;
    pass(&world, 2, &names).await;
    let mut expected = world.revision();
    for _ in 0..6 {
        world.renew("n1").await;
        expected = expected.next();
        world.pass(Duration::from_secs(1)).await;
    }
    assert_eq!(world.revision(), expected, "only the heartbeats themselves");
}
