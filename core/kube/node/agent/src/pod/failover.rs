//! The deadline of a pod that asks for failover (see [`quorate_kinds::failover`]).
//!
//! The executor kills the pod at its deadline. The agent only postpones that, after each renewal of
//! the node's lease, so nothing here has to work for the pod to end.
//!
//! Invariant: the node controller cannot have removed a pod before its deadline. The controller first
//! marks the pod as deleted, then reads the lease, and removes the pod only if that renewal is older
//! than the pod's time. So a renewal counts if it was confirmed before the previous deadline, or if
//! the pod, read after it, is not marked. The first renewal of another Lease always needs that read:
//! servers from before a restore do not see it.

use super::Managers;
use super::start::cancelled;
use crate::base::time::time;
use crate::context::NodeContext;
use crate::lifecycle::status::ContainerEvent;
use quorate_executor::{Error, SharedExecutor, Started, TaskId};
use quorate_kinds::failover::CONDITION;
use quorate_kinds::k8s_openapi::api::core::v1::{Pod, PodCondition, PodStatus};
use quorate_kinds::restore::HELD;
use quorate_seams::{Clock, Monotonic, Task, bug, spawn, timeout};
use quorate_supervisor::machine::PodRecord;
use quorate_types::{GroupKind, Uid};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How often the lease is renewed within a pod's time, at least.
const RENEWALS: u32 = 4;

/// Whether the containers of a pod may start.
#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    /// Not yet: no renewal has counted.
    Pending,
    /// With this deadline, a boot time.
    Until(Monotonic),
    /// Without a deadline, once the pod's condition says that there is none.
    Unsupported { why: String, published: bool },
}

/// Extends the deadline of a pod until it is dropped.
#[derive(Debug)]
pub(super) struct Failover {
    node: Arc<NodeContext>,
    managers: Arc<Managers>,
    pod: Uid,
    after: Duration,
    state: watch::Sender<State>,
    /// No container can be running without a deadline, although the executor has not said so yet.
    assumed: bool,
    _extender: Option<Task<()>>,
}

impl Failover {
    pub(super) fn new(
        node: Arc<NodeContext>,
        managers: Arc<Managers>,
        executor: SharedExecutor,
        (record, shown): (&PodRecord, Option<&PodStatus>),
        after: Duration,
    ) -> Self {
        let state = watch::Sender::new(State::Pending);
        let extender = if executor.capabilities().deadlines {
            let (node, record, state) = (node.clone(), record.clone(), state.clone());
            let managers = managers.clone();
            managers.lease.request_interval(record.uid.clone(), after / RENEWALS);
            Some(spawn(Extender { node, managers, executor, record, after, state }.run()))
        } else {
            let why = format!("executor {} does not support deadlines", executor.kind());
            state.send_replace(State::Unsupported { why, published: false });
            None
        };
        // The node controller assumes the same of a pod without a start time. A first status that had
        // that time but no condition would keep the pod from ever failing over.
        let is_unreported = shown.is_none_or(|status| status.start_time.is_none());
        let (pod, assumed) = (record.uid.clone(), record.containers.is_empty() || is_unreported);
        Self { node, managers, pod, after, state, assumed, _extender: extender }
    }

    /// Takes note of the condition that the API shows.
    pub(super) fn observe(&self, pod: &Pod) {
        let is_false = shown(pod.status.as_ref()).is_some_and(|it| it.status == "False");
        self.state.send_if_modified(|state| match state {
            State::Unsupported { published, .. } => {
                std::mem::replace(published, is_false) != is_false
            }
            _ => false,
        });
    }

    /// Adds the pod's condition to its status. It is left as it was while the answer is not known.
    pub(super) fn add_condition(&self, status: &mut PodStatus, before: &PodStatus) {
        let was_false = shown(Some(before)).is_some_and(|old| old.status == "False");
        let (holds, reason, message) = match &*self.state.borrow() {
            State::Pending if was_false || !self.assumed => return,
            State::Pending | State::Until(_) => {
                let seconds = self.after.as_secs();
                let message =
                    format!("The pod is killed {seconds} s after its node last renewed its lease.");
                ("True", "DeadlineEnforced", message)
            }
            State::Unsupported { why, .. } => {
                ("False", "DeadlineUnsupported", format!("The pod does not fail over: {why}."))
            }
        };
        let same = shown(Some(before)).filter(|old| old.status == holds);
        let since = same.and_then(|old| old.last_transition_time.clone());
        let now = || time(self.node.seams.clock.wall().as_millis());
        status.conditions.get_or_insert_default().push(PodCondition {
            type_: CONDITION.to_owned(),
            status: holds.to_owned(),
            reason: Some(reason.to_owned()),
            message: Some(message),
            last_transition_time: Some(since.unwrap_or_else(now)),
            ..PodCondition::default()
        });
    }

    pub(super) fn gate(&self) -> StartGate {
        StartGate(self.state.subscribe())
    }
}

impl Drop for Failover {
    fn drop(&mut self) {
        self.managers.lease.release_interval(&self.pod);
    }
}

fn shown(status: Option<&PodStatus>) -> Option<&PodCondition> {
    status?.conditions.as_ref()?.iter().find(|condition| condition.type_ == CONDITION)
}

/// Holds back the start of a container until its pod may run.
#[derive(Clone, Debug)]
pub(super) struct StartGate(watch::Receiver<State>);

impl StartGate {
    /// Starts a created task, with the pod's deadline if it has one; `None` if that is cancelled first.
    pub(super) async fn start(
        &mut self,
        executor: &SharedExecutor,
        task: &TaskId,
        clock: &dyn Clock,
        cancel: &mut watch::Receiver<bool>,
    ) -> Option<Result<Started, Error>> {
        let is_open = |state: &State| match state {
            State::Pending => false,
            State::Until(deadline) => clock.boot_time() < *deadline,
            State::Unsupported { published, .. } => *published,
        };
        let open = async { self.0.wait_for(is_open).await.map(|state| state.clone()) };
        let state = tokio::select! {
            biased;
            () = cancelled(cancel) => return None,
            state = open => state.ok()?,
        };
        let State::Until(first) = state else { return Some(executor.start(task).await) };
        let started = executor.start_until(task, first.0).await;
        // The extension may have reached the executor before the start did.
        let state = self.0.borrow().clone();
        if let State::Until(latest) = state
            && latest > first
            && let Err(error) = executor.extend_deadline(&task.pod, latest.0).await
        {
            tracing::info!(%task, %error, "cannot extend the deadline of a container");
        }
        Some(started)
    }
}

/// Turns renewals of the lease into deadlines.
struct Extender {
    node: Arc<NodeContext>,
    managers: Arc<Managers>,
    executor: SharedExecutor,
    record: PodRecord,
    after: Duration,
    state: watch::Sender<State>,
}

impl Extender {
    async fn run(self) {
        let mut renewals = self.managers.lease.renewals();
        renewals.mark_changed();
        let mut previous: Option<Monotonic> = None;
        let mut generation = 0;
        while renewals.changed().await.is_ok() {
            let Some(renewal) = *renewals.borrow_and_update() else { continue };
            let is_new = std::mem::replace(&mut generation, renewal.generation) != generation;
            let has_passed = |deadline: Monotonic| deadline <= renewal.confirmed;
            if is_new || previous.is_none_or(has_passed) {
                if previous.take().is_some_and(has_passed) {
                    self.report_expiry();
                }
                if !bug("agent-extends-the-deadline-of-a-removed-pod") && !self.is_wanted().await {
                    continue;
                }
            }
            if bug("agent-extends-no-deadline") && previous.is_some() {
                continue;
            }
            let deadline = renewal.sent + self.after;
            previous = Some(deadline);
            // Once the executor is known to have deadlines, starts learn of the new one first, so that
            // none of them misses it.
            if matches!(*self.state.borrow(), State::Until(_)) {
                self.state.send_replace(State::Until(deadline));
            }
            let state = match self.executor.extend_deadline(&self.record.uid, deadline.0).await {
                Ok(()) => State::Until(deadline),
                Err(error @ Error::Unsupported { .. }) => {
                    State::Unsupported { why: error.to_string(), published: false }
                }
                Err(error) => {
                    tracing::warn!(pod = %self.record.name, %error, "cannot extend the pod's failover deadline");
                    continue;
                }
            };
            let is_final = matches!(state, State::Unsupported { .. });
            if self.state.send_replace(state) == State::Pending || is_final {
                self.managers.pods.notify(&self.record.uid);
            }
            if is_final {
                return;
            }
        }
    }

    /// Whether the store has this pod, and has marked it neither as deleted nor as held.
    async fn is_wanted(&self) -> bool {
        let (kind, key) = (GroupKind::new("", "Pod"), self.record.key());
        let read = self.node.objects.get(&kind, &key);
        let pod = timeout(&*self.node.seams.clock, self.after / RENEWALS, read).await;
        pod.and_then(Result::ok).is_some_and(|pod| {
            pod.metadata.uid.as_ref() == Some(&self.record.uid)
                && !pod.metadata.is_deleting()
                && !pod.metadata.annotations.contains_key(HELD)
        })
    }

    fn report_expiry(&self) {
        let seconds = self.after.as_secs();
        let message = format!(
            "The node did not renew its lease for {seconds} s, so the pod's containers were killed"
        );
        let event = ContainerEvent::warning("", "FailoverDeadlineExceeded", message);
        self.node.events.record(&self.record, event);
    }
}
