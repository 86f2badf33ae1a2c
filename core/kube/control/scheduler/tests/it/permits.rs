//! Pods that wait for permission: what they reserve, and when they release it.

use crate::manifest::{requesting, with};
use crate::world::{World, key, node_of};
use quorate_kinds::Pod;
use quorate_resources::{Change, Kind};
use quorate_scheduler::{Permit, Plugin, PodView, Refusal, SchedulerProfile};
use quorate_seams::{Clock, Task};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Pods with the label `wait` are never permitted. Counts what is reserved and the attempts.
#[derive(Clone, Debug, Default)]
struct NeverPermit {
    reserved: Arc<AtomicUsize>,
    attempts: Arc<AtomicUsize>,
}

impl Plugin for NeverPermit {
    type State = ();

    fn name(&self) -> &'static str {
        "NeverPermit"
    }

    fn reserve(&self, (): &mut (), _: PodView<'_>, _: &str) -> Result<(), Refusal> {
        self.reserved.fetch_add(1, Ordering::Relaxed);
        self.attempts.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn unreserve(&self, (): &mut (), _: PodView<'_>, _: &str) {
        self.reserved.fetch_sub(1, Ordering::Relaxed);
    }

    fn permit(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Permit {
        match pod.label("wait") {
            Some(_) => Permit::Wait(Duration::from_secs(1)),
            None => Permit::Allow,
        }
    }
}

/// A pod that takes the whole node.
fn large(name: &str, labels: Value) -> Value {
    with(requesting(name, "4"), json!({ "metadata": { "labels": labels } }))
}

/// A node whose only pod, `slow`, is never permitted.
async fn with_waiting_pod() -> (World, Task<()>, NeverPermit) {
    let plugin = NeverPermit::default();
    let profile = SchedulerProfile::default().plugin(plugin.clone());
    let (world, scheduler) = World::single_node(profile).await;
    world.create(large("slow", json!({ "wait": "yes" }))).await;
    (world, scheduler, plugin)
}

#[tokio::test]
async fn a_pod_that_is_not_permitted_in_time_lets_others_go_first() {
    let (world, _scheduler, plugin) = with_waiting_pod().await;
    world.idle().await;
    assert_eq!(plugin.reserved.load(Ordering::Relaxed), 1);
    world.create(large("quick", json!({}))).await;
    world.idle().await;
    assert_eq!(node_of(&world.cache.snapshot(), "quick"), None, "the node is reserved");
    world.bound("quick").await;
    assert_eq!(plugin.reserved.load(Ordering::Relaxed), 1, "only what is bound");
}

#[tokio::test]
async fn backoff_grows_between_permit_timeouts() {
    let (world, _scheduler, plugin) = with_waiting_pod().await;
    let mut times = Vec::new();
    for attempt in 1..=6 {
        world.until(|_| (plugin.attempts.load(Ordering::Relaxed) >= attempt).then_some(())).await;
        times.push(world.clock.now());
    }
    let pauses: Vec<Duration> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert!(pauses.is_sorted() && pauses[4] - pauses[0] >= Duration::from_secs(1), "{pauses:?}");
}

#[tokio::test]
async fn a_pod_that_waits_for_permission_is_not_deleted_for_a_more_important_one() {
    let (world, _scheduler, plugin) = with_waiting_pod().await;
    world.idle().await;
    assert_eq!(plugin.reserved.load(Ordering::Relaxed), 1);
    let urgent = with(large("urgent", json!({})), json!({ "spec": { "priority": 10 } }));
    world.create(urgent).await;
    assert_eq!(world.bound("urgent").await, "a");
    assert!(world.cache.snapshot().object(&Pod::group_kind(), &key("slow")).is_some());
}

/// Refuses its first three calls of `reserve`, and of `pre_bind`.
#[derive(Debug, Default)]
struct Busy([AtomicUsize; 2]);

impl Busy {
    fn ask(&self, method: usize) -> Result<(), Refusal> {
        let is_free = self.0[method].fetch_add(1, Ordering::Relaxed) >= 3;
        is_free.then_some(()).ok_or(Refusal("busy".to_owned()))
    }
}

impl Plugin for Busy {
    type State = ();

    fn name(&self) -> &'static str {
        "Busy"
    }

    fn reserve(&self, (): &mut (), _: PodView<'_>, _: &str) -> Result<(), Refusal> {
        self.ask(0)
    }

    fn pre_bind(&self, (): &mut (), _: PodView<'_>, _: &str) -> Result<Vec<Change>, Refusal> {
        self.ask(1).map(|()| Vec::new())
    }
}

#[tokio::test]
async fn a_refused_reservation_or_binding_is_retried_without_an_event() {
    let (world, _scheduler) =
        World::single_node(SchedulerProfile::default().plugin(Busy::default())).await;
    let began = world.clock.now();
    world.create(large("web", json!({}))).await;
    world.bound("web").await;
    assert!(world.clock.now() - began < Duration::from_secs(120));
}

/// Pods wait for an annotation.
#[derive(Debug)]
struct Approval;

impl Plugin for Approval {
    type State = ();

    fn name(&self) -> &'static str {
        "Approval"
    }

    fn permit(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Permit {
        match pod.annotation("approved") {
            Some(_) => Permit::Allow,
            None => Permit::Wait(Duration::from_secs(3600)),
        }
    }
}

#[tokio::test]
async fn a_pod_is_bound_once_it_has_the_annotation_that_its_plugin_waits_for() {
    let (world, _scheduler) =
        World::single_node(SchedulerProfile::default().plugin(Approval)).await;
    world.create(large("web", json!({}))).await;
    world.idle().await;
    assert_eq!(node_of(&world.cache.snapshot(), "web"), None);
    world
        .edit::<Pod>(&key("web"), |pod| {
            pod.metadata.annotations.insert("approved".to_owned(), "yes".to_owned());
        })
        .await;
    assert_eq!(world.bound("web").await, "a");
}
