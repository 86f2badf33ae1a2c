//! The pod worker's loop.

use super::Managers;
use super::actions::Progress;
use super::desired::DesiredPod;
use super::failover::Failover;
use super::operations::{Finished, Operations};
use super::plan::read_restarts;
use super::pod_volumes::PodVolumes;
use super::probe_manager::ProbeManager;
use super::resize::Resize;
use super::set_aside;
use super::start::{POST_START_FAILED, StartOutcome};
use super::status_reporter::StatusReporter;
use super::termination::TerminationMessages;
use super::volume_updater::VolumeUpdater;
use crate::base::pod_spec::{MAX_CONTAINERS, on_host_network};
use crate::context::NodeContext;
use crate::context::pod_manager::{Changed, PodSignal};
use crate::lifecycle::crash_guard::{PodGuard, RETRY, Work};
use crate::lifecycle::status::{View, catch_up, is_terminal};
use futures::FutureExt;
use quorate_executor::{SharedExecutor, TaskId};
use quorate_kinds::k8s_openapi::api::core::v1::{Pod, PodStatus};
use quorate_resources::Object;
use quorate_seams::{Monotonic, bug, timeout};
use quorate_supervisor::container_statuses::ContainerStatuses;
use quorate_supervisor::journal::Entry;
use quorate_supervisor::machine::{
    Action, Decision, History, Notes, Observation, PULL_FAILED, PodRecord, StartFailure,
    decide_with, is_over,
};
use quorate_supervisor::message::printable;
use quorate_supervisor::retry::RetryBackoff;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tracing::Span;

/// The longest grace period of a pod whose object is gone. No quota and no disk limit holds it any more.
const MAX_ORPHAN_GRACE: Duration = Duration::from_secs(30);

/// How long a deletion waits until the pod's last status is written.
const LAST_STATUS: Duration = Duration::from_secs(2);

/// What the supervisor sends to a pod worker.
#[derive(Clone, Debug)]
pub(crate) enum PodUpdate {
    /// The current object of the pod.
    Object(Arc<Object>),
    /// The pod's object is deleted, so all its tasks have to end.
    Removed,
    /// The agent is stopping: the worker ends and leaves the tasks running.
    Detach,
}

/// The initial state of a pod worker.
#[derive(Clone, Debug)]
pub(crate) struct WorkerConfig {
    pub(crate) node: Arc<NodeContext>,
    pub(crate) managers: Arc<Managers>,
    pub(crate) executor: Option<SharedExecutor>,
    pub(crate) record: PodRecord,
    pub(crate) notes: Notes,
    /// Whether the record and the notes are in the journal.
    pub(crate) journalled: bool,
    /// Whether the node has accepted the pod, now or earlier.
    pub(crate) admitted: bool,
    /// Whether the pod comes from a manifest of the node. Its annotations do not prove that.
    pub(crate) is_static: bool,
    /// Tasks that the executor holds.
    pub(crate) found: Vec<TaskId>,
    pub(crate) updates: watch::Receiver<PodUpdate>,
    pub(crate) signal: Arc<PodSignal>,
}

/// Runs one pod according to its object.
#[derive(Debug)]
pub(crate) struct PodWorker {
    pub(super) node: Arc<NodeContext>,
    pub(super) managers: Arc<Managers>,
    pub(super) executor: Option<SharedExecutor>,
    pub(super) updates: watch::Receiver<PodUpdate>,
    pub(super) signal: Arc<PodSignal>,
    admitted: bool,
    pub(super) is_static: bool,
    pub(super) guard: Arc<PodGuard>,
    /// Why the pod is set aside, while it is.
    pub(super) set_aside: Option<String>,
    pub(super) desired: DesiredPod,
    pub(super) history: History,
    /// The current journal entry.
    journalled: Option<Entry>,
    pub(super) statuses: ContainerStatuses,
    pub(super) operations: Operations,
    pub(super) volumes: PodVolumes,
    pub(super) volume_updates: VolumeUpdater,
    /// Set while the volumes are being updated.
    pub(super) volume_work: Option<Arc<Work>>,
    pub(super) probes: ProbeManager,
    pub(super) failover: Option<Failover>,
    pub(super) resize: Resize,
    messages: TerminationMessages,
    reporter: StatusReporter,
    pub(super) retry: RetryBackoff,
    /// The span of the pod's termination, while that lasts.
    pub(super) stopping: Option<Span>,
}

impl PodWorker {
    pub(crate) fn new(config: WorkerConfig) -> Self {
        let WorkerConfig { node, managers, executor, record, notes, .. } = config;
        let (clock, now) = (node.seams.clock.clone(), node.seams.clock.now());
        let (wall, back_off) = (clock.wall().as_millis(), &node.options.restart_back_off);
        let volumes =
            PodVolumes::new(node.clone(), managers.clone(), record.uid.clone(), executor.as_ref());
        let guard = managers.crashes.of(&record.uid);
        let operations = Operations::new(Arc::clone(&guard), record.namespace.clone());
        let entry = Entry { record, notes };
        let mut history = History::from_record(entry.record.clone(), back_off, now, wall);
        history.notes.clone_from(&entry.notes);
        Self {
            journalled: config.journalled.then_some(entry),
            volume_updates: VolumeUpdater::new(volumes.clone()),
            volumes,
            history,
            statuses: ContainerStatuses::new(config.found, node.options.resync, now),
            probes: ProbeManager::new(&node, executor.clone()),
            failover: None,
            resize: Resize::default(),
            messages: TerminationMessages::default(),
            reporter: StatusReporter::new(now),
            desired: DesiredPod::default(),
            operations,
            volume_work: None,
            set_aside: None,
            guard,
            is_static: config.is_static,
            retry: RetryBackoff::default(),
            stopping: None,
            node,
            managers,
            executor,
            updates: config.updates,
            signal: config.signal,
            admitted: config.admitted,
        }
    }

    /// Runs until the pod is released or the agent stops.
    pub(crate) async fn run(mut self) {
        if !self.admitted {
            self.admit().await;
        }
        self.updates.mark_changed();
        loop {
            let changed = self.signal.take();
            if self.update(changed) {
                return self.detach().await;
            }
            self.allocate();
            let now = self.now();
            if self.volume_updates.take_due(now) || changed.sources {
                self.operations.want_volume_turn(self.has_volumes_in_use());
            }
            self.statuses.check_age(now);
            self.relist().await;
            self.renew_address();
            self.replace_resized();
            let (record, pod_ip) = (&self.history.record, self.pod_ip());
            self.probes.sync(&self.desired, record, &self.statuses, pod_ip, self.gate());
            if let Some((failover, pod)) = self.failover.as_ref().zip(self.desired.pod.as_deref()) {
                failover.observe(pod);
            }
            let deadline = self.check_deadline();
            // A container that starts now would be stopped again immediately.
            let is_over = is_over(&self.desired.plan, &self.history);
            let stops = self.ends() || self.stop_within().is_some();
            self.operations.cancel_starts(is_over || stops || self.history.notes.restarting_all);
            let mut wake = None;
            if let Some(decision) = self.decide_and_journal().await {
                wake = decision.wake;
                self.history = decision.history;
                let restarts_all = self.history.notes.restarting_all;
                self.operations.cancel_starts(is_over || stops || restarts_all);
                match self.act(decision.actions).await {
                    Progress::Released => return,
                    Progress::Made => continue,
                    Progress::None => {}
                }
                if self.resize_in_place().await {
                    continue;
                }
            }
            self.list_runs();
            self.check_set_aside();
            if let Some(pod) = self.desired.pod.clone() {
                self.messages.update(&self.node, &pod, &self.history.record).await;
            }
            let held = self.report().await;
            if self.retry.at().is_none() {
                // No failure has happened since the last retry.
                self.retry.succeeded();
            }
            let volumes = self.volume_updates.retry_at();
            let resize = self.resize.retry_at().filter(|at| *at > now);
            self.wait([wake, held, deadline, volumes, resize].into_iter().flatten().min()).await;
        }
    }

    /// Stops managing the pod and leaves it to the next agent.
    async fn detach(&mut self) {
        // A start may be waiting for the lock on the volumes.
        self.volume_updates.give_up();
        self.operations.want_volume_turn(false);
        // The next agent pulls the images. Tasks that are being created must exist before it lists
        // the tasks.
        self.operations.cancel_starts(true);
        self.operations.starts_finished().await;
    }

    pub(super) fn now(&self) -> Monotonic {
        self.node.seams.clock.now()
    }

    /// Whether the pod has to terminate for good.
    pub(super) fn ends(&self) -> bool {
        self.desired.deleting.is_some() || self.history.record.eviction.is_some()
    }

    /// Repeats the current step after an increasing wait.
    pub(super) fn retry_later(&mut self) {
        self.retry.failed(self.now());
    }

    /// Processes the changes. Returns whether the worker has to end.
    fn update(&mut self, changed: Changed) -> bool {
        if changed.tasks {
            self.statuses.mark_outdated();
        }
        // A pod that has terminated by itself is not marked as evicted afterwards.
        if let Some(new) = self.managers.pods.eviction(&self.history.record.uid) {
            let is_over = is_over(&self.desired.plan, &self.history);
            match &mut self.history.record.eviction {
                // After its deadline, a pod has its own grace period, which may be long.
                Some(first) => first.grace_seconds = first.grace_seconds.min(new.grace_seconds),
                none if !is_over => *none = Some(new),
                _ => {}
            }
        }
        if changed.sources {
            self.history.retry_failed_starts(self.now());
        }
        if !self.updates.has_changed().unwrap_or(false) {
            return false;
        }
        let update = self.updates.borrow_and_update().clone();
        match update {
            PodUpdate::Detach => return true,
            PodUpdate::Removed => {
                let own = Duration::from_secs(self.history.record.grace_seconds);
                self.desired.remove(if self.is_static { own } else { own.min(MAX_ORPHAN_GRACE) });
            }
            PodUpdate::Object(object) => self.update_object(&object),
        }
        false
    }

    fn update_object(&mut self, object: &Arc<Object>) {
        self.reporter.object_changed();
        let executor = match &self.executor {
            Some(executor) => Ok(executor.capabilities()),
            None => Err(self.node.no_executor(&self.history.record.executor).into()),
        };
        let former = self.desired.pod.clone();
        let Some(pod) = self.desired.update(object, executor) else { return };
        if let Some(former) = &former {
            self.reporter.compare(former, &pod, self.now());
        }
        self.history.restarts = read_restarts(&pod);
        self.resize.object_changed(object);
        self.guard.note_retry(object.metadata.annotations.get(RETRY).map_or("", String::as_str));
        let added = |pod: &Pod| Some(pod.spec.as_ref()?.ephemeral_containers.as_ref()?.len());
        if added(&pod) > former.as_deref().and_then(added).max(Some(MAX_CONTAINERS)) {
            let message =
                format!("Only the first {MAX_CONTAINERS} ephemeral containers are started");
            self.warn("", "TooManyContainers", message);
        }
        // The last report of an agent that lost its power may be committed only after this one has started.
        if pod.status.as_ref().is_some_and(is_terminal) {
            catch_up(&mut self.history.record, object);
        }
        if self.failover.is_none()
            && let Some(after) = quorate_kinds::failover::after(&object.metadata)
            && let Some(executor) = self.executor.clone()
        {
            let (node, managers) = (self.node.clone(), self.managers.clone());
            let known = (&self.history.record, pod.status.as_ref());
            self.failover = Some(Failover::new(node, managers, executor, known, after));
        }
        match former {
            None => {
                self.probes.resume(pod.status.as_ref());
                if !self.history.record.containers.is_empty() {
                    // The sources may have changed while no agent was running.
                    self.signal.sources_changed();
                }
            }
            // Containers may see labels and annotations as files.
            Some(former) if is_renamed(&former, &pod) => self.signal.sources_changed(),
            Some(_) => {}
        }
        if self.history.record.pod_ip.is_none() && !on_host_network(&pod) {
            self.allocate_address();
        }
    }

    fn has_volumes_in_use(&self) -> bool {
        self.desired.deleting.is_none() && self.statuses.may_run()
    }

    /// Updates the volumes of running containers after a change of their sources.
    fn update_volumes(&mut self, work: Arc<Work>) {
        let Some(pod) = self.allocated_pod().filter(|_| self.has_volumes_in_use()) else { return };
        self.volume_work = Some(work);
        self.volume_updates.update(pod, self.pod_ip());
    }

    async fn relist(&mut self) {
        let (record, redactor) = (&self.history.record, self.redactor());
        let executor =
            self.executor.as_ref().ok_or_else(|| self.node.no_executor(&record.executor).into());
        let redact = |container: &str, text: &str| redactor.redact(container, text);
        if self.statuses.relist(executor, record, &redact).await == Some(false) {
            self.retry_later();
            if self.retry.is_lasting()
                && let Some(why) = self.statuses.unreachable()
            {
                self.warn("", "FailedSync", format!("error syncing pod, trying again: {why}"));
            }
        }
    }

    fn observation(&self) -> Observation {
        Observation {
            tasks: self.statuses.tasks().clone(),
            busy: self.statuses.starting().clone(),
            unhealthy: self.probes.unhealthy(),
            unstarted: self.probes.unstarted(),
            deleting: self.desired.deleting,
            paused: self.stop_within(),
            wall_ms: self.node.seams.clock.wall().as_millis(),
        }
    }

    /// Set if the containers have to stop for now, because the machine reboots or the pod's address
    /// belongs to a former range: the grace period.
    pub(super) fn stop_within(&self) -> Option<Duration> {
        let is_fenced = bug("agent-stops-pods-without-servers")
            && self.node.status.borrow().lease == crate::LeaseState::Lost;
        let stops = self.has_former_address() || is_fenced;
        let suspension = self.managers.pods.suspension(&self.history.record.uid);
        suspension.or_else(|| stops.then(|| Duration::from_secs(self.history.record.grace_seconds)))
    }

    /// Decides what to do and writes the record to the journal. If writing fails, returns only what
    /// must not wait, if anything.
    async fn decide_and_journal(&mut self) -> Option<Decision> {
        let back_off = self.node.options.restart_back_off;
        let observation = self.observation();
        let mut decision = {
            let (plan, ephemeral) = (self.plan(), &self.desired.ephemeral);
            decide_with(&plan, ephemeral, &self.history, &observation, &back_off, self.now())
        };
        let (record, notes) = (&decision.history.record, &decision.history.notes);
        let known = self.journalled.as_ref();
        if known.is_some_and(|known| known.record == *record && known.notes == *notes) {
            return Some(decision);
        }
        let entry = Entry { record: record.clone(), notes: notes.clone() };
        if let Err(error) = self.managers.journal.write(&entry).await {
            tracing::warn!(pod = %record.name, %error, "cannot write the journal, so no container is started");
            // A terminating pod starts no more containers, and may be the reason why the disk is
            // full.
            let ends = self.desired.deleting.is_some() || record.eviction.is_some();
            self.retry_later();
            if ends {
                return Some(decision);
            }
            // A pod that must not run at present has to stop. Its tasks stay until it is recorded how
            // they ended.
            decision.actions.retain(|action| matches!(action, Action::Stop(..)));
            return observation.paused.is_some().then_some(decision);
        }
        self.journalled = Some(entry);
        Some(decision)
    }

    /// Reports the pod's status if it has changed. If the report is held back, returns until when.
    async fn report(&mut self) -> Option<Monotonic> {
        let pod = self.desired.pod.clone()?;
        if let Some(until) =
            self.reporter.held_until(!self.statuses.starting().is_empty(), self.now())
        {
            return Some(until);
        }
        let status = self.changed_status(&pod)?;
        let (record, is_terminating) = (&self.history.record, self.desired.deleting.is_some());
        // Until the API shows the pod's end or its deletion, only the journal keeps it from running again.
        if is_terminal(&status)
            && !(is_terminating || pod.status.as_ref().is_some_and(is_terminal))
            && let Some(entry) = &self.journalled
            && let Err(error) = self.managers.journal.sync(entry).await
        {
            tracing::error!(pod = %record.name, %error, "cannot sync the journal");
            // An eviction is reported anyway: its cause may be this disk, and the pod has to be replaced elsewhere.
            if record.eviction.is_none() {
                self.warn("", "FailedSync", format!("cannot record the end of the pod: {error}"));
                self.reporter.object_changed();
                self.retry_later();
                return None;
            }
        }
        self.managers.statuses.set_pod_status(record, status, is_terminating);
        None
    }

    fn changed_status(&mut self, pod: &Pod) -> Option<PodStatus> {
        let seen = self.observation();
        let view = View {
            plan: &self.desired.plan,
            history: &self.history,
            seen: &seen,
            health: &|name| self.probes.health(name),
            pod_ip: Some(self.published_ip()),
            host_ip: self.node.options.host_ip(),
        };
        let complete = |status: &mut PodStatus, before: &PodStatus| {
            self.messages.add_to(status, &self.history.record);
            if let Some(failover) = &self.failover {
                failover.add_condition(status, before);
            }
            self.resize.add_conditions(status, view, before);
            if let Some(why) = &self.set_aside {
                set_aside::add_condition(status, why, before, seen.wall_ms);
            }
        };
        self.reporter.next(&self.node, view, &self.desired.ephemeral, pod, complete)
    }

    /// Reports how a pod has ended, before its deletion is confirmed.
    pub(super) async fn report_end(&mut self) {
        let Some(pod) = self.desired.pod.clone() else { return };
        if matches!(*self.updates.borrow(), PodUpdate::Removed) {
            return;
        }
        self.messages.update(&self.node, &pod, &self.history.record).await;
        self.report().await;
        let clock = self.node.seams.clock.clone();
        let written = self.managers.statuses.written(&self.history.record.uid);
        if timeout(&*clock, self.managers.lease.time_limit(LAST_STATUS), written).await.is_none() {
            tracing::info!(pod = %self.history.record.name, "cannot write the last status of a pod");
        }
    }

    /// Publishes the pod's runs for logs, exec and metrics.
    fn list_runs(&self) {
        let record = &self.history.record;
        let ends =
            record.eviction.is_some() || self.managers.pods.suspension(&record.uid).is_some();
        let over =
            (ends && self.statuses.none_alive()) || is_over(&self.desired.plan, &self.history);
        self.managers.pods.list_runs(&self.history.record, &self.history.notes, over);
    }

    /// Waits for anything that may lead to another decision.
    async fn wait(&mut self, wake: Option<Monotonic>) {
        let next_relist = self.statuses.next_relist(self.now());
        let until = [wake, self.retry.at()].into_iter().flatten().fold(next_relist, Monotonic::min);
        let (sleep, pod_ip) = (self.node.seams.clock.sleep_until(until), self.pod_ip());
        let redactor = self.redactor();
        tokio::select! {
            biased;
            changed = self.updates.changed() => {
                if changed.is_err() {
                    // The supervisor was dropped without a `Detach`: the agent was killed.
                    std::future::pending::<()>().await;
                }
                // `changed` has marked the update as seen, but `update` still has to process it in
                // the next round.
                self.updates.mark_changed();
            }
            () = self.signal.received() => {}
            () = self.volume_updates.finished() => self.volume_work = None,
            failed = self.probes.update(pod_ip, &redactor) => {
                if let Some(report) = failed {
                    self.record_probe(&report);
                }
            }
            finished = self.operations.finished() => {
                self.operation_finished(finished);
                // One decision follows all that have finished, not one for each container.
                while let Some(finished) = self.operations.finished().now_or_never() {
                    self.operation_finished(finished);
                }
            }
            () = sleep => {
                if self.retry.take_due(self.node.seams.clock.now()) {
                    self.statuses.mark_outdated();
                }
                if self.lacks_address() {
                    // This makes the next round process the object again, and try to allocate an
                    // address.
                    self.updates.mark_changed();
                }
            }
        }
    }

    fn operation_finished(&mut self, finished: Finished) {
        match finished {
            Finished::Start(task, StartOutcome::Started(started, image_id)) => {
                self.history.notes.note_image_id(&task.name, image_id);
                self.statuses.start_succeeded(task, started);
            }
            Finished::Start(task, StartOutcome::Cancelled) => self.statuses.start_failed(&task),
            Finished::Start(task, StartOutcome::Failed(why)) => self.start_failed(&task, why),
            Finished::Stop(task, outcome) => self.stop_finished(&task, outcome),
            Finished::VolumeTurn(work) => self.update_volumes(work),
            Finished::Settled | Finished::EarlyHook => {}
        }
    }

    fn start_failed(&mut self, task: &TaskId, mut start_failure: StartFailure) {
        self.statuses.start_failed(task);
        start_failure.message = match start_failure.reason {
            // The name of an image is not expanded, and may well be the value of a Secret, too.
            PULL_FAILED => printable(&start_failure.message),
            _ => self.redactor().redact(&task.name, &start_failure.message),
        };
        tracing::info!(%task, reason = start_failure.reason, message = %start_failure.message, "cannot start a container");
        if start_failure.reason == POST_START_FAILED {
            let message = start_failure.message.clone();
            self.warn(&task.name, "FailedPostStartHook", message);
        }
        let (back_off, now) = (self.node.options.restart_back_off, self.now());
        self.history.note_start_failure(&task.name, start_failure, &back_off, now);
    }
}

/// Whether the labels or annotations of a pod have changed.
fn is_renamed(former: &Pod, pod: &Pod) -> bool {
    let (former, now) = (&former.metadata, &pod.metadata);
    (&former.labels, &former.annotations) != (&now.labels, &now.annotations)
}
