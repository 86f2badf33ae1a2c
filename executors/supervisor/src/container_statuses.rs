//! The observed state of a pod's containers.
//!
//! Unstable: only for Quorate's own crates.

use crate::machine::PodRecord;
use futures::future::join_all;
use quorate_executor::{ExitCause, Observed, SharedExecutor, Started, TaskId};
use quorate_seams::Monotonic;
use quorate_types::ContextError;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The last observation of all tasks of the pod, and when to repeat it.
///
/// Containers that are being started are left out: their tasks are in transition, and the start
/// itself reports its outcome.
#[derive(Debug, Default)]
pub struct ContainerStatuses {
    tasks: BTreeMap<TaskId, Observed>,
    starting: BTreeSet<String>,
    /// The containers that this agent has started at least once.
    started: BTreeSet<String>,
    outdated: bool,
    /// A relist has skipped containers that were being started. It is repeated after their start.
    relist_after_start: bool,
    relist_period: Duration,
    next_relist: Monotonic,
}

impl ContainerStatuses {
    /// The state of the tasks that the executor holds is still unknown.
    pub fn new(found: Vec<TaskId>, relist_period: Duration, now: Monotonic) -> Self {
        let unknown = |task| (task, Observed::Unreachable("not observed yet".to_owned()));
        let tasks = found.into_iter().map(unknown).collect();
        let next_relist = now + relist_period;
        Self { tasks, outdated: true, relist_period, next_relist, ..Self::default() }
    }

    /// All tasks that the executor may hold.
    pub fn tasks(&self) -> &BTreeMap<TaskId, Observed> {
        &self.tasks
    }

    /// The containers that are being started.
    pub fn starting(&self) -> &BTreeSet<String> {
        &self.starting
    }

    /// Whether this agent has started a container at least once.
    pub fn has_started(&self, container: &str) -> bool {
        self.started.contains(container)
    }

    pub fn is_running(&self, task: &TaskId) -> bool {
        matches!(self.tasks.get(task), Some(Observed::Running(_)))
    }

    pub fn is_unreachable(&self, task: &TaskId) -> bool {
        matches!(self.tasks.get(task), Some(Observed::Unreachable(_)))
    }

    /// Why the state of a task is unknown, if there is such a task.
    pub fn unreachable(&self) -> Option<&str> {
        self.tasks.values().find_map(|observed| match observed {
            Observed::Unreachable(why) => Some(why.as_str()),
            _ => None,
        })
    }

    /// Whether no container is running, being started or in an unknown state.
    pub fn none_alive(&self) -> bool {
        let ended = |task: &Observed| matches!(task, Observed::Absent | Observed::Exited(_));
        self.starting.is_empty() && self.tasks.values().all(ended)
    }

    /// Whether a container is running or in an unknown state.
    pub fn may_run(&self) -> bool {
        let may = |task: &Observed| matches!(task, Observed::Running(_) | Observed::Unreachable(_));
        self.tasks.values().any(may)
    }

    /// Makes the next relist observe the tasks again.
    pub fn mark_outdated(&mut self) {
        self.outdated = true;
    }

    /// When to relist even if no change was reported.
    pub fn next_relist(&mut self, now: Monotonic) -> Monotonic {
        if now >= self.next_relist {
            self.next_relist = now + self.relist_period;
        }
        self.next_relist
    }

    /// Marks the statuses as outdated if the periodic relist is due.
    pub fn check_age(&mut self, now: Monotonic) {
        self.outdated |= now >= self.next_relist;
    }

    /// Observes all tasks that may be alive if the statuses are outdated. `executor` is the pod's
    /// executor, or the reason why there is none. `redact` gets a container's name and a message. Returns whether the state of all tasks is known;
    /// `None` if nothing was outdated.
    pub async fn relist(
        &mut self,
        executor: Result<&SharedExecutor, ContextError>,
        record: &PodRecord,
        redact: &(dyn Fn(&str, &str) -> String + Sync),
    ) -> Option<bool> {
        if !std::mem::take(&mut self.outdated) {
            return None;
        }
        self.relist_after_start |= !self.starting.is_empty();
        let current = record.current_tasks();
        let known = self.tasks.keys().cloned();
        let tasks: BTreeSet<TaskId> =
            current.chain(known).filter(|task| !self.starting.contains(&task.name)).collect();
        let mut observed = match executor {
            Ok(executor) => join_all(tasks.iter().map(|task| executor.observe(task))).await,
            Err(why) => tasks.iter().map(|_| Observed::Unreachable(why.to_string())).collect(),
        };
        for (task, observed) in tasks.iter().zip(&mut observed) {
            if let Observed::Exited(exit) = observed
                && let ExitCause::StartFailed(message) | ExitCause::Trap(message) = &mut exit.cause
            {
                *message = redact(&task.name, message);
            }
        }
        let unreachable = |observed: &Observed| matches!(observed, Observed::Unreachable(_));
        let complete = !observed.iter().any(unreachable);
        self.tasks.retain(|task, _| self.starting.contains(&task.name));
        self.tasks.extend(tasks.into_iter().zip(observed));
        Some(complete)
    }

    /// Counts a task as unreachable until the next relist, whatever its executor has said.
    pub(crate) fn doubt(&mut self, task: TaskId, reason: String) {
        self.tasks.insert(task, Observed::Unreachable(reason));
    }

    /// Records that a container is being started.
    pub fn start_began(&mut self, container: &str) {
        self.starting.insert(container.to_owned());
    }

    /// Records that a container has been started.
    pub fn start_succeeded(&mut self, task: TaskId, started: Started) {
        self.starting.remove(&task.name);
        self.started.insert(task.name.clone());
        self.tasks.insert(task, Observed::Running(started));
        // The container may have ended before its start was reported.
        self.outdated |= std::mem::take(&mut self.relist_after_start);
    }

    /// Records that a start has failed, perhaps halfway, so that the task is observed.
    pub fn start_failed(&mut self, task: &TaskId) {
        self.starting.remove(&task.name);
        self.outdated = true;
    }

    /// Records that the executor has removed a task. Only the current run of a container stays
    /// listed, as absent.
    pub fn removed(&mut self, task: TaskId, record: &PodRecord) {
        self.tasks.insert(task, Observed::Absent);
        self.tasks
            .retain(|task, observed| *observed != Observed::Absent || record.is_current(task));
    }
}
