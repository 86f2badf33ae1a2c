use super::*;
use crate::daemonset::tests::daemon_set;
use crate::objects::edit;
use crate::testing::{key, object, running_status};
use proptest::prelude::*;
use quorate_reconcile::{Cache, Feeder};
use serde_json::json;

fn daemon(name: &str, current: bool, available: bool) -> Daemon {
    Daemon {
        key: key(name),
        uid: None,
        created: None,
        hash: String::new(),
        current,
        ended: false,
        deleting: false,
        ready: None,
        available,
    }
}

fn step(nodes: &[(&str, ShouldRun, Vec<Daemon>)], update: Update) -> (Vec<String>, Vec<String>) {
    let mut daemon_nodes = DaemonNodes::default();
    for (name, wanted, pods) in nodes {
        let node = NodePods { wanted: *wanted, pods: pods.clone() };
        let plan = NodePlan::of(&node, update);
        daemon_nodes.put((*name).to_owned(), Some(DaemonNode { node, plan, available_at: None }));
    }
    let plan = daemon_nodes.plan(1);
    (plan.create, plan.delete.into_iter().map(|pod| pod.name).collect())
}

/// The test case; nodes and update strategy; where a pod is created, and which pods are deleted.
type Case = (
    &'static str,
    Vec<(&'static str, ShouldRun, Vec<Daemon>)>,
    Update,
    &'static [&'static str],
    &'static [&'static str],
);

#[test]
fn a_step_creates_and_deletes_the_expected_pods() {
    use ShouldRun::{No, Stays, Yes};
    use Update::{Exchange, OnDelete, Surge};
    let (old, new) = (daemon("0", false, true), daemon("1", true, true));
    let other = daemon("2", false, true);
    let deleting = Daemon { deleting: true, ..daemon("0", false, false) };
    let down = daemon("0", false, false);
    let ended = Daemon { ended: true, ..daemon("1", true, false) };
    let two = || vec![("a", Yes, vec![old.clone()]), ("b", Yes, vec![other.clone()])];
    let table: Vec<Case> = vec![
        ("one on an empty node", vec![("a", Yes, vec![])], Exchange, &["a"], &[]),
        ("none where it may only stay", vec![("a", Stays, vec![])], Exchange, &[], &[]),
        ("it stays", vec![("a", Stays, vec![new.clone()])], Exchange, &[], &[]),
        ("it goes", vec![("a", No, vec![new.clone()])], Exchange, &[], &["1"]),
        ("the last must be gone", vec![("a", Yes, vec![deleting.clone()])], Exchange, &[], &[]),
        (
            "of two the oldest stays",
            vec![("a", Yes, vec![daemon("0", true, true), new.clone()])],
            Exchange,
            &[],
            &["1"],
        ),
        ("one at a time", two(), Exchange, &[], &["0"]),
        (
            "not while another is missing",
            vec![("a", Yes, vec![deleting]), ("b", Yes, vec![other.clone()])],
            Exchange,
            &[],
            &[],
        ),
        (
            "one that does not serve goes at once",
            vec![("a", Yes, vec![down.clone()]), ("b", Yes, vec![daemon("2", false, false)])],
            Exchange,
            &[],
            &["0", "2"],
        ),
        ("with a surge the new one comes first", two(), Surge, &["a"], &[]),
        (
            "the old one goes when the new one serves",
            vec![("a", Yes, vec![old.clone(), new])],
            Surge,
            &[],
            &["0"],
        ),
        (
            "not before",
            vec![("a", Yes, vec![old.clone(), daemon("1", true, false)])],
            Surge,
            &[],
            &[],
        ),
        ("one that ended goes first", vec![("a", Yes, vec![ended.clone()])], Surge, &[], &[]),
        ("also beside an old one", vec![("a", Yes, vec![old, ended])], Surge, &[], &[]),
        ("somebody else deletes", vec![("a", Yes, vec![down])], OnDelete, &[], &[]),
    ];
    for (what, nodes, update, create, delete) in table {
        let (created, deleted) = step(&nodes, update);
        assert_eq!(created, create, "{what}");
        assert_eq!(deleted, delete, "{what}");
    }
}

/// A random change of the cluster: of a node, or of a pod of the set.
#[derive(Clone, Copy, Debug)]
enum Event {
    Node { name: u8, exists: bool, tainted: bool },
    Pod { name: u8, on: u8, ready: bool, current: bool },
    Gone { name: u8 },
    Time,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        (0u8..4, any::<bool>(), any::<bool>()).prop_map(|(name, exists, tainted)| Event::Node {
            name,
            exists,
            tainted
        }),
        (0u8..6, 0u8..4, any::<bool>(), any::<bool>())
            .prop_map(|(name, on, ready, current)| Event::Pod { name, on, ready, current }),
        (0u8..6).prop_map(|name| Event::Gone { name }),
        Just(Event::Time),
    ]
}

/// Makes a change, and returns the affected nodes.
fn happen(
    feeder: &Feeder,
    snapshot: &Snapshot,
    set: &Typed<DaemonSet>,
    event: Event,
) -> BTreeSet<String> {
    let on = |pod: &ObjectKey| {
        let pod = snapshot.get::<Pod>(pod);
        pod.and_then(|pod| pods::node(&pod.object).map(str::to_owned))
    };
    match event {
        Event::Node { name, exists, tainted } => {
            let name = format!("n{name}");
            let mut node =
                json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": name } });
            if tainted {
                node["spec"] = json!({ "taints": [{ "key": "gpu", "effect": "NoSchedule" }] });
            }
            if exists {
                feeder.put(object(node));
            } else {
                feeder.remove(&nodes::kind(), ObjectKey::cluster(name.as_str()));
            }
            BTreeSet::from([name])
        }
        Event::Pod { name, on: node, ready, current } => {
            let (name, node) = (format!("p{name}"), format!("n{node}"));
            let before = on(&key(&name));
            let mut pod = crate::testing::pod(&name, "log");
            pod.metadata.uid = Some(Uid::from_stored(format!("{name}-{node}")));
            pod.metadata.owner_references.push(set.object.owner_reference());
            let hash = if current { "new" } else { "old" };
            pod.metadata.labels.insert(revision::HASH.to_owned(), hash.to_owned());
            edit::set_field(&mut pod, &["spec", "nodeName"], json!(node));
            if ready {
                pod.body.insert("status".to_owned(), running_status(&name));
            }
            feeder.put(pod);
            before.into_iter().chain([node]).collect()
        }
        Event::Gone { name } => {
            let pod = key(&format!("p{name}"));
            let before = on(&pod);
            feeder.remove(&quorate_types::GroupKind::new("", "Pod"), pod);
            before.into_iter().collect()
        }
        Event::Time => BTreeSet::new(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Compares incremental updates with a full evaluation.
    #[test]
    fn incremental_evaluation_equals_full_evaluation(
        events in prop::collection::vec(event(), 1..40),
        surges: bool,
    ) {
        let (cache, feeder) = Cache::builder().synced(std::sync::Arc::default(), []);
        let mut set = daemon_set(&json!({ "minReadySeconds": 3 }));
        set.metadata.uid = Some(Uid::from_stored("set"));
        let set = Typed::<DaemonSet>::decode(set).unwrap();
        let selector = crate::objects::select::from_spec(&set.spec.selector).unwrap();
        let update = if surges { Update::Surge } else { Update::Exchange };
        let mut daemon_nodes = DaemonNodes::default();
        for (second, event) in (0u64..).zip(events) {
            let names = happen(&feeder, &cache.snapshot(), &set, event);
            let (snapshot, now) = (cache.snapshot(), Monotonic(Duration::from_secs(second)));
            let view = View { snapshot: &snapshot, set: &set, selector: &selector, hash: "new", update, now };
            if second == 0 {
                daemon_nodes = DaemonNodes::build(view, &daemon_nodes).0;
            }
            prop_assert!(daemon_nodes.is_for(view));
            prop_assert_eq!(daemon_nodes.refresh(view, names), vec![]);
            let (all, _) = DaemonNodes::build(view, &daemon_nodes);
            prop_assert_eq!(&daemon_nodes, &all, "after {:?}", event);
        }
    }
}
