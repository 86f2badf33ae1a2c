//! Writes that fail or take long: nothing is lost, and the loop does not spin.

use crate::manifest::{claiming, class, node, on, pod, requesting, volume_claim, volume_on, with};
use crate::world::{World, key, node_of, reason};
use quorate_kinds::{PersistentVolume, PersistentVolumeClaim, Pod};
use quorate_macros::async_impl;
use quorate_reconcile::Snapshot;
use quorate_resources::{Admission, Claims, Error, Kind, Object, Objects, Operation};
use quorate_scheduler::{Permit, Plugin, PodView, Refusal, SchedulerOptions, SchedulerProfile};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;

#[tokio::test]
async fn the_loop_sleeps_while_nothing_can_be_written() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    // Its back-off ends long before the writes fail, so it is due all the time.
    world.create(requesting("huge", "99")).await;
    world.waits("huge").await;
    world.clock.advance(Duration::from_secs(1));
    world.idle().await;
    world.lead(false);
    world.create(requesting("small", "1")).await;
    assert_ne!(world.idle().await, 0, "it has tried");
    assert_eq!(world.idle().await, 0, "and sleeps now");
    assert_eq!(node_of(&world.cache.snapshot(), "small"), None);
    world.lead(true);
    world.bound("small").await;
}

#[tokio::test]
async fn pod_scheduled_keeps_its_transition_time_when_the_message_changes() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    world.create(requesting("huge", "99")).await;
    let since = |snapshot: &Snapshot| {
        let pod = snapshot.object(&Pod::group_kind(), &key("huge"))?;
        let condition = pod.pointer("/status/conditions/0")?;
        condition["lastTransitionTime"].as_str().map(str::to_owned)
    };
    let first = world.until(since).await;
    world.clock.advance(Duration::from_secs(60));
    world.create(node("b", json!({}))).await;
    world.until(|all| reason(all, "huge").filter(|why| why.contains("0/2"))).await;
    assert_eq!(since(&world.cache.snapshot()), Some(first));
}

/// Blocks the bindings until it is opened.
#[derive(Debug)]
struct Gate {
    open: Semaphore,
    held: AtomicUsize,
}

#[async_impl]
impl Admission for Gate {
    fn name(&self) -> &'static str {
        "gate"
    }

    async fn admit(
        &self,
        _: &Objects,
        _: Operation,
        _: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        self.held.fetch_add(1, Ordering::Relaxed);
        drop(self.open.acquire().await);
        Ok(Claims::default())
    }
}

#[tokio::test]
async fn the_loop_sleeps_while_all_transactions_are_under_way() {
    let world = World::new(&[node("a", json!({}))]).await;
    let gate = Arc::new(Gate { open: Semaphore::new(0), held: AtomicUsize::new(0) });
    let objects = world.objects.clone().with_admission(gate.clone());
    let options = SchedulerOptions { batch: 1, ..SchedulerOptions::default() };
    let _scheduler = world.schedule_through(&objects, options, SchedulerProfile::default());
    for name in ["p1", "p2", "p3", "p4", "p5", "p6"] {
        world.create(requesting(name, "100m")).await;
    }
    world.until(|_| (gate.held.load(Ordering::Relaxed) >= 4).then_some(())).await;
    world.idle().await;
    assert_eq!(world.idle().await, 0);
    // Those that hang do not keep the others from being tried.
    world.until(|_| (gate.held.load(Ordering::Relaxed) >= 6).then_some(())).await;
    assert!(quorate_seams::Clock::now(&*world.clock).0 < Duration::from_secs(10));
    gate.open.add_permits(1);
    for name in ["p1", "p2", "p3", "p4", "p5", "p6"] {
        world.bound(name).await;
    }
}

#[tokio::test]
async fn evictions_that_were_not_written_are_asked_for_again() {
    let world = World::new(&[node("a", json!({}))]).await;
    world.create(on("a", requesting("old", "4"))).await;
    let _scheduler = world.schedule(SchedulerProfile::default());
    world.idle().await;
    world.lead(false);
    world.create(with(requesting("new", "4"), json!({ "spec": { "priority": 9 } }))).await;
    world.idle().await;
    let old = || world.cache.snapshot().object(&Pod::group_kind(), &key("old")).unwrap();
    assert!(!old().metadata.is_deleting());
    world.lead(true);
    world.until(|_| old().metadata.is_deleting().then_some(())).await;
    world.end("old").await;
    world.bound("new").await;
}

/// Refuses the first node that a pod gets, at one of the extension points.
#[derive(Debug)]
struct RejectOnce {
    point: &'static str,
    asked: AtomicUsize,
}

impl RejectOnce {
    fn refuses(&self, point: &str) -> Option<Refusal> {
        let first = point == self.point && self.asked.fetch_add(1, Ordering::Relaxed) == 0;
        first.then(|| Refusal("not the first time".to_owned()))
    }
}

impl Plugin for RejectOnce {
    type State = ();

    fn name(&self) -> &'static str {
        "RejectOnce"
    }

    fn reserve(&self, (): &mut (), _: PodView<'_>, _: &str) -> Result<(), Refusal> {
        self.refuses("reserve").map_or(Ok(()), Err)
    }

    fn permit(&self, (): &mut (), _: PodView<'_>, _: &str) -> Permit {
        self.refuses("permit").map_or(Permit::Allow, Permit::Deny)
    }
}

#[tokio::test]
async fn unreserving_a_pod_releases_its_volumes() {
    for point in ["reserve", "permit"] {
        let world = World::new(&[node("a", json!({}))]).await;
        let class = class("disks", "kubernetes.io/no-provisioner", "WaitForFirstConsumer");
        world.create(class).await;
        let mut everywhere = volume_on("a", "v", "1Gi");
        everywhere["spec"].as_object_mut().unwrap().remove("nodeAffinity");
        world.create(everywhere).await;
        world.create(volume_claim("data", "disks")).await;
        let plugin = RejectOnce { point, asked: AtomicUsize::new(0) };
        let _scheduler = world.schedule(SchedulerProfile::default().plugin(plugin));
        world.create(pod("new", claiming("data"))).await;
        assert_eq!(world.waits("new").await, "Unschedulable: not the first time", "{point}");
        world.touch("a").await;
        world.bound("new").await;
        let snapshot = world.cache.snapshot();
        let claim = snapshot.object(&PersistentVolumeClaim::group_kind(), &key("data")).unwrap();
        assert_eq!(claim.body["spec"]["volumeName"], "v", "{point}");
        let volume = ObjectKey::cluster("v");
        let volume = snapshot.object(&PersistentVolume::group_kind(), &volume).unwrap();
        assert_eq!(volume.body["spec"]["claimRef"]["name"], "data", "{point}");
    }
}

#[tokio::test]
async fn events_are_rate_limited_and_do_not_delay_bindings() {
    let world = World::new(&[node("a", json!({})), node("b", json!({}))]).await;
    world.create_many(200, |name| pod(name, json!({}))).await;
    let _scheduler = world.schedule(SchedulerProfile::default());
    for _ in 0..10 {
        world.idle().await;
    }
    let told = |all: &Snapshot| all.objects(&GroupKind::new("", "Event")).count();
    let snapshot = world.cache.snapshot();
    let is_bound = |number: &usize| node_of(&snapshot, &format!("many-{number}")).is_some();
    assert_eq!((0..200).filter(is_bound).count(), 200, "though no time has passed");
    assert!(told(&snapshot) < 200);
    world.until(|all| (told(all) == 200).then_some(())).await;
}
