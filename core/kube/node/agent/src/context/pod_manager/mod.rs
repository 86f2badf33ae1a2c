//! The pods that have a worker, as the rest of the agent sees them: how to wake their workers,
//! their latest runs, and evictions.

mod signal;

pub(crate) use signal::{Changed, PodSignal};

use crate::context::NodeContext;
use quorate_executor::{Started, TaskId};
use quorate_resources::Object;
use quorate_resources::pod::references;
use quorate_seams::sync::Mutex;
use quorate_supervisor::machine::{Eviction, Notes, PodRecord};
use quorate_types::{GroupKind, ObjectKey, Uid};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// The runs of one pod, for logs, exec and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Runs {
    pub(crate) key: ObjectKey,
    /// The kind of its executor.
    pub(crate) executor: String,
    /// The latest attempt of each container.
    pub(crate) attempts: BTreeMap<String, u32>,
    /// The pod's own address; `None` if it uses the node's.
    pub(crate) address: Option<IpAddr>,
    /// No container is running, and this agent will start none again.
    pub(crate) over: bool,
    /// The containers whose latest run has ended.
    pub(crate) ended: Vec<String>,
    /// When the node accepted the pod, in milliseconds since the Unix epoch.
    pub(crate) accepted_ms: i64,
    pub(crate) running: Arc<[RunningContainer]>,
}

impl Runs {
    /// The latest run of each container.
    pub(crate) fn tasks(&self, pod: &Uid) -> Vec<TaskId> {
        let attempts = self.attempts.clone().into_iter();
        attempts.map(|(name, attempt)| TaskId { pod: pod.clone(), name, attempt }).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunningContainer {
    pub(crate) task: TaskId,
    pub(crate) started: Started,
    pub(crate) image: String,
}

/// All pods that have a worker.
#[derive(Debug)]
pub(crate) struct PodManager {
    node: Arc<NodeContext>,
    /// The signal of each pod's worker, together with the pod's namespace.
    signals: Mutex<BTreeMap<Uid, (String, Arc<PodSignal>)>>,
    runs: Mutex<BTreeMap<Uid, Runs>>,
    /// Pods that are being evicted.
    evictions: Mutex<BTreeMap<Uid, Eviction>>,
    /// Pods that stop until the next agent starts, with their grace periods.
    suspensions: Mutex<BTreeMap<Uid, Duration>>,
}

impl PodManager {
    pub(crate) fn new(node: Arc<NodeContext>) -> Self {
        let (signals, runs, evictions, suspensions) = Default::default();
        Self { node, signals, runs, evictions, suspensions }
    }

    pub(crate) fn forget(&self, pod: &Uid) {
        self.signals.lock().remove(pod);
        self.node.counters.probes.lock().remove(pod);
        self.runs.lock().remove(pod);
        self.evictions.lock().remove(pod);
        self.suspensions.lock().remove(pod);
    }

    pub(crate) fn count(&self) -> usize {
        self.runs.lock().len()
    }

    /// The pods in which nothing runs any more.
    pub(crate) fn ended(&self) -> Vec<Uid> {
        let runs = self.runs.lock();
        runs.iter().filter(|(_, runs)| runs.over).map(|(pod, _)| pod.clone()).collect()
    }

    /// The pods that may still be running.
    pub(crate) fn active(&self) -> Vec<(Uid, Runs)> {
        let runs = self.runs.lock();
        let active = runs.iter().filter(|(_, runs)| !runs.over);
        active.map(|(pod, runs)| (pod.clone(), runs.clone())).collect()
    }

    /// The latest run of each container, with the name of its pod and the kind of its executor.
    pub(crate) fn tasks(&self) -> Vec<(ObjectKey, String, TaskId)> {
        let runs = self.runs.lock();
        let tasks = runs.iter().flat_map(|(pod, runs)| {
            runs.tasks(pod).into_iter().map(|task| (runs.key.clone(), runs.executor.clone(), task))
        });
        tasks.collect()
    }

    /// Whether an evicted pod is still running.
    pub(crate) fn is_evicting(&self) -> bool {
        let ending = self.evictions.lock();
        let runs = self.runs.lock();
        ending.keys().any(|pod| runs.get(pod).is_some_and(|runs| !runs.over))
    }

    /// Registers the signal of a pod's worker.
    pub(crate) fn register_worker(&self, pod: &Uid, namespace: &str, signal: Arc<PodSignal>) {
        self.signals.lock().insert(pod.clone(), (namespace.to_owned(), signal));
    }

    /// Notifies a pod's worker that a task may have changed.
    pub(crate) fn notify(&self, pod: &Uid) {
        if let Some((_, signal)) = self.signals.lock().get(pod) {
            signal.tasks_changed();
        }
    }

    /// Notifies every pod worker that something may have changed.
    pub(crate) fn notify_all(&self) {
        self.signals.lock().values().for_each(|(_, signal)| signal.tasks_changed());
    }

    /// Evicts a pod: its containers are stopped and never restarted.
    pub(crate) fn evict(&self, pod: &Uid, eviction: Eviction) {
        self.evictions.lock().insert(pod.clone(), eviction);
        self.notify(pod);
    }

    /// The reason and the grace period of a pod's eviction, if it is being evicted.
    pub(crate) fn eviction(&self, pod: &Uid) -> Option<Eviction> {
        self.evictions.lock().get(pod).cloned()
    }

    /// Stops a pod's containers within a grace period. The next agent restarts them.
    pub(crate) fn suspend(&self, pod: &Uid, grace: Duration) {
        self.suspensions.lock().insert(pod.clone(), grace);
        self.notify(pod);
    }

    /// The grace period of a pod's suspension, if it is suspended.
    pub(crate) fn suspension(&self, pod: &Uid) -> Option<Duration> {
        self.suspensions.lock().get(pod).copied()
    }

    /// Notifies a pod's worker that sources of its volumes may have changed.
    pub(crate) fn notify_of_sources(&self, pod: &Uid) {
        if let Some((_, signal)) = self.signals.lock().get(pod) {
            signal.sources_changed();
        }
    }

    /// Makes all pods try again what has failed for lack of a plugin.
    pub(crate) fn notify_of_plugin(&self) {
        self.signals.lock().values().for_each(|(_, signal)| signal.sources_changed());
    }

    /// Notifies the workers of all pods that refer to a changed ConfigMap, Secret or
    /// PersistentVolumeClaim.
    pub(crate) fn notify_users(&self, kind: &GroupKind, key: &ObjectKey) {
        let (snapshot, source) = (self.node.cache.snapshot(), (kind.clone(), key.clone()));
        let is_claim = |(kind, _): &(GroupKind, ObjectKey)| kind.kind == "PersistentVolumeClaim";
        let uses = |pod: Arc<Object>| {
            let named = references(&pod);
            // Volumes behind a claim may refer to Secrets, too.
            named.contains(&source) || (kind.kind == "Secret" && named.iter().any(is_claim))
        };
        for (pod, (namespace, signal)) in &*self.signals.lock() {
            // Static pods have a mirror pod with another uid in the API, so it is unknown what they
            // refer to.
            let object = || snapshot.as_ref()?.by_uid(pod);
            if key.namespace.as_ref() == Some(namespace) && object().is_none_or(uses) {
                signal.sources_changed();
            }
        }
    }

    /// Publishes a pod's runs for logs, exec and metrics.
    pub(crate) fn list_runs(&self, record: &PodRecord, notes: &Notes, over: bool) {
        let running = record.containers.iter().filter(|(_, run)| run.ended.is_none());
        let running = running.filter_map(|(name, run)| {
            let image = notes.image(name).to_owned();
            Some(RunningContainer {
                task: record.task(name)?,
                started: run.started.clone()?,
                image,
            })
        });
        let attempts = record.containers.iter().map(|(name, c)| (name.clone(), c.attempt));
        let ended = record.containers.iter().filter(|(_, run)| run.ended.is_some());
        let runs = Runs {
            key: record.key(),
            executor: record.executor.clone(),
            attempts: attempts.collect(),
            address: record.pod_ip.map(IpAddr::V4),
            over,
            ended: ended.map(|(name, _)| name.clone()).collect(),
            accepted_ms: record.accepted_ms,
            running: running.collect(),
        };
        self.runs.lock().insert(record.uid.clone(), runs);
    }

    /// The uid and the runs of the pod with this name. If an earlier pod of the same name has not
    /// terminated yet, this is the current one.
    pub(crate) fn runs(&self, key: &ObjectKey) -> Option<(Uid, Runs)> {
        let object =
            self.node.cache.snapshot().and_then(|all| all.object(&GroupKind::new("", "Pod"), key));
        let present = object.and_then(|object| object.metadata.uid.clone());
        let runs = self.runs.lock();
        let named = || runs.iter().filter(|(_, runs)| runs.key == *key);
        let found = named().find(|(uid, _)| Some(*uid) == present.as_ref());
        found.or_else(|| named().next()).map(|(uid, runs)| (uid.clone(), runs.clone()))
    }
}
