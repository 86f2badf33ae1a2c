use super::*;
use crate::daemonset::tests::daemon_set;
use crate::objects::edit;
use crate::testing::{key, owned_by, running_status, with_uid};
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

/// The step for the nodes `a` and `b` with these pods: where a pod is created, and which pods are deleted.
fn step(wanted: ShouldRun, nodes: &[&[&Daemon]], update: Update) -> (Vec<String>, Vec<String>) {
    let mut daemon_nodes = DaemonNodes::default();
    for (name, pods) in ["a", "b"].iter().zip(nodes) {
        let node = NodePods { wanted, pods: pods.iter().copied().cloned().collect() };
        let plan = NodePlan::of(&node, update);
        daemon_nodes.put((*name).to_owned(), Some(DaemonNode { node, plan, available_at: None }));
    }
    let plan = daemon_nodes.plan(1);
    (plan.create, plan.delete.into_iter().map(|pod| pod.name).collect())
}

/// The test case; the arguments and the result of [`step`].
type Case<'a> = (&'a str, ShouldRun, &'a [&'a [&'a Daemon]], Update, &'a [&'a str], &'a [&'a str]);

#[test]
fn a_step_creates_and_deletes_the_expected_pods() {
    use ShouldRun::{No, Stays, Yes};
    use Update::{Exchange, OnDelete, Surge};
    let (old, new) = (daemon("0", false, true), daemon("1", true, true));
    let other = daemon("2", false, true);
    let deleting = Daemon { deleting: true, ..daemon("0", false, false) };
    let down = daemon("0", false, false);
    let ended = Daemon { ended: true, ..daemon("1", true, false) };
    let (twin, starting) = (daemon("0", true, true), daemon("1", true, false));
    let down2 = daemon("2", false, false);
    let table: &[Case<'_>] = &[
        ("one on an empty node", Yes, &[&[]], Exchange, &["a"], &[]),
        ("none where it may only stay", Stays, &[&[]], Exchange, &[], &[]),
        ("it stays", Stays, &[&[&new]], Exchange, &[], &[]),
        ("it goes", No, &[&[&new]], Exchange, &[], &["1"]),
        ("the last must be gone", Yes, &[&[&deleting]], Exchange, &[], &[]),
        ("of two the oldest stays", Yes, &[&[&twin, &new]], Exchange, &[], &["1"]),
        ("one at a time", Yes, &[&[&old], &[&other]], Exchange, &[], &["0"]),
        ("not while another is missing", Yes, &[&[&deleting], &[&other]], Exchange, &[], &[]),
        ("unready ones go at once", Yes, &[&[&down], &[&down2]], Exchange, &[], &["0", "2"]),
        ("with a surge the new one comes first", Yes, &[&[&old], &[&other]], Surge, &["a"], &[]),
        ("the old one goes when the new one serves", Yes, &[&[&old, &new]], Surge, &[], &["0"]),
        ("not before", Yes, &[&[&old, &starting]], Surge, &[], &[]),
        ("one that ended goes first", Yes, &[&[&ended]], Surge, &[], &[]),
        ("also beside an old one", Yes, &[&[&old, &ended]], Surge, &[], &[]),
        ("somebody else deletes", Yes, &[&[&down]], OnDelete, &[], &[]),
    ];
    for &(what, wanted, nodes, update, create, delete) in table {
        let (created, deleted) = step(wanted, nodes, update);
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
            let mut node = crate::testing::node(&name, &json!({}));
            if tainted {
                let taints = json!([{ "key": "gpu", "effect": "NoSchedule" }]);
                edit::set_field(&mut node, &["spec", "taints"], taints);
            }
            if exists {
                feeder.put(node);
            } else {
                feeder.remove(&nodes::kind(), ObjectKey::cluster(name.as_str()));
            }
            BTreeSet::from([name])
        }
        Event::Pod { name, on: node, ready, current } => {
            let (name, node) = (format!("p{name}"), format!("n{node}"));
            let before = on(&key(&name));
            let pod = with_uid(crate::testing::pod(&name, "log"), &format!("{name}-{node}"));
            let mut pod = owned_by(pod, &set.object);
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
        let set = with_uid(daemon_set(&json!({ "minReadySeconds": 3 })), "set");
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
