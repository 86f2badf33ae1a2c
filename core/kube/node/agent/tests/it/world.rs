//! An in-memory control plane and one node.

use crate::faulty_control_plane::FaultyControlPlane;
use quorate_agent::{Agent, AgentOptions, Error, MemoryPressure, NodeResources};
use quorate_executor::{Observed, SharedExecutor, TaskId};
use quorate_kinds::{Node, Pod, PodStatus};
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::{DeleteOptions, Object, Objects};
use quorate_seams::{
    ManualClock, OsDisk, Seams, SeededRandom, SharedClock, SystemClock, spawn, spawn_blocking,
};
use quorate_store::MemoryStore;
use quorate_test_support::fake_executor::FakeExecutor;
use quorate_types::{GroupKind, ObjectKey, Uid};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How long a test waits, in real time, for something that has to happen.
const LIMIT: Duration = Duration::from_secs(60);

pub(crate) const NODE: &str = "node-1";

pub(crate) struct World {
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) real: SharedClock,
    pub(crate) store: Arc<MemoryStore>,
    pub(crate) objects: Objects,
    pub(crate) cache: Arc<Cache>,
    pub(crate) executor: Arc<FakeExecutor>,
    /// For agents that are started with [`World::faulty_agent`].
    pub(crate) control_plane: FaultyControlPlane,
    pub(crate) dir: tempfile::TempDir,
    /// The kernel's statistics as the node sees them, so that the real memory of this machine does
    /// not matter.
    kernel: tempfile::TempDir,
}

impl World {
    pub(crate) async fn new() -> Self {
        let clock = ManualClock::new();
        let store = MemoryStore::new(clock.clone());
        let seams = Seams {
            clock: clock.clone(),
            random: Arc::new(SeededRandom::new(7)),
            disk: Arc::new(OsDisk),
        };
        let registry = Arc::new(quorate_kinds::registry());
        let objects = Objects::new(store.clone(), registry, seams);
        let cache = Cache::start(objects.clone()).await.unwrap();
        let world = Self {
            clock,
            real: SystemClock::shared(),
            store,
            control_plane: FaultyControlPlane::new(objects.clone()),
            objects,
            cache,
            executor: FakeExecutor::new(),
            dir: tempfile::tempdir().unwrap(),
            kernel: tempfile::tempdir().unwrap(),
        };
        world.available(4_000_000);
        world.create(object("Namespace", "shop", json!({}))).await;
        world
    }

    /// A world with a running agent.
    pub(crate) async fn with_agent() -> (Self, Agent) {
        Self::with_options(|_| {}).await
    }

    pub(crate) async fn with_options(change: impl FnOnce(&mut AgentOptions)) -> (Self, Agent) {
        let world = Self::new().await;
        let mut options = world.options();
        change(&mut options);
        let agent = world.agent_with(options).await;
        (world, agent)
    }

    /// A world with an agent whose control plane can be made to fail.
    pub(crate) async fn with_faults() -> (Self, Agent) {
        let world = Self::new().await;
        let agent = world.faulty_agent(&world.cache, world.options()).await;
        (world, agent)
    }

    pub(crate) async fn faulty_agent(&self, cache: &Arc<Cache>, options: AgentOptions) -> Agent {
        Agent::start(self.control_plane.clone(), cache.clone(), options).await.unwrap()
    }

    pub(crate) async fn create(&self, object: Value) -> Object {
        self.objects.create(serde_json::from_value(object).unwrap()).await.unwrap()
    }

    pub(crate) fn options(&self) -> AgentOptions {
        let kernel = self.kernel.path().to_owned();
        let executor = self.executor.clone() as SharedExecutor;
        let mut options = AgentOptions::new(NODE, self.dir.path()).executor(executor);
        options.memory_pressure = Some(MemoryPressure { kernel, ..MemoryPressure::default() });
        options
    }

    /// Sets the boot ID of the machine.
    pub(crate) fn boot(&self, id: &str) {
        let dir = self.kernel.path().join("sys/kernel/random");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join("boot_id"), id).unwrap();
    }

    /// Sets the number of threads on a machine that can have 10,000.
    pub(crate) fn threads(&self, count: u32) {
        std::fs::create_dir_all(self.kernel.path().join("sys/kernel")).unwrap();
        std::fs::write(self.kernel.path().join("sys/kernel/pid_max"), "10000").unwrap();
        std::fs::write(self.kernel.path().join("loadavg"), format!("0 0 0 1/{count} 7")).unwrap();
    }

    /// Sets the memory that the programs of an otherwise idle machine use.
    pub(crate) fn used(&self, mebibytes: u64) {
        std::fs::write(self.kernel.path().join("next"), "cpu  1 0 0 0 0 0 0\n").unwrap();
        std::fs::rename(self.kernel.path().join("next"), self.kernel.path().join("stat")).unwrap();
        self.set_meminfo(&format!(
            "MemAvailable: 4000000 kB\nAnonPages: {} kB\nCached: 0 kB\nBuffers: 0 kB\nInactive(file): 0 kB\n",
            mebibytes << 10
        ));
    }

    /// Sets the available memory of the node.
    pub(crate) fn available(&self, kibibytes: u64) {
        self.set_meminfo(&format!("MemAvailable:   {kibibytes} kB\n"));
    }

    fn set_meminfo(&self, lines: &str) {
        let text = format!("MemTotal: 8000000 kB\n{lines}");
        let next = self.kernel.path().join("next");
        std::fs::write(&next, text).unwrap();
        std::fs::rename(next, self.kernel.path().join("meminfo")).unwrap();
    }

    pub(crate) async fn agent(&self) -> Agent {
        self.agent_with(self.options()).await
    }

    pub(crate) async fn agent_with(&self, options: AgentOptions) -> Agent {
        self.try_agent(options).await.unwrap()
    }

    /// Kills an agent, and waits until none of its tasks can act any more, as after the death of a process.
    pub(crate) async fn crash(&self, agent: Agent) {
        agent.kill();
        drop(agent);
        self.eventually("the agent has ended", || Arc::strong_count(&self.executor) == 1).await;
    }

    pub(crate) async fn try_agent(&self, options: AgentOptions) -> Result<Agent, Error> {
        Agent::start(self.objects.clone(), self.cache.clone(), options).await
    }

    /// An agent whose node has this many cores, and room for three pods.
    pub(crate) async fn small_agent(&self, cpu: &str) -> Agent {
        let resources = NodeResources::default()
            .offer("cpu", cpu.parse().unwrap())
            .offer("memory", "1Gi".parse().unwrap())
            .offer("pods", "3".parse().unwrap());
        self.agent_with(AgentOptions { resources, ..self.options() }).await
    }

    /// Creates a pod that is bound to the node.
    pub(crate) async fn pod(&self, name: &str, spec: Value) -> Uid {
        self.pod_with(name, json!({"labels": {"app": name}}), spec).await
    }

    pub(crate) async fn pod_with(&self, name: &str, mut metadata: Value, mut spec: Value) -> Uid {
        spec["nodeName"] = NODE.into();
        (metadata["name"], metadata["namespace"]) = (name.into(), "shop".into());
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        self.create(pod).await.metadata.uid.unwrap()
    }

    /// A pod with one container.
    pub(crate) async fn simple_pod(&self, name: &str) -> Uid {
        self.pod(name, with_main(json!({}))).await
    }

    /// Creates a pod, and waits until it is ready.
    pub(crate) async fn run_pod(&self, name: &str, spec: Value) -> Uid {
        let uid = self.pod(name, spec).await;
        self.running(name).await;
        uid
    }

    pub(crate) async fn run_simple_pod(&self, name: &str) -> Uid {
        self.run_pod(name, with_main(json!({}))).await
    }

    /// Creates pods with one spec, and then waits until all are ready.
    pub(crate) async fn run_pods<const N: usize>(&self, names: [&str; N], spec: Value) -> [Uid; N] {
        let mut uids = Vec::new();
        for name in names {
            uids.push(self.pod(name, spec.clone()).await);
        }
        for name in names {
            self.running(name).await;
        }
        uids.try_into().unwrap()
    }

    pub(crate) async fn stored_pod(&self, name: &str) -> Object {
        self.objects.get(&GroupKind::new("", "Pod"), &key(name)).await.unwrap()
    }

    pub(crate) fn pod_dir(&self, pod: &Uid) -> PathBuf {
        self.executor.state().specs[&task(pod, 0)].pod_dir.clone()
    }

    pub(crate) fn runs(&self, task: &TaskId) -> bool {
        matches!(self.executor.state().tasks.get(task), Some(Observed::Running(_)))
    }

    pub(crate) async fn delete_pod(&self, name: &str) {
        let options = DeleteOptions::default();
        let deleted = self.objects.delete(&GroupKind::new("", "Pod"), &key(name), options).await;
        assert!(!deleted.unwrap().is_removed(), "a bound pod is only marked");
    }

    /// Deletes a pod, and waits until it is gone.
    pub(crate) async fn remove_pod(&self, name: &str) {
        self.delete_pod(name).await;
        self.gone(name).await;
    }

    pub(crate) async fn force_delete_pod(&self, key: &ObjectKey) {
        let options = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
        let deleted = self.objects.delete(&GroupKind::new("", "Pod"), key, options).await;
        assert!(deleted.unwrap().is_removed());
    }

    pub(crate) async fn asked_to_stop(&self, pod: &Uid) {
        let asked = || self.executor.state().stops.contains_key(&task(pod, 0));
        self.eventually("it is asked to stop", asked).await;
    }

    /// Makes the namespace enforce `baseline`. The pods in it were stored before that.
    pub(crate) async fn confine(&self) {
        let (kind, name) = (GroupKind::new("", "Namespace"), ObjectKey::cluster("shop"));
        let mut namespace = self.objects.get(&kind, &name).await.unwrap();
        let labels = &mut namespace.metadata.labels;
        labels.insert("pod-security.kubernetes.io/enforce".into(), "baseline".into());
        let version = self.objects.update(namespace).await.unwrap().metadata.resource_version;
        let has_arrived = |all: &Snapshot| {
            (all.object(&kind, &name)?.metadata.resource_version == version).then_some(())
        };
        self.until("the label is cached", has_arrived).await;
    }

    /// Waits until the function returns a value for a snapshot.
    pub(crate) async fn until<T>(&self, what: &str, f: impl FnMut(&Snapshot) -> Option<T>) -> T {
        let found = self.cache.until(&self.real, LIMIT, f).await;
        found.unwrap_or_else(|| panic!("never: {what}; {:#?}", self.executor.state()))
    }

    /// Waits until the function returns a value for the status of a pod.
    pub(crate) async fn status<T>(
        &self,
        name: &str,
        what: &str,
        mut f: impl FnMut(&PodStatus) -> Option<T>,
    ) -> T {
        let mut last = None;
        let found = self.cache.until(&self.real, LIMIT, |snapshot| {
            let pod = snapshot.get::<Pod>(&key(name))?;
            last = pod.value.status.clone();
            f(last.as_ref()?)
        });
        let found = found.await;
        found.unwrap_or_else(|| panic!("pod {name} is never {what}; last: {last:#?}"))
    }

    pub(crate) async fn running(&self, name: &str) -> PodStatus {
        self.status(name, "running and ready", |status| ready(status).then(|| status.clone())).await
    }

    /// Waits until the pod is ready after this many restarts of its container.
    pub(crate) async fn restarted(&self, name: &str, count: i32) -> PodStatus {
        let back =
            |status: &_| (ready(status) && restarts(status) == count).then(|| status.clone());
        self.status(name, &format!("ready after {count} restarts"), back).await
    }

    pub(crate) async fn in_phase(&self, name: &str, phase: &str) -> PodStatus {
        let is_in = |status: &PodStatus| status.phase.as_deref() == Some(phase);
        self.status(name, phase, |status| is_in(status).then(|| status.clone())).await
    }

    pub(crate) async fn evicted(&self, name: &str) -> PodStatus {
        let is_evicted = |status: &PodStatus| status.reason.as_deref() == Some("Evicted");
        self.status(name, "evicted", |status| is_evicted(status).then(|| status.clone())).await
    }

    /// Waits for an event with this reason; returns its message.
    pub(crate) async fn event(&self, reason: &str) -> String {
        let event = self.event_that(reason, |it| it.body["reason"] == reason).await;
        message(&event).to_owned()
    }

    pub(crate) async fn event_that(&self, what: &str, is: impl Fn(&Object) -> bool) -> Arc<Object> {
        self.until(what, |all| all.objects(&GroupKind::new("", "Event")).find(|it| is(it))).await
    }

    /// Waits until a condition of the node has this status; returns its message.
    pub(crate) async fn node_condition(&self, type_: &str, status: &str) -> String {
        let message = |snapshot: &Snapshot| {
            let node = snapshot.get::<Node>(&ObjectKey::cluster(NODE))?;
            let mut conditions = node.value.status.clone()?.conditions?.into_iter();
            let found = conditions.find(|it| it.type_ == type_ && it.status == status)?;
            Some(found.message.unwrap_or_default())
        };
        self.until(&format!("{type_} is {status}"), message).await
    }

    /// Waits until the only container is waiting for the given reason; returns the message.
    pub(crate) async fn waiting(&self, name: &str, reason: &str) -> String {
        self.status(name, reason, |status| {
            let state = status.container_statuses.as_ref()?.first()?.state.as_ref()?;
            let waiting = state.waiting.as_ref()?;
            (waiting.reason.as_deref() == Some(reason))
                .then(|| waiting.message.clone().unwrap_or_default())
        })
        .await
    }

    /// Waits until the pod's object is gone.
    pub(crate) async fn gone(&self, name: &str) {
        let kind = GroupKind::new("", "Pod");
        self.until("gone", |snapshot| snapshot.object(&kind, &key(name)).is_none().then_some(()))
            .await;
    }

    /// Waits for a condition that no object shows.
    pub(crate) async fn eventually(&self, what: &str, mut holds: impl FnMut() -> bool) {
        for _ in 0..12_000 {
            if holds() {
                return;
            }
            self.real.sleep(Duration::from_millis(5)).await;
        }
        panic!("never: {what}; {:#?}", self.executor.state());
    }

    /// Waits for something that takes time, and advances the clock until it happens, however busy
    /// this machine is.
    pub(crate) async fn passing<T>(&self, wanted: impl Future<Output = T>) -> T {
        let pass = async {
            loop {
                self.clock.advance(Duration::from_millis(100));
                self.turn().await;
            }
        };
        tokio::select! {
            found = wanted => found,
            () = pass => unreachable!("time passes for ever"),
        }
    }

    pub(crate) async fn pass_until(&self, what: &str, holds: impl FnMut() -> bool) {
        self.passing(self.eventually(what, holds)).await;
    }

    /// Advances the clock in small steps, with a pause after each in which the agent can act.
    pub(crate) async fn pass(&self, by: Duration) {
        let step = by / 10;
        for _ in 0..10 {
            self.clock.advance(step);
            self.turn().await;
        }
    }

    /// Gives the agent a moment to do what is due. On a busy machine this takes longer accordingly,
    /// because the tasks that are started here run after those that were due before.
    async fn turn(&self) {
        for _ in 0..3 {
            spawn_blocking(|| ()).await.unwrap();
            spawn(async {}).join().await.unwrap();
            self.real.sleep(Duration::from_millis(1)).await;
        }
    }
}

/// An object of the core group with these further fields.
pub(crate) fn object(kind: &str, name: &str, mut object: Value) -> Value {
    (object["apiVersion"], object["kind"]) = ("v1".into(), kind.into());
    object["metadata"] = match kind {
        "Namespace" | "PersistentVolume" => json!({"name": name}),
        _ => json!({"name": name, "namespace": "shop"}),
    };
    object
}

/// The spec of a pod whose only container has these further fields.
pub(crate) fn with_main(mut container: Value) -> Value {
    (container["name"], container["image"]) = ("main".into(), "app".into());
    json!({"containers": [container]})
}

/// The spec of a pod with one container and these further fields.
pub(crate) fn with_fields(mut spec: Value) -> Value {
    spec["containers"] = json!([{"name": "main", "image": "app"}]);
    spec
}

pub(crate) fn run_once() -> Value {
    with_fields(json!({"restartPolicy": "Never"}))
}

/// The metadata of a controller's pod.
pub(crate) fn owned_by(kind: &str, name: &str) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": "1", "controller": true});
    json!({"ownerReferences": [owner]})
}

pub(crate) fn message(event: &Object) -> &str {
    event.pointer("/message").and_then(Value::as_str).unwrap_or_default()
}

pub(crate) fn key(name: &str) -> ObjectKey {
    ObjectKey::namespaced("shop", name)
}

pub(crate) fn task(pod: &Uid, attempt: u32) -> TaskId {
    TaskId { pod: pod.clone(), name: "main".into(), attempt }
}

pub(crate) fn condition(status: &PodStatus, type_: &str) -> Option<String> {
    let conditions = status.conditions.as_ref()?;
    conditions.iter().find(|c| c.type_ == type_).map(|c| c.status.clone())
}

pub(crate) fn ready(status: &PodStatus) -> bool {
    status.phase.as_deref() == Some("Running")
        && condition(status, "Ready").as_deref() == Some("True")
}

pub(crate) fn restarts(status: &PodStatus) -> i32 {
    status.container_statuses.as_ref().map_or(-1, |all| all[0].restart_count)
}
