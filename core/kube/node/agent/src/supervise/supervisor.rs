//! The supervisor's loop.

use super::adopt::{find_pods, find_tasks};
use super::health::check_health;
use super::restore::confirm;
use super::static_pods::{Manifests, StaticPods, mirrored};
use crate::AgentOptions;
use crate::base::object::is_on;
use crate::base::pod_spec::grace_seconds;
use crate::context::NodeContext;
use crate::context::pod_manager::{PodManager, PodSignal};
use crate::lifecycle::status::{ContainerEvent, catch_up, eviction_of, record_from_status};
use crate::node::admission::Admission;
use crate::pod::{Managers, PodUpdate, WorkerConfig, keep};
use crate::volumes::is_root_ca;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use quorate_executor::{Event, SharedExecutor, TaskId};
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_kinds::restore::UNCONFIRMED;
use quorate_kinds::runtime_class;
use quorate_reconcile::{Backoff, Cache, CacheChange, Subscription, Update, index};
use quorate_resources::Object;
use quorate_seams::{Task, TaskSet, bug, spawn, timeout};
use quorate_supervisor::journal::Entry;
use quorate_supervisor::machine::{Notes, PodRecord};
use quorate_types::{GroupKind, ObjectKey, Uid};
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::Instrument;

/// Number of messages that can wait.
const MESSAGES: usize = 16;
/// The wait before subscribing again to an executor whose event stream has ended.
const LISTEN_AGAIN: Backoff =
    Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(60) };

/// The wait before the store is asked again about pods that it has and the cache lacks.
const ORPHAN_RECHECK: Duration = Duration::from_secs(10);

/// How long a stopping agent waits for the calls that are in progress.
pub(crate) const DETACH_TIMEOUT: Duration = Duration::from_secs(10);

/// Messages from the supervisor's helper tasks and from the agent.
#[derive(Debug)]
pub(crate) enum Message {
    /// The tasks that an executor holds.
    Adopted { kind: &'static str, tasks: Vec<TaskId> },
    /// An executor that has not been able to list its tasks for a while, and why.
    Silent { kind: &'static str, reason: String },
    /// The pods that exist. They were read after an executor of this kind had listed its tasks.
    Existing { kind: &'static str, existing: BTreeSet<Uid> },
    /// The pods that a restored cluster has on this node. The reply says whether others may run.
    Restored { pods: Vec<Object>, reply: oneshot::Sender<bool> },
    /// The worker of a pod has ended.
    Ended(Uid),
    /// The static pods according to their manifests.
    StaticPods(StaticPods),
    /// End all pod workers and the supervisor, but leave the tasks running.
    Detach,
}

/// A pod worker that was started.
#[derive(Debug)]
struct WorkerHandle {
    updates: watch::Sender<PodUpdate>,
    task: Task<()>,
    key: ObjectKey,
    /// The pod, if a restore or its manifest has brought it back. It waits for this worker to end.
    revived: Option<Arc<Object>>,
}

impl WorkerHandle {
    /// Whether the worker has been notified that its pod is gone.
    fn was_removed(&self) -> bool {
        matches!(*self.updates.borrow(), PodUpdate::Removed)
    }

    /// Whether this version of the pod is from before a deletion that the worker knows of.
    fn is_revived_by(&self, pod: &Object) -> bool {
        match &*self.updates.borrow() {
            PodUpdate::Object(known) => known.metadata.is_deleting() && !pod.metadata.is_deleting(),
            _ => true,
        }
    }
}

/// Starts pod workers and forwards the updates of their pods.
#[derive(Debug)]
pub(crate) struct Supervisor {
    node: Arc<NodeContext>,
    managers: Arc<Managers>,
    /// `None` until the cache has synced.
    changes: Option<Subscription>,
    inbox: mpsc::Receiver<Message>,
    sender: mpsc::Sender<Message>,
    helpers: TaskSet,
    workers: BTreeMap<Uid, WorkerHandle>,
    /// Journal records of the previous agent whose pods have no worker yet.
    records: BTreeMap<Uid, Entry>,
    /// Tasks that the executors hold, for pods that have no worker yet.
    found: BTreeMap<Uid, (&'static str, Vec<TaskId>)>,
    /// Pods without a worker for which the previous agent has left files on the disk.
    left: BTreeSet<Uid>,
    /// Executors that have listed their tasks.
    adopted: BTreeSet<&'static str>,
    /// Executors that have not responded for a while, and why.
    silent: BTreeMap<&'static str, String>,
    static_pods: StaticPods,
    boot: String,
    confirmation: Option<Task<()>>,
}

impl Supervisor {
    /// Creates a supervisor that starts from the journal of the previous agent.
    pub(crate) fn new(
        node: Arc<NodeContext>,
        managers: Arc<Managers>,
        mut records: Vec<Entry>,
    ) -> (Self, mpsc::Sender<Message>) {
        let (sender, inbox) = mpsc::channel(MESSAGES);
        // If a later pod has taken over an address of a terminated one, the later pod keeps it.
        records.sort_by_key(|entry| Reverse(entry.record.accepted_ms));
        for Entry { record, .. } in &records {
            if let Some(address) = record.pod_ip {
                managers.network.addresses.lock().keep(address, &record.uid);
            }
        }
        let records = records.into_iter().map(|entry| (entry.record.uid.clone(), entry)).collect();
        let supervisor = Self {
            changes: node.cache.get().map(|cache| subscribe(cache, &node)),
            helpers: TaskSet::new(),
            workers: BTreeMap::new(),
            found: BTreeMap::new(),
            left: BTreeSet::new(),
            adopted: BTreeSet::new(),
            silent: BTreeMap::new(),
            static_pods: StaticPods::new(),
            sender: sender.clone(),
            confirmation: None,
            records,
            inbox,
            boot: boot_id(&node.options),
            node,
            managers,
        };
        (supervisor, sender)
    }

    /// Runs until it receives [`Message::Detach`] or is dropped, which stops all pod workers.
    pub(crate) async fn run(mut self) {
        for executor in &self.node.options.executors {
            // Subscribe before the tasks are listed, so that exits in between are not missed.
            let (node, events) = (self.node.clone(), executor.events());
            let pods = self.managers.pods.clone();
            self.helpers.spawn(forward_events(node, pods, executor.clone(), events));
            self.helpers.spawn(check_health(self.node.clone(), executor.clone()));
            self.helpers.spawn(find_tasks(
                self.node.clone(),
                executor.clone(),
                self.sender.clone(),
            ));
        }
        self.left = self.managers.volumes.pods_on_disk().await;
        // Read the manifests before any executor lists its tasks, so that tasks of static pods do
        // not count as orphans.
        let mut manifests = Manifests::default();
        self.static_pods = manifests.read(&self.node).await.unwrap_or_default();
        self.helpers.spawn(manifests.follow(self.node.clone(), self.sender.clone()));
        self.update_all();
        self.check_restore();
        loop {
            tokio::select! {
                biased;
                Some(message) = self.inbox.recv() => match message {
                    Message::Adopted { kind, tasks } => self.adopt(kind, tasks),
                    Message::Silent { kind, reason } => {
                        self.silent.insert(kind, reason);
                        self.update_all();
                    }
                    Message::Existing { kind, existing } => {
                        self.release_orphans(kind, &existing);
                        // The others may be deleted before the cache has shown them.
                        self.check_orphans(kind, Some(ORPHAN_RECHECK));
                    }
                    // An error means that the Node has changed, and another attempt follows.
                    Message::Restored { pods, reply } => _ = reply.send(self.restored(&pods)),
                    Message::Ended(uid) => self.revive(&uid),
                    Message::StaticPods(pods) => self.update_static_pods(pods),
                    Message::Detach => return self.detach().await,
                },
                update = next_update(&self.node, &mut self.changes) => match update {
                    Some(update) => update.changes.iter().for_each(|change| self.apply(change)),
                    None => self.synced(),
                },
            }
        }
    }

    async fn detach(mut self) {
        self.inbox.close();
        for worker in self.workers.values() {
            worker.updates.send_replace(PodUpdate::Detach);
        }
        let clock = &*self.node.seams.clock;
        let deadline = clock.now() + DETACH_TIMEOUT;
        for WorkerHandle { task, key, updates: _open, .. } in self.workers.into_values() {
            if timeout(clock, deadline - clock.now(), task.join()).await.is_none() {
                tracing::warn!(pod = %key, "a call for the pod has not returned, leaving it to the next agent");
            }
        }
        timeout(clock, DETACH_TIMEOUT, self.helpers.stop()).await;
    }

    /// Starts the pods in the cache, which has just synced. Static pods may have waited for it.
    fn synced(&mut self) {
        self.update_all();
        self.check_restore();
        self.static_pods.keys().for_each(|pod| self.managers.pods.notify_of_sources(pod));
    }

    /// Begins to confirm the node if a restored cluster waits for that.
    fn check_restore(&mut self) {
        let own = self.node.cached_object();
        let is_due = own.is_some_and(|node| node.metadata.annotations.contains_key(UNCONFIRMED));
        self.confirmation = is_due.then(|| spawn(confirm(self.node.clone(), self.sender.clone())));
    }

    /// Returns whether other pods than these may run.
    fn restored(&mut self, pods: &[Object]) -> bool {
        let existing: BTreeSet<Uid> =
            pods.iter().filter_map(|pod| pod.metadata.uid.clone()).collect();
        // The restore may have undone statuses and confirmations of deletions that the cache never showed.
        for pod in pods.iter().filter(|pod| pod.metadata.deletion_grace_period_seconds > Some(0)) {
            let is_other = |uid: &Uid| pod.metadata.uid.as_ref() != Some(uid);
            self.workers.retain(|uid, it| is_other(uid) || !it.updates.is_closed());
        }
        self.update_all();
        for kind in self.adopted.clone() {
            self.release_orphans(kind, &existing);
        }
        let is_known = |uid: &Uid| existing.contains(uid) || self.static_pods.contains_key(uid);
        self.node.options.executors.iter().any(|executor| !self.adopted.contains(executor.kind()))
            || self.workers.iter().any(|(uid, it)| !it.task.is_finished() && !is_known(uid))
    }

    /// Starts a pod that has come back, if its former worker has ended.
    fn revive(&mut self, uid: &Uid) {
        let Some(worker) = self.workers.get_mut(uid) else { return };
        if let Some(pod) = worker.revived.take_if(|_| worker.updates.is_closed()) {
            self.workers.remove(uid);
            self.update_pod(&pod);
        }
    }

    fn update_all(&mut self) {
        let name = &self.node.options.node_name;
        let seen = self.changes.as_ref().map(Subscription::seen);
        for object in seen.map(|seen| seen.objects_by(index::NODE, name)).into_iter().flatten() {
            self.update_pod(&object);
        }
        self.start_static_pods();
    }

    fn update_static_pods(&mut self, pods: StaticPods) {
        let before = std::mem::replace(&mut self.static_pods, pods);
        for uid in before.into_keys() {
            if !self.static_pods.contains_key(&uid) {
                self.remove_pod(&uid);
            }
        }
        self.start_static_pods();
    }

    /// Starts or updates the static pods. A pod with a changed manifest starts after the previous
    /// pod of the same name has terminated.
    fn start_static_pods(&mut self) {
        for (uid, object) in self.static_pods.clone() {
            let key = object.key();
            let mut others = self.workers.iter().filter(|(other, _)| **other != uid);
            if others.all(|(_, worker)| worker.key != key || worker.task.is_finished()) {
                self.update_pod(&object);
            }
        }
    }

    fn apply(&mut self, change: &CacheChange) {
        if change.kind.group == "node.k8s.io" {
            return self.update_all();
        }
        if !change.kind.group.is_empty() {
            return;
        }
        match change.kind.kind.as_str() {
            "Pod" => self.apply_pod(change),
            "Node" if change.key.name == self.node.options.node_name => self.check_restore(),
            "ConfigMap" if change.old.is_some() && is_root_ca(&change.key) => {
                self.workers.keys().for_each(|pod| self.managers.pods.notify_of_sources(pod));
            }
            "ConfigMap" | "Secret" | "PersistentVolumeClaim" => {
                self.managers.pods.notify_users(&change.kind, &change.key);
            }
            // On a node in a process of its own, it may arrive later than the change of its claim.
            "PersistentVolume" => {
                if let Some(claim) = change.new.as_deref().and_then(claim_of) {
                    let kind = GroupKind::new("", "PersistentVolumeClaim");
                    self.managers.pods.notify_users(&kind, &claim);
                }
            }
            _ => {}
        }
    }

    fn apply_pod(&mut self, change: &CacheChange) {
        let uid = |object: &Option<Arc<Object>>| {
            object.as_ref().and_then(|object| object.metadata.uid.clone())
        };
        let (old, new) = (uid(&change.old), uid(&change.new));
        if let Some(gone) = old.filter(|old| Some(old) != new.as_ref()) {
            self.remove_pod(&gone);
        }
        if let Some(object) = &change.new {
            // A new mirror pod has no status, so the static pod's worker has to report it again.
            let mirrored = mirrored(object).and_then(|uid| self.static_pods.get(&uid).cloned());
            self.update_pod(&mirrored.unwrap_or_else(|| object.clone()));
        }
        if change.old.as_deref().is_some_and(|pod| is_on(pod, &self.node.options.node_name)) {
            // It may have freed resources.
            for pod in self.managers.admission.deferred() {
                self.managers.pods.notify(&pod);
            }
        }
    }

    /// Handles the deletion of a pod's object.
    fn remove_pod(&mut self, uid: &Uid) {
        if let Some(worker) = self.workers.get_mut(uid) {
            worker.revived = None;
            worker.updates.send_replace(PodUpdate::Removed);
        }
        self.workers.retain(|_, worker| {
            worker.revived.is_some() || !(worker.was_removed() && worker.task.is_finished())
        });
    }

    /// Sends the pod's object to its worker, and starts a worker if there is none. Ignores pods of
    /// other nodes and mirror pods.
    fn update_pod(&mut self, object: &Arc<Object>) {
        if !is_on(object, &self.node.options.node_name) || mirrored(object).is_some() {
            return;
        }
        let Some(uid) = object.metadata.uid.clone() else { return };
        let update = PodUpdate::Object(object.clone());
        if let Some(worker) = self.workers.get_mut(&uid) {
            if worker.is_revived_by(object) && !bug("agent-ignores-a-restored-pod") {
                worker.updates.send_replace(PodUpdate::Removed);
                worker.revived = Some(object.clone());
                return self.revive(&uid);
            }
            worker.updates.send_replace(update);
            return;
        }
        let Some(kind) = self.executor_kind(&uid, object) else { return };
        if let Some(executor) = self.node.executor(&kind)
            && !self.adopted.contains(executor.kind())
        {
            // The worker starts once the executor has listed its tasks.
            if let Some(reason) = self.silent.get(executor.kind()) {
                let message = format!("error syncing pod, trying again: {reason}");
                let event = ContainerEvent::warning("", "FailedSync", message);
                self.node.events.record_of(&object.key(), &uid, event);
            }
            return;
        }
        let found = self.found.remove(&uid).map(|(_, tasks)| tasks).unwrap_or_default();
        let (mut entry, journalled) = match self.records.remove(&uid) {
            Some(entry) => (entry, true),
            None => (new_entry(self.record(&uid, kind, object)), false),
        };
        let is_new = !journalled && found.is_empty() && !self.static_pods.contains_key(&uid);
        // Pods are admitted here, so that those that arrive first get what there is.
        let admitted = !(is_new && Admission::is_new(object))
            || self.managers.admission.admit(object, None, false).is_ok();
        let before = entry.clone();
        let Entry { record, notes } = &mut entry;
        if journalled {
            catch_up(record, object);
        }
        record.raise_attempts(&found);
        notes.note_boot(&self.boot, record);
        record.eviction = record.eviction.take().or_else(|| eviction_of(object));
        let journalled = journalled && before == entry;
        self.start(entry, journalled, admitted, found, update);
    }

    /// The executor of a pod; `None` as long as the pod's RuntimeClass has not been read.
    fn executor_kind(&self, uid: &Uid, object: &Object) -> Option<String> {
        if let Some(entry) = self.records.get(uid) {
            return Some(entry.record.executor.clone());
        }
        let first = || self.node.options.executors.first().map(|executor| executor.kind());
        let name = runtime_class::of(object).or_else(first).unwrap_or_default();
        let class = runtime_class::reference(object).filter(|_| self.node.executor(name).is_none());
        let Some(((kind, key), snapshot)) = class.zip(self.node.cache.snapshot()) else {
            return Some(name.to_owned());
        };
        let class = snapshot.has_synced(&kind, &key).then(|| snapshot.object(&kind, &key))?;
        let executor = class.as_deref().map_or(name, runtime_class::executor);
        let has = |kind| self.node.executor(kind).is_some();
        let is_oci = executor == runtime_class::DOCKER && !has(executor) && has(runtime_class::OCI);
        Some(if is_oci { runtime_class::OCI } else { executor }.to_owned())
    }

    /// Creates a record for a pod that is missing in the journal, from its object.
    fn record(&self, uid: &Uid, executor: String, object: &Object) -> PodRecord {
        let pod = object.decode::<Pod>().ok();
        let key = object.key();
        let mut record = PodRecord {
            namespace: key.namespace.unwrap_or_default(),
            name: key.name,
            grace_seconds: pod.as_ref().map_or(0, grace_seconds),
            accepted_ms: self.node.seams.clock.wall().as_millis(),
            ..PodRecord::new(uid.clone(), executor)
        };
        if let Some(pod) = &pod {
            record_from_status(&mut record, pod);
        }
        let mine = |ip: &std::net::Ipv4Addr| self.managers.network.addresses.lock().claim(*ip, uid);
        record.pod_ip = record.pod_ip.filter(mine);
        record
    }

    fn start(
        &mut self,
        Entry { record, notes }: Entry,
        journalled: bool,
        admitted: bool,
        found: Vec<TaskId>,
        update: PodUpdate,
    ) {
        let uid = record.uid.clone();
        self.left.remove(&uid);
        let key = record.key();
        let signal = Arc::new(PodSignal::default());
        self.managers.pods.register_worker(&uid, &record.namespace, signal.clone());
        self.managers.pods.list_runs(&record, &notes, false);
        let (updates, receiver) = watch::channel(update);
        let config = WorkerConfig {
            node: self.node.clone(),
            managers: self.managers.clone(),
            executor: self.node.executor(&record.executor).cloned(),
            updates: receiver,
            is_static: self.static_pods.contains_key(&uid),
            record,
            notes,
            journalled,
            admitted,
            found,
            signal,
        };
        let span = tracing::debug_span!(parent: None, "pod_worker", pod = %key, %uid);
        let (sender, ended) = (self.sender.clone(), Message::Ended(uid.clone()));
        let work = keep(config).then(|()| async move {
            // An error means that the agent is stopping.
            let _ = sender.send(ended).await;
        });
        let task = spawn(work.instrument(span));
        self.workers.insert(uid, WorkerHandle { updates, task, key, revived: None });
    }

    /// Starts the workers for an executor's pods, now that it has listed its tasks.
    fn adopt(&mut self, kind: &'static str, tasks: Vec<TaskId>) {
        self.adopted.insert(kind);
        self.node.status.send_modify(|status| {
            status.executors.insert(kind);
        });
        for task in tasks {
            let slot = self.found.entry(task.pod.clone()).or_insert((kind, Vec::new()));
            slot.1.push(task);
        }
        self.update_all();
        self.check_orphans(kind, None);
    }

    /// Asks the store which pods exist, if any that the previous agent has left has no worker.
    fn check_orphans(&self, kind: &'static str, delay: Option<Duration>) {
        if !self.orphans(kind).is_empty() {
            let (node, sender) = (self.node.clone(), self.sender.clone());
            self.helpers.spawn(async move {
                if let Some(delay) = delay {
                    node.seams.clock.sleep(delay).await;
                }
                // Until then, no server may be answering.
                node.cache.wait_for_sync().await;
                find_pods(node, kind, sender).await;
            });
        }
    }

    /// Pods of an executor that have tasks or a record but no object in the cache. Once all
    /// executors have listed their tasks, this includes pods of which only a directory is left, for
    /// example after a power failure.
    fn orphans(&self, kind: &str) -> BTreeSet<Uid> {
        let all_adopted = self.adopted.len() == self.node.options.executors.len();
        let left = self.left.iter().filter(|uid| all_adopted && !self.records.contains_key(*uid));
        let journalled = self.records.values().map(|entry| &entry.record);
        let journalled = journalled.filter(|record| record.executor == kind);
        let journalled = journalled.map(|record| record.uid.clone());
        let found = self.found.iter().filter(|(_, (of, _))| *of == kind);
        journalled.chain(found.map(|(uid, _)| uid.clone())).chain(left.cloned()).collect()
    }

    /// Ends the tasks of pods that no longer exist.
    fn release_orphans(&mut self, kind: &'static str, existing: &BTreeSet<Uid>) {
        for uid in self.orphans(kind) {
            let known = self.workers.contains_key(&uid) || self.static_pods.contains_key(&uid);
            if existing.contains(&uid) || known {
                continue;
            }
            let found = self.found.remove(&uid).map(|(_, tasks)| tasks).unwrap_or_default();
            let entry = self.records.remove(&uid);
            let mut entry =
                entry.unwrap_or_else(|| new_entry(PodRecord::new(uid.clone(), kind.to_owned())));
            let name = &entry.record.name;
            tracing::info!(pod = %uid, name, "the pod was deleted, stopping its containers");
            entry.record.raise_attempts(&found);
            self.start(entry, false, true, found, PodUpdate::Removed);
        }
    }
}

/// The kernel's boot ID; empty if unknown.
fn boot_id(options: &AgentOptions) -> String {
    let file = options.kernel().join("sys/kernel/random/boot_id");
    std::fs::read_to_string(file).unwrap_or_default().trim().to_owned()
}

/// The changes for which [`Supervisor::apply`] has something to do.
fn subscribe(cache: &Cache, node: &NodeContext) -> Subscription {
    let name = node.options.node_name.clone();
    cache.changes().only_if(move |change| match change.kind.kind.as_str() {
        "Pod" => change.versions().any(|pod| is_on(pod, &name)),
        "Node" => change.key.name == name,
        "ConfigMap" | "Secret" | "PersistentVolumeClaim" | "PersistentVolume" => true,
        _ => change.kind.group == "node.k8s.io",
    })
}

/// Waits for the next update of the cache; `None` when it has just synced instead. Cancel safe.
async fn next_update(node: &NodeContext, changes: &mut Option<Subscription>) -> Option<Update> {
    let Some(following) = changes else {
        *changes = Some(subscribe(&*node.cache.wait_for_sync().await, node));
        return None;
    };
    match following.next().await {
        // The cache has ended. Running pods stay as they are.
        None => std::future::pending().await,
        update => update,
    }
}

/// The claim to which a PersistentVolume is bound.
fn claim_of(volume: &Object) -> Option<ObjectKey> {
    let text = |pointer: &str| volume.pointer(pointer).and_then(Value::as_str);
    Some(ObjectKey::namespaced(text("/spec/claimRef/namespace")?, text("/spec/claimRef/name")?))
}

/// A journal entry without notes.
fn new_entry(record: PodRecord) -> Entry {
    Entry { record, notes: Notes::default() }
}

/// Notifies the pod workers of an executor's events.
async fn forward_events(
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    executor: SharedExecutor,
    mut events: BoxStream<'static, Event>,
) {
    let mut ends = 0;
    loop {
        while let Some(event) = events.next().await {
            ends = 0;
            pods.notify(&event.task.pod);
        }
        // The stream should only end with the executor: it has failed, or the executor has no
        // events.
        ends += 1;
        node.seams.clock.sleep(LISTEN_AGAIN.ceiling(ends)).await;
        events = executor.events();
        pods.notify_all();
    }
}
