//! What plugins see of nodes, and that their faults concern one pod.

use crate::manifest::{node, pod, with};
use crate::world::{World, node_of, reason};
use quorate_kinds::Node;
use quorate_macros::async_impl;
use quorate_resources::{Admission, Claims, Error, Object, Objects, Operation};
use quorate_scheduler::{
    ClusterState, NodeView, Plugin, PodView, Refusal, SchedulerOptions, SchedulerProfile,
};
use quorate_seams::SystemClock;
use quorate_types::ObjectKey;
use serde_json::json;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Barrier};
use std::time::Duration;

#[derive(Debug)]
struct Licensed;

impl Plugin for Licensed {
    type State = usize;

    fn name(&self) -> &'static str {
        "Licensed"
    }

    fn pre_filter(
        &self,
        licences: &mut usize,
        _: PodView<'_>,
        cluster: &ClusterState,
    ) -> Result<(), Refusal> {
        *licences = cluster.node_views().filter_map(|node| node.annotation("licence")).count();
        Ok(())
    }

    fn filter(&self, licences: &usize, _: PodView<'_>, node: NodeView<'_>) -> Result<(), Refusal> {
        let is_free = node.annotation("licence").is_some() && node.pod_views().next().is_none();
        if is_free { Ok(()) } else { Err(Refusal(format!("of {licences} licences"))) }
    }
}

#[tokio::test]
async fn a_new_annotation_of_a_node_wakes_pending_pods() {
    let (world, _scheduler) =
        World::single_node(SchedulerProfile::default().plugin(Licensed)).await;
    world.create(pod("first", json!({}))).await;
    assert!(world.waits("first").await.contains("of 0 licences"));
    let license =
        |node: &mut Object| drop(node.metadata.annotations.insert("licence".into(), "1".into()));
    world.edit::<Node>(&ObjectKey::cluster("a"), license).await;
    world.bound("first").await;
    world.create(pod("second", json!({}))).await;
    assert!(world.waits("second").await.contains("of 1 licences"));
}

/// Fails at the pod `bad`. As a filter it does so once: by blocking if it has a barrier, or else by a panic.
#[derive(Clone, Debug, Default)]
struct Faulty {
    calls: Arc<AtomicU32>,
    barrier: Option<Arc<Barrier>>,
}

impl Plugin for Faulty {
    type State = ();

    fn name(&self) -> &'static str {
        "Faulty"
    }

    fn filter(&self, (): &(), pod: PodView<'_>, _: NodeView<'_>) -> Result<(), Refusal> {
        if pod.key.name == "bad" && self.calls.fetch_add(1, Ordering::Relaxed) == 0 {
            self.barrier.as_ref().expect("the plugin has a bug").wait();
        }
        Ok(())
    }
}

#[async_impl]
impl Admission for Faulty {
    fn name(&self) -> &'static str {
        "Faulty"
    }

    async fn admit(
        &self,
        _: &Objects,
        _: Operation,
        new: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        if new.metadata.name == "bad" && new.pointer("/spec/nodeName").is_some() {
            return Err(Error::denied(
                new,
                format!("attempt {}", self.calls.fetch_add(1, Ordering::Relaxed)),
            ));
        }
        Ok(Claims::default())
    }
}

#[tokio::test]
async fn a_pod_is_tried_again_after_a_panic_although_nothing_changes() {
    let (world, _scheduler) =
        World::single_node(SchedulerProfile::default().plugin(Faulty::default())).await;
    world.create(pod("bad", json!({}))).await;
    assert!(world.waits("bad").await.contains("plugin Faulty panicked"));
    world.bound("bad").await;
}

#[tokio::test]
async fn a_refused_binding_backs_off_without_its_replicas() {
    let (world, faulty) = (World::new(&[node("a", json!({}))]).await, Faulty::default());
    let objects = world.objects.clone().with_admission(Arc::new(faulty.clone()));
    let _scheduler =
        world.schedule_through(&objects, SchedulerOptions::default(), SchedulerProfile::default());
    let replica = |name: &str| with(pod("web", json!({})), json!({ "metadata": { "name": name } }));
    world.create(replica("bad")).await;
    world.until(|all| reason(all, "bad").filter(|why| why.contains("attempt 4"))).await;
    world.clock.advance(Duration::from_secs(1));
    world.create(replica("good")).await;
    world.idle().await;
    assert!(node_of(&world.cache.snapshot(), "good").is_some());
    assert_eq!(faulty.calls.load(Ordering::Relaxed), 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_plugin_that_blocks_holds_up_only_its_pod() {
    let (barrier, real) = (Arc::new(Barrier::new(2)), SystemClock::shared());
    let faulty = Faulty { barrier: Some(barrier.clone()), ..Faulty::default() };
    let (world, _scheduler) =
        World::single_node(SchedulerProfile::default().plugin(faulty.clone())).await;
    let until = async |holds: &dyn Fn() -> bool| {
        for _ in 0..6000 {
            if holds() {
                return;
            }
            world.clock.advance(Duration::from_secs(5));
            real.sleep(Duration::from_millis(10)).await;
        }
        panic!("it never happened");
    };
    let is_bound = |name| node_of(&world.cache.snapshot(), name).is_some();
    world.create(pod("bad", json!({}))).await;
    until(&|| faulty.calls.load(Ordering::Relaxed) == 1).await;
    world.create(pod("good", json!({}))).await;
    until(&|| is_bound("good")).await;
    assert!(!is_bound("bad"));
    barrier.wait();
    until(&|| is_bound("bad")).await;
}

/// Refuses every node in the words of a panic, and counts its calls.
#[derive(Clone, Debug, Default)]
struct Quoting(Arc<AtomicU32>);

impl Plugin for Quoting {
    type State = ();

    fn name(&self) -> &'static str {
        "Quoting"
    }

    fn filter(&self, (): &(), _: PodView<'_>, _: NodeView<'_>) -> Result<(), Refusal> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Err(Refusal("plugin Quoting panicked".to_owned()))
    }
}

#[tokio::test]
async fn a_refusal_in_the_words_of_a_panic_is_not_retried_like_one() {
    let plugin = Quoting::default();
    let (world, _scheduler) =
        World::single_node(SchedulerProfile::default().plugin(plugin.clone())).await;
    world.create(pod("bad", json!({}))).await;
    world.waits("bad").await;
    world.idle().await;
    let asked = plugin.0.load(Ordering::Relaxed);
    world.clock.advance(Duration::from_secs(11));
    world.idle().await;
    assert_eq!(plugin.0.load(Ordering::Relaxed), asked);
}
