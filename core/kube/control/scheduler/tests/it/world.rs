//! A store in memory with a scheduler, and a clock that stands still until a test waits for something.

use crate::manifest::node;
use futures::future::BoxFuture;
use quorate_kinds::{Namespace, Node, Pod};
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::{Change, DeleteOptions, Error, Kind, Object, Objects};
use quorate_scheduler::{Scheduler, SchedulerMetrics, SchedulerOptions, SchedulerProfile};
use quorate_seams::{
    Clock, ManualClock, Monotonic, OsDisk, Seams, SeededRandom, Task, WallTime, spawn,
};
use quorate_store::MemoryStore;
use quorate_types::{ObjectKey, Term};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::yield_now;

/// The term in which the scheduler is leader.
const TERM: Term = Term(1);
/// While a test waits, time passes in steps of this length.
const STEP: Duration = Duration::from_millis(20);
/// The most steps that a test waits: enough for everything that must happen, and less than the time
/// after which pods are tried again without an event.
const MAX_STEPS: usize = 10_000;
/// How often all tasks may run before time passes.
const YIELDS_PER_STEP: usize = 30;

/// A clock that counts how often it is read.
#[derive(Debug)]
struct CountedClock {
    clock: Arc<ManualClock>,
    asked: AtomicUsize,
}

impl Clock for CountedClock {
    fn now(&self) -> Monotonic {
        self.asked.fetch_add(1, Ordering::Relaxed);
        self.clock.now()
    }

    fn wall(&self) -> WallTime {
        self.clock.wall()
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        self.clock.sleep_until(deadline)
    }
}

/// Store, objects and clock of one test.
#[derive(Debug)]
pub(crate) struct World {
    store: Arc<MemoryStore>,
    pub(crate) clock: Arc<ManualClock>,
    counted: Arc<CountedClock>,
    pub(crate) objects: Objects,
    pub(crate) cache: Arc<Cache>,
    pub(crate) metrics: SchedulerMetrics,
}

pub(crate) fn key(pod: &str) -> ObjectKey {
    ObjectKey::namespaced("default", pod)
}

/// The node of a pod.
pub(crate) fn node_of(snapshot: &Snapshot, pod: &str) -> Option<String> {
    let pod = snapshot.object(&Pod::group_kind(), &key(pod))?;
    pod.pointer("/spec/nodeName").and_then(Value::as_str).map(str::to_owned)
}

pub(crate) fn is_terminating(snapshot: &Snapshot, pod: &str) -> bool {
    snapshot.object(&Pod::group_kind(), &key(pod)).is_some_and(|pod| pod.metadata.is_deleting())
}

/// Why a pod waits: reason and message of its condition `PodScheduled`.
pub(crate) fn reason(snapshot: &Snapshot, pod: &str) -> Option<String> {
    let pod = snapshot.object(&Pod::group_kind(), &key(pod))?;
    let conditions = pod.pointer("/status/conditions")?.as_array()?.clone();
    let waits = conditions.into_iter().find(|condition| condition["type"] == "PodScheduled")?;
    Some(format!("{}: {}", waits["reason"].as_str()?, waits["message"].as_str()?))
}

impl World {
    /// A store with the namespace `default` and these nodes.
    pub(crate) async fn new(nodes: &[Value]) -> Self {
        let clock = ManualClock::new();
        let counted = Arc::new(CountedClock { clock: clock.clone(), asked: AtomicUsize::new(0) });
        let store = MemoryStore::new(clock.clone());
        let seams = Seams {
            clock: counted.clone(),
            random: Arc::new(SeededRandom::new(7)),
            disk: Arc::new(OsDisk),
        };
        let objects = Objects::new(store.clone(), Arc::new(quorate_kinds::registry()), seams);
        let cache = Cache::start(objects.clone()).await.unwrap();
        let metrics = SchedulerMetrics::default();
        let world = Self { store, clock, counted, objects, cache, metrics };
        world
            .objects
            .create(Object::new::<Namespace>(ObjectKey::cluster("default")))
            .await
            .unwrap();
        for node in nodes {
            let mut created = world.create(node.clone()).await;
            created.body.insert("status".to_owned(), node["status"].clone());
            world.objects.update_status(created).await.unwrap();
        }
        world
    }

    /// A store with the node `a`, and a scheduler with this profile.
    pub(crate) async fn single_node(profile: SchedulerProfile) -> (Self, Task<()>) {
        let world = Self::new(&[node("a", json!({}))]).await;
        let scheduler = world.schedule(profile);
        (world, scheduler)
    }

    pub(crate) async fn create(&self, object: Value) -> Object {
        self.objects.create(Object::from_value(object).unwrap()).await.unwrap()
    }

    /// Creates objects with the names `many-0`, `many-1` and so on, in few transactions.
    pub(crate) async fn create_many(&self, count: usize, make: impl Fn(&str) -> Value) {
        let all = (0..count).map(|number| Object::from_value(make(&format!("many-{number}"))));
        let groups = all.map(|object| vec![Change::Create(object.unwrap())]).collect();
        self.objects.commit_each(groups).await.unwrap();
    }

    /// Changes an object.
    pub(crate) async fn edit<K: Kind>(&self, key: &ObjectKey, f: impl Fn(&mut Object)) {
        let mut object = self.objects.get(&K::group_kind(), key).await.unwrap();
        f(&mut object);
        // Overwrites changes that others have made meanwhile.
        object.metadata.resource_version = None;
        self.objects.update(object).await.unwrap();
    }

    /// Changes a node, so that pending pods are tried again.
    pub(crate) async fn touch(&self, node: &str) {
        self.edit::<Node>(&ObjectKey::cluster(node), |node| {
            let touched = node.metadata.labels.get("touched").map_or(0, String::len);
            node.metadata.labels.insert("touched".to_owned(), "x".repeat(touched + 1));
        })
        .await;
    }

    /// Reports as the node that a pod has ended, as kubelet does for pods that are being deleted.
    /// Pods that no longer exist are ignored.
    pub(crate) async fn end(&self, pod: &str) {
        let options = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
        let ended = self.objects.delete(&Pod::group_kind(), &key(pod), options).await;
        assert!(ended.as_ref().err().is_none_or(Error::is_not_found), "{ended:?}");
    }

    /// Starts the scheduler with this profile.
    pub(crate) fn schedule(&self, profile: SchedulerProfile) -> Task<()> {
        self.schedule_through(&self.objects, SchedulerOptions::default(), profile)
    }

    /// The same with options, and with another handle for its writes.
    pub(crate) fn schedule_through(
        &self,
        objects: &Objects,
        options: SchedulerOptions,
        profile: SchedulerProfile,
    ) -> Task<()> {
        let objects = objects.fenced(Some(TERM));
        let scheduler = Scheduler::new(objects, Arc::clone(&self.cache), options);
        spawn(scheduler.with_profile(profile).with_metrics(self.metrics.clone()).run())
    }

    /// Sets whether the scheduler may write. Others always may.
    pub(crate) fn lead(&self, leads: bool) {
        let term = if leads { TERM } else { Term(2) };
        self.store.set_leadership(Some(MemoryStore::MEMBER), term);
    }

    /// Runs all tasks that can proceed without time passing. Returns how often the clock was read.
    pub(crate) async fn idle(&self) -> usize {
        let before = self.counted.asked.load(Ordering::Relaxed);
        for _ in 0..20 * YIELDS_PER_STEP {
            yield_now().await;
        }
        self.counted.asked.load(Ordering::Relaxed) - before
    }

    /// Lets time pass until the function returns a value.
    pub(crate) async fn until<T>(&self, f: impl Fn(&Snapshot) -> Option<T>) -> T {
        for _ in 0..MAX_STEPS {
            for _ in 0..YIELDS_PER_STEP {
                if let Some(found) = f(&self.cache.snapshot()) {
                    return found;
                }
                yield_now().await;
            }
            self.clock.advance(STEP);
        }
        let snapshot = self.cache.snapshot();
        let pods: Vec<Value> = snapshot
            .objects(&Pod::group_kind())
            .map(|pod| json!([pod.key().name, pod.pointer("/spec/nodeName"), pod.body["status"]]))
            .collect();
        panic!("it never happened: {pods:#?}");
    }

    /// Waits until a pod is bound, and returns its node.
    pub(crate) async fn bound(&self, pod: &str) -> String {
        self.until(|snapshot| node_of(snapshot, pod)).await
    }

    /// Waits until a pod's status says why it is pending.
    pub(crate) async fn waits(&self, pod: &str) -> String {
        self.until(|snapshot| reason(snapshot, pod)).await
    }
}
