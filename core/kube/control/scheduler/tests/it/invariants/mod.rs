//! Random clusters with the whole loop and all kinds of demands.
//!
//! In small clusters, pods are created one by one. Each must go to a node that a naive scheduler
//! could have chosen, which evaluates every rule over all objects, or stay pending if there is
//! none. In larger clusters many things happen at once: no rule is broken at any revision, and in
//! the end no pod is pending that fits somewhere.

mod random;
mod rules;

use crate::world::{World, node_of};
use futures::FutureExt;
use quorate_kinds::{Node, Pod};
use quorate_reconcile::{Changes, index};
use quorate_resources::{Kind, Object};
use quorate_scheduler::SchedulerProfile;
use quorate_types::ObjectKey;
use random::Dice;
use rules::Rules;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::yield_now;

/// A cluster in which nothing has happened for this many rounds is idle.
const IDLE_ROUNDS: usize = 5;
/// By this round it must be idle.
const MAX_ROUNDS: usize = 500;

/// Where pods were bound, by their uids.
#[derive(Default)]
struct Bindings(BTreeMap<String, String>);

impl Bindings {
    /// Checks all changes that the cache has delivered so far.
    fn follow(&mut self, changes: &mut Changes) {
        while let Some(update) = changes.next().now_or_never().flatten() {
            let mut touched = BTreeSet::new();
            let pods = update.changes.iter().filter(|change| change.kind == Pod::group_kind());
            for pod in pods.filter_map(|change| change.new.as_ref()) {
                let node = pod.pointer("/spec/nodeName").and_then(Value::as_str);
                let (Some(node), Some(uid)) = (node, &pod.metadata.uid) else { continue };
                let before = self.0.insert(uid.to_string(), node.to_owned());
                assert!(before.is_none_or(|before| before == node), "a pod was bound twice");
                touched.insert(node);
            }
            let rules = Rules::new(&update.snapshot);
            for name in touched {
                let node = update.snapshot.object(&Node::group_kind(), &ObjectKey::cluster(name));
                let pods = update.snapshot.objects_by(index::NODE, name);
                assert_eq!(rules.broken(&node.unwrap(), &pods), None, "{name}: {pods:?}");
            }
        }
    }
}

/// Ends the pods that are being deleted, as their nodes would. Returns whether there were any.
async fn end_all(world: &World) -> bool {
    let snapshot = world.cache.snapshot();
    let going = snapshot.objects(&Pod::group_kind()).filter(|pod| pod.metadata.is_deleting());
    let going: Vec<Arc<Object>> = going.collect();
    for pod in &going {
        world.end(&pod.metadata.name).await;
    }
    !going.is_empty()
}

/// Waits until the cluster is idle. Then no pod is pending that fits somewhere, even if only by
/// preemption.
async fn rest(world: &World, changes: &mut Changes, places: &mut Bindings) {
    let mut quiet = 0;
    for _ in 0..MAX_ROUNDS {
        let bound = places.0.len();
        world.idle().await;
        places.follow(changes);
        let is_quiet = !end_all(world).await && places.0.len() == bound;
        quiet = if is_quiet { quiet + 1 } else { 0 };
        if quiet == IDLE_ROUNDS {
            let snapshot = world.cache.snapshot();
            let rules = Rules::new(&snapshot);
            for pod in snapshot.objects(&Pod::group_kind()).filter(|pod| rules::node(pod).is_none())
            {
                let fitting = rules.fitting(&pod);
                assert!(fitting.is_empty(), "{fitting:?} could take {:?}", pod.body);
            }
            return;
        }
        world.clock.advance(Duration::from_secs(10));
    }
    panic!("it never comes to rest");
}

/// Pods of one priority are created one by one.
async fn check_each(seed: u64) {
    let dice = Dice::new(seed);
    let world = random::world(7, &dice).await;
    let (mut changes, mut places) = (world.cache.changes(), Bindings::default());
    let _scheduler = world.schedule(SchedulerProfile::default());
    for number in 0..70 {
        let pod = random::pod(&world, number, 1, &dice).await;
        let name = pod["metadata"]["name"].as_str().unwrap().to_owned();
        world.idle().await;
        let before = world.cache.snapshot();
        let pod = world.create(pod).await;
        world.idle().await;
        let fitting = Rules::new(&before).fitting(&pod);
        match node_of(&world.cache.snapshot(), &name) {
            Some(node) => assert!(fitting.contains(&node), "{node}, not {fitting:?}: {pod:?}"),
            None => assert!(fitting.is_empty(), "{fitting:?} could take {pod:?}"),
        }
        if dice.below(3) == 0 {
            world.end(&random::name(dice.below(number + 1))).await;
        }
        rest(&world, &mut changes, &mut places).await;
    }
    assert!(places.0.len() > 20, "only {} pods were bound", places.0.len());
}

/// Pods are created and deleted while others are being placed, and preempt each other.
async fn check_all(seed: u64, nodes: u64, pods: u64) {
    let dice = Dice::new(seed);
    let world = random::world(nodes, &dice).await;
    let (mut changes, mut places) = (world.cache.changes(), Bindings::default());
    let _scheduler = world.schedule(SchedulerProfile::default());
    for number in 0..pods {
        let pod = random::pod(&world, number, 3, &dice).await;
        world.create(pod).await;
        for _ in 0..dice.below(20) {
            yield_now().await;
        }
        if dice.below(4) == 0 {
            world.clock.advance(Duration::from_millis(dice.below(500)));
            world.end(&random::name(dice.below(number + 1))).await;
            end_all(&world).await;
        }
        places.follow(&mut changes);
    }
    rest(&world, &mut changes, &mut places).await;
    assert!(places.0.len() as u64 > nodes, "only {} pods were bound", places.0.len());
}

#[tokio::test]
async fn each_binding_agrees_with_a_naive_scheduler() {
    for seed in 1..=4 {
        check_each(seed).await;
    }
}

#[tokio::test]
async fn no_revision_breaks_a_rule_and_no_schedulable_pod_stays_pending() {
    for seed in 1..=3 {
        check_all(seed, 12, 150).await;
    }
}

#[tokio::test]
async fn the_invariants_hold_for_a_hundred_nodes() {
    check_all(4, 100, 450).await;
}
