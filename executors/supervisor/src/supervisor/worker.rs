//! The worker of one program: it observes the tasks, decides, writes the journal, acts and reports.
//!
//! Invariants: a decision's record is in the journal before any of its actions begins. A program is reported as ended
//! only when no task of it is left, and the journal is synced. After an error, the same step is repeated.

use super::node::Node;
use super::published::Published;
use super::report::{Facts, STOPPED};
use super::slot::{Desired, Slot, View};
use super::{removal, start};
use crate::container_statuses::ContainerStatuses;
use crate::journal::{Entry, Launch};
use crate::logs::on_disk;
use crate::machine::{
    Action, ContainerRecord, Eviction, History, Notes, Observation, PodPlan, PodRecord,
    StartFailure, StopRequest, decide, is_over,
};
use crate::probe::{Health, ProbeReport, ProbeSet};
use crate::program::TASK;
use crate::retry::RetryBackoff;
use crate::support::BoxError;
use crate::{ProgramState, RestartPolicy, message};
use futures::FutureExt;
use futures::future::{BoxFuture, OptionFuture};
use quorate_executor::{Error, Observed, SharedExecutor, TaskConfig, TaskId};
use quorate_seams::{Monotonic, timeout};
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// How often tasks are observed without a hint.
const RELIST_INTERVAL: Duration = Duration::from_secs(30);
/// How long an adopted program may take to show its state and its health.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a healthy program with ports is shown as stopping before it gets its signal, so that routers learn of it.
const WITHDRAWAL: Duration = Duration::from_millis(200);
/// Number of probe results that can wait for the worker.
const REPORTS: usize = 4;
/// How long a shim may take to notice that its directory is gone, and to end its tasks.
const SHIM_EXIT_TIME: Duration = Duration::from_secs(10);
/// How long a task may take to end after its deadline.
const KILL_TIME: Duration = Duration::from_secs(1);
/// The length of a deadline that its record does not state.
const USUAL_DEADLINE: Duration = Duration::from_secs(120);
const SIGKILL: i32 = 9;

/// Runs until the program has ended. `entry` is what the journal has of it.
pub(super) async fn run(node: Arc<Node>, slot: Arc<Slot>, entry: Option<Entry>) {
    let mut refusal = record(&node, &slot).await.err();
    if refusal.is_none() {
        let (executor, found) = await_executor(&node, &slot).await;
        refusal =
            Worker::new(Arc::clone(&node), Arc::clone(&slot), executor, entry, found).run().await;
    }
    if let Some(reason) = refusal {
        tracing::warn!(program = slot.record.name, reason, "this machine refuses a program");
        // If the record stays, the next supervisor adopts the program, and its cluster stops it again.
        let _ = removal::erase(&node, &slot.record.uid).await;
        let mut slots = node.slots.lock();
        slots.remove(&slot);
        slots.refusals.insert(slot.record.name.clone(), reason);
        drop(slots);
        return publish(&node, &slot, |view| view.is_removed = true);
    }
    slot.view.send_modify(|view| view.is_finished = true);
}

/// Writes the record of a new program. The error is the reason to refuse the program.
async fn record(node: &Arc<Node>, slot: &Arc<Slot>) -> Result<(), String> {
    if slot.view.borrow().is_recorded {
        return Ok(());
    }
    let save = || {
        let own = (Arc::clone(node), Arc::clone(slot));
        on_disk(move || own.0.directory.save(&own.1.record))
    };
    if slot.may_be_refused {
        save().await.map_err(|error| node.note_disk_error(&error))?;
    } else {
        persist(node, slot, save).await;
    }
    publish(node, slot, |view| {
        view.is_recorded = true;
        view.status.message = None;
    });
    Ok(())
}

/// Repeats a step until it succeeds, and shows its error meanwhile.
pub(super) async fn persist<F: Future<Output = io::Result<()>>>(
    node: &Node,
    slot: &Slot,
    step: impl Fn() -> F,
) {
    let mut retry = RetryBackoff::default();
    while let Err(error) = step().await {
        publish(node, slot, |view| {
            view.status.message = Some(format!("the supervisor's disk fails: {error}"));
        });
        retry.failed(node.clock.now());
        node.clock.sleep_until(retry.at().unwrap_or_default()).await;
    }
}

/// Waits until the program's executor has listed its tasks. Returns those of this program.
async fn await_executor(node: &Node, slot: &Slot) -> (SharedExecutor, Vec<TaskId>) {
    let kind = &slot.record.executor;
    let explain = |reason: String| {
        publish(node, slot, |view| {
            view.is_settled = true;
            view.status.message = Some(reason);
        });
    };
    let Some(backend) = node.backend(kind) else {
        explain(format!("the supervisor no longer has the executor {kind}"));
        return pending().await;
    };
    let mut found = backend.found.subscribe();
    while found.borrow_and_update().is_none() {
        if timeout(&*node.clock, SETTLE_TIMEOUT, found.changed()).await.is_none() {
            explain(format!("executor {kind} does not list its tasks"));
        }
    }
    let own = found
        .borrow()
        .iter()
        .flatten()
        .filter(|task| task.pod == slot.record.uid)
        .cloned()
        .collect();
    (backend.executor.clone(), own)
}

pub(super) fn publish(node: &Node, slot: &Slot, change: impl FnOnce(&mut View)) {
    let has_changed = slot.view.send_if_modified(|view| {
        let before = view.clone();
        change(view);
        *view != before
    });
    if has_changed {
        node.changes.send_replace(());
    }
}

struct Worker {
    node: Arc<Node>,
    slot: Arc<Slot>,
    executor: SharedExecutor,
    receiver: watch::Receiver<Desired>,
    desired: Desired,
    plan: PodPlan,
    history: History,
    /// The current entry of the journal.
    journalled: Option<Entry>,
    statuses: ContainerStatuses,
    probes: ProbeSet,
    reports: mpsc::Receiver<ProbeReport>,
    preparation: Option<(TaskId, BoxFuture<'static, Result<TaskConfig, Error>>)>,
    /// When the current run exceeds its timeout, as a boot time.
    expires: Option<(TaskId, Monotonic)>,
    /// The latest deadline that the executor has accepted.
    extended: Option<Monotonic>,
    /// Until when a task may still run that its executor no longer knows.
    doubted_until: Option<Monotonic>,
    /// Why this machine gives up a program that has never been started.
    refusal: Option<String>,
    retry: RetryBackoff,
    /// Why the last step has failed.
    obstacle: Option<String>,
    remark: Option<String>,
    began: Monotonic,
}

impl Worker {
    fn new(
        node: Arc<Node>,
        slot: Arc<Slot>,
        executor: SharedExecutor,
        journalled: Option<Entry>,
        found: Vec<TaskId>,
    ) -> Self {
        let now = node.clock.now();
        let wall_ms = node.clock.wall().as_millis();
        let Entry { mut record, mut notes } = journalled.clone().unwrap_or_else(|| {
            let record = PodRecord::new(slot.record.uid.clone(), slot.record.executor.clone());
            let record =
                PodRecord { name: slot.record.name.clone(), accepted_ms: wall_ms, ..record };
            Entry { record, notes: Notes::default() }
        });
        record.raise_attempts(&found);
        notes.note_boot(&node.directory.boot, &record);
        let mut history = History::from_record(record, &node.back_off, now, wall_ms);
        history.notes = notes;
        let (sender, reports) = mpsc::channel(REPORTS);
        Self {
            receiver: slot.desired.subscribe(),
            desired: Desired::default(),
            plan: slot.record.program.to_plan(&slot.record.ports),
            history,
            journalled,
            statuses: ContainerStatuses::new(found, RELIST_INTERVAL, now),
            probes: ProbeSet::new(node.clock.clone(), Some(executor.clone()), sender),
            reports,
            preparation: None,
            expires: None,
            extended: None,
            doubted_until: None,
            refusal: None,
            retry: RetryBackoff::default(),
            obstacle: None,
            remark: None,
            began: now,
            node,
            slot,
            executor,
        }
    }

    /// Returns when the program has ended, or with the reason to refuse it.
    async fn run(mut self) -> Option<String> {
        loop {
            self.take_orders();
            self.observe().await;
            self.end_if_due().await;
            self.extend_deadline().await;
            let (actions, wake) = self.decide_and_journal().await;
            if self.refusal.is_some() && !self.statuses.may_run() && self.clear().await {
                return self.refusal;
            }
            if self.act(actions).await {
                continue;
            }
            if self.retry.at().is_none() {
                self.retry.succeeded();
                self.obstacle = None;
            }
            if self.history.freed {
                let ports = std::mem::take(&mut *self.slot.ports.lock());
                self.node.slots.lock().release_ports(ports.values());
                self.report();
                return None;
            }
            self.report();
            self.wait(wake).await;
        }
    }

    /// Whether the program has never been started, and its cluster can place it elsewhere.
    fn may_be_refused(&self) -> bool {
        self.slot.may_be_refused
            && !self.desired.is_stopping
            && !self.statuses.has_started(TASK)
            && !self.history.record.containers.get(TASK).is_some_and(ContainerRecord::has_run)
    }

    /// Removes what the executor has of a program that is refused. That fails if a task runs after all.
    async fn clear(&mut self) -> bool {
        let is_cleared =
            self.may_be_refused() && self.executor.remove_pod(&self.slot.record.uid).await.is_ok();
        if !is_cleared {
            self.refusal = None;
        }
        is_cleared
    }

    fn take_orders(&mut self) {
        let desired = self.receiver.borrow_and_update().clone();
        if desired.hints != self.desired.hints {
            self.statuses.mark_outdated();
        }
        self.desired = desired;
    }

    async fn observe(&mut self) {
        self.statuses.check_age(self.node.clock.now());
        if self.doubted_until.is_some_and(|until| until <= self.node.clock.now()) {
            self.statuses.mark_outdated();
        }
        let desired = &self.desired;
        let redact = |_: &str, text: &str| redact(desired, text);
        if self.statuses.relist(Ok(&self.executor), &self.history.record, &redact).await
            == Some(false)
        {
            self.retry.failed(self.node.clock.now());
        }
        self.doubt_absence();
        let statuses = &self.statuses;
        self.probes.retain(|task| statuses.is_running(task) || statuses.is_unreachable(task));
        let Some(task) = self.history.record.task(TASK) else { return };
        let Some(Observed::Running(started)) = statuses.tasks().get(&task) else { return };
        let program = &self.slot.record.program;
        if let Some(pid) = started.pid
            && program.has_tcp_check()
            && program.is_behind_proxy(self.executor.capabilities())
        {
            self.probes.set_gate(Arc::new(Published(pid)));
        }
        self.probes.watch(&task, &self.plan.main[0].probes, self.node.host, Health::default());
        if let Some(limit) = self.slot.record.program.job().timeout
            && self.expires.as_ref().is_none_or(|(known, _)| *known != task)
        {
            // Only the wall clock tells for how long an adopted task has run.
            let ran_ms = self.node.clock.wall().as_millis().saturating_sub(started.started_ms);
            let ran = Duration::from_millis(u64::try_from(ran_ms).unwrap_or_default());
            self.expires = Some((task, self.node.clock.boot_time() + limit.saturating_sub(ran)));
        }
    }

    /// An executor that has lost its records calls a task absent that may still run. Unless the machine has restarted,
    /// the task counts as unreachable until its deadline has certainly passed, or its shim has noticed the loss.
    fn doubt_absence(&mut self) {
        let record = &self.history.record;
        let Some(task) = record.task(TASK) else { return };
        let has_vanished = self.statuses.tasks().get(&task) == Some(&Observed::Absent)
            && record
                .containers
                .get(TASK)
                .is_some_and(|run| run.started.is_some() && run.ended.is_none())
            && !self.history.notes.is_from_before_reboot(TASK)
            && self.executor.capabilities().survives_agent;
        if !has_vanished {
            return;
        }
        let now = self.node.clock.now();
        let extras = &self.slot.record.extras;
        let wait = match extras.has_deadline {
            true => extras.deadline_length.unwrap_or(USUAL_DEADLINE) + KILL_TIME,
            false => SHIM_EXIT_TIME,
        };
        if now < *self.doubted_until.get_or_insert(now + wait) {
            let reason =
                format!("its executor has lost its record, so it may run on for up to {wait:?}");
            self.statuses.doubt(task, reason);
        }
    }

    /// Ends the program for good if it is told to stop, or if its only run cannot begin in time.
    async fn end_if_due(&mut self) {
        if self.history.record.eviction.is_some() || is_over(&self.plan, &self.history) {
            return;
        }
        let (reason, message, grace) = if self.desired.is_stopping {
            (STOPPED, String::new(), self.plan.grace)
        } else if self.gives_up_at().is_some_and(|at| at <= self.node.clock.now()) {
            let limit = self.slot.record.program.job().start_timeout;
            let cause = self.slot.view.borrow().status.message.clone();
            let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
            ("StartTimeout", format!("it has not started within {limit:?}{cause}"), Duration::ZERO)
        } else {
            return;
        };
        let grace_seconds = grace.as_secs().saturating_add(u64::from(grace.subsec_nanos() > 0));
        self.history.record.eviction =
            Some(Eviction { reason: reason.to_owned(), message, grace_seconds });
        self.probes.wind_down();
        if let Some((task, _)) = self.preparation.take() {
            self.statuses.start_failed(&task);
            self.observe().await;
        }
        if self.slot.view.borrow().status.is_healthy && !self.slot.record.ports.is_empty() {
            self.report();
            self.node.clock.sleep(WITHDRAWAL.min(grace)).await;
        }
    }

    /// When a program that is never restarted counts as failed, unless it has started.
    fn gives_up_at(&self) -> Option<Monotonic> {
        let has_run =
            self.history.record.containers.get(TASK).is_some_and(ContainerRecord::has_run);
        let is_waiting =
            !has_run && !self.statuses.may_run() && self.history.record.eviction.is_none();
        let limit = self.slot.record.program.job().start_timeout;
        (self.plan.restart == RestartPolicy::Never && is_waiting).then(|| self.began + limit)
    }

    /// When the running task exceeds its timeout, as a boot time.
    fn expiry(&self) -> Option<Monotonic> {
        self.expires.as_ref().filter(|(task, _)| self.statuses.is_running(task)).map(|(_, at)| *at)
    }

    async fn extend_deadline(&mut self) {
        if !self.statuses.may_run() {
            return;
        }
        let Some(granted) = self.desired.deadline else { return };
        let deadline = self.expiry().map_or(granted, |expiry| expiry.min(granted));
        if self.extended < Some(deadline) {
            match self
                .executor
                .extend_deadline(
                    &self.slot.record.uid,
                    self.node.on_clock_of(&self.executor, deadline),
                )
                .await
            {
                Ok(()) => self.extended = Some(deadline),
                Err(error) => self.fail(&format!("cannot extend its deadline: {error}")),
            }
        }
    }

    /// Returns the actions, and when to decide again. If the journal cannot be written, only a program that has to end
    /// has any.
    async fn decide_and_journal(&mut self) -> (Vec<Action>, Option<Monotonic>) {
        let mut seen = Observation {
            tasks: self.statuses.tasks().clone(),
            busy: self.statuses.starting().clone(),
            unhealthy: self.probes.unhealthy().cloned().collect(),
            wall_ms: self.node.clock.wall().as_millis(),
            ..Observation::default()
        };
        let mut plan = self.plan.clone();
        if self.expiry().is_some_and(|at| at <= self.node.clock.boot_time()) {
            seen.unhealthy.insert(TASK.to_owned());
            plan.grace = Duration::ZERO;
        }
        if !seen.unhealthy.is_empty() {
            self.history.notes.interrupt(TASK);
        }
        let decision =
            decide(&plan, &self.history, &seen, &self.node.back_off, self.node.clock.now());
        let entry = Entry {
            record: decision.history.record.clone(),
            notes: decision.history.notes.clone(),
        };
        if self.journalled.as_ref() != Some(&entry) {
            match self.node.journal.write(&entry).await {
                Ok(()) => self.journalled = Some(entry),
                Err(error) => {
                    if self.may_be_refused() {
                        self.refusal = Some(self.node.note_disk_error(&error));
                    }
                    self.fail(&format!("cannot write the journal: {error}"));
                    if entry.record.eviction.is_none() {
                        return (Vec::new(), None);
                    }
                }
            }
        }
        self.history = decision.history;
        (decision.actions, decision.wake)
    }

    /// Returns whether something was done, so that a new decision is due.
    async fn act(&mut self, actions: Vec<Action>) -> bool {
        let has_actions = !actions.is_empty();
        for action in actions {
            if let Err(error) = self.carry_out(action).await {
                self.fail(&error.to_string());
                return false;
            }
        }
        has_actions
    }

    async fn carry_out(&mut self, action: Action) -> Result<(), BoxError> {
        match action {
            Action::Start(task) => {
                if task.attempt > 0 && self.node.replace_taken_ports(&self.slot).await? {
                    self.plan = self.slot.record.program.to_plan(&self.slot.ports.lock());
                }
                self.statuses.start_began(TASK);
                let prepared = start::prepare(
                    self.node.clone(),
                    self.slot.clone(),
                    self.executor.clone(),
                    task.clone(),
                );
                self.preparation = Some((task, prepared.boxed()));
            }
            Action::Stop(task, how) => {
                self.executor.stop(&task, how).await?;
                self.history.note_stop(task, StopRequest { how, at: self.node.clock.now() });
                if let Some(failure) =
                    self.probes.health(TASK).and_then(|health| health.failed.as_ref())
                {
                    self.remark = Some(format!("Its check had failed: {failure}"));
                }
            }
            Action::Remove(task) => {
                if self.history.record.eviction.is_none() {
                    self.remark = self.executor.exit_hint(&task).await.or(self.remark.take());
                }
                if self.has_met_its_deadline(&task) {
                    tracing::warn!(
                        program = self.slot.record.name,
                        "a program was killed at its deadline"
                    );
                    self.remark =
                        Some("Its deadline had passed without word from a leader".to_owned());
                }
                self.executor.remove(&task).await?;
                self.statuses.removed(task, &self.history.record);
            }
            Action::Free | Action::Release => {
                self.executor.remove_pod(&self.slot.record.uid).await?;
                // The removal of the record is synced instead, and may be what a full disk waits for.
                if !self.desired.is_removing {
                    self.node.journal.sync(&self.entry()).await?;
                }
                self.history.note_freed();
            }
        }
        Ok(())
    }

    /// Whether a task was killed while it had no deadline left. Executors report that like any other kill.
    fn has_met_its_deadline(&self, task: &TaskId) -> bool {
        let Some(Observed::Exited(exit)) = self.statuses.tasks().get(task) else { return false };
        let is_killed = exit.signal == Some(SIGKILL) || exit.code == Some(128 + SIGKILL);
        let now = self.node.clock.boot_time();
        is_killed
            && self.slot.record.extras.has_deadline
            && self.history.record.eviction.is_none()
            && self.extended.is_none_or(|deadline| deadline <= now)
            && self.expires.as_ref().is_none_or(|(_, timeout)| *timeout > now)
    }

    async fn launch(&mut self, id: TaskId, prepared: Result<TaskConfig, Error>) {
        let once = (self.plan.restart == RestartPolicy::Never)
            .then(|| Launch { task: id.clone(), entry: self.entry() });
        let started = match prepared {
            Ok(task) => start::launch(&self.node, &self.slot, &self.executor, &task, once).await,
            Err(error) => Err(error),
        };
        let timeout = self.slot.record.program.job().timeout;
        self.expires = timeout.map(|limit| (id.clone(), self.node.clock.boot_time() + limit));
        self.doubted_until = None;
        self.extended = None;
        self.remark = None;
        let error = match started {
            Ok(started) => return self.statuses.start_succeeded(id, started),
            Err(error) => error,
        };
        self.statuses.start_failed(&id);
        let message = redact(&self.desired, &error.to_string());
        tracing::info!(program = self.slot.record.name, error = message, "cannot start a program");
        if self.may_be_refused() {
            self.refusal = self.node.note_start_error(&error);
        }
        // The executor has an exit record after `Error::Start`.
        if self.plan.restart == RestartPolicy::Never
            && !error.is_transient()
            && !matches!(error, Error::Start { .. })
        {
            let reason = "StartFailed".to_owned();
            self.history.record.eviction =
                Some(Eviction { reason, message: message.clone(), grace_seconds: 0 });
        }
        let failure = StartFailure { reason: "RunContainerError", message };
        self.history.note_start_failure(TASK, failure, &self.node.back_off, self.node.clock.now());
    }

    fn report(&self) {
        let is_preparing = self.preparation.is_some();
        let obstacle = if is_preparing && self.desired.program.is_none() {
            Some("it waits for its secrets")
        } else if is_preparing && !start::may_run(&self.node, &self.slot, &self.desired) {
            Some("it waits for the leader to give it a deadline")
        } else {
            self.obstacle.as_deref()
        };
        let health = self.probes.health(TASK);
        let facts = Facts {
            history: &self.history,
            statuses: &self.statuses,
            health,
            timeout: self.slot.record.program.job().timeout,
            obstacle,
            remark: self.remark.as_deref(),
        };
        let mut status = facts.status();
        let ports = self.slot.ports.lock().clone().into_iter();
        status.ports =
            ports.map(|(name, port)| (name, SocketAddr::new(self.node.host, port))).collect();
        let awaits_check = status.state == ProgramState::Running
            && health.is_none_or(|it| !it.ready && it.message.is_none() && it.failed.is_none());
        let is_settled = !awaits_check || self.node.clock.now() >= self.began + SETTLE_TIMEOUT;
        publish(&self.node, &self.slot, |view| {
            view.attempt = status.restarts;
            view.status = status;
            view.is_settled |= is_settled;
        });
    }

    /// Waits for anything that may lead to another decision or status.
    async fn wait(&mut self, wake: Option<Monotonic>) {
        let clock = self.node.clock.clone();
        let now = clock.now();
        let expiry = self.expiry().map(|at| now + (at - clock.boot_time())).filter(|at| *at > now);
        let settled = (!self.slot.view.borrow().is_settled).then(|| self.began + SETTLE_TIMEOUT);
        let relist = (!self.history.freed).then(|| self.statuses.next_relist(now));
        let doubted = self.doubted_until.filter(|until| *until > now);
        let due = [wake, expiry, doubted, settled, relist, self.gives_up_at(), self.retry.at()]
            .into_iter()
            .flatten()
            .min();
        let prepared = OptionFuture::from(self.preparation.as_mut().map(|(_, prepared)| prepared));
        tokio::select! {
            biased;
            _ = self.receiver.changed() => {}
            Some(prepared) = prepared => {
                if let Some((task, _)) = self.preparation.take() {
                    self.take_orders();
                    self.launch(task, prepared).await;
                }
            }
            Some(report) = self.reports.recv() => {
                let message = redact(&self.desired, &report.message);
                self.probes.note(ProbeReport { message, ..report }, self.node.host);
            }
            Some(()) = OptionFuture::from(due.map(|at| clock.sleep_until(at))) => {
                if self.retry.take_due(clock.now()) {
                    self.statuses.mark_outdated();
                }
            }
        }
    }

    fn entry(&self) -> Entry {
        Entry { record: self.history.record.clone(), notes: self.history.notes.clone() }
    }

    /// Shows why a step has failed, and repeats it after an increasing wait.
    fn fail(&mut self, reason: &str) {
        let reason = redact(&self.desired, reason);
        tracing::info!(program = self.slot.record.name, reason, "a step has failed, trying again");
        self.obstacle = Some(reason);
        self.retry.failed(self.node.clock.now());
    }
}

/// A message without the program's secrets. Executors quote commands, and checks may print anything.
fn redact(desired: &Desired, text: &str) -> String {
    match &desired.program {
        Some(program) => message::redact(text, &program.secret_values()),
        None => "[withheld, because it may contain a secret]".to_owned(),
    }
}
