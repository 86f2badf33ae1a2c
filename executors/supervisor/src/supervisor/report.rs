//! Derives a program's status from its history and its observed tasks. Pure.

use crate::container_statuses::ContainerStatuses;
use crate::machine::{ContainerRecord, History, succeeded};
use crate::probe::Health;
use crate::program::TASK;
use crate::{ProgramState, ProgramStatus};
use quorate_executor::{ExitCause, ExitRecord};
use std::time::Duration;

/// The reason of the eviction by which a program is stopped. Any other reason is a failure.
pub(super) const STOPPED: &str = "Stopped";
/// How much earlier than by its timeout a run that was killed for it may seem to end.
const TIMEOUT_SLACK_MS: u128 = 100;

pub(super) struct Facts<'a> {
    pub(super) history: &'a History,
    pub(super) statuses: &'a ContainerStatuses,
    pub(super) health: Option<&'a Health>,
    pub(super) timeout: Option<Duration>,
    /// Why the worker cannot go on.
    pub(super) obstacle: Option<&'a str>,
    /// What a failed check or the executor has said about the last run.
    pub(super) remark: Option<&'a str>,
}

impl Facts<'_> {
    /// The status, without the ports.
    pub(super) fn status(&self) -> ProgramStatus {
        let run = self.history.record.containers.get(TASK);
        let last_exit =
            run.and_then(|run| run.ended.as_ref().or(run.last.as_ref().map(|last| &last.exit)));
        let state = self.state();
        let is_healthy =
            state == ProgramState::Running && self.health.is_some_and(|health| health.ready);
        let failed_starts = self.history.memory.get(TASK).map_or(0, |memory| memory.failed_starts);
        ProgramStatus {
            state,
            is_healthy,
            restarts: run.map_or(0, ContainerRecord::restarts),
            failures: run.map_or(0, |run| run.level).saturating_add(failed_starts),
            last_exit: last_exit.cloned(),
            message: if is_healthy { None } else { self.message(state, last_exit) },
            ..ProgramStatus::default()
        }
    }

    fn state(&self) -> ProgramState {
        let Self { history, statuses, .. } = self;
        match (&history.record.eviction, history.freed) {
            (Some(eviction), true) if eviction.reason == STOPPED => ProgramState::Stopped,
            (None, true) if succeeded(history, TASK) => ProgramState::Succeeded,
            (_, true) => ProgramState::Failed,
            (Some(_), false) => ProgramState::Stopping,
            (None, false) if statuses.unreachable().is_some() => ProgramState::Unknown,
            (None, false) if statuses.may_run() => ProgramState::Running,
            (None, false) => ProgramState::Starting,
        }
    }

    fn message(&self, state: ProgramState, last_exit: Option<&ExitRecord>) -> Option<String> {
        if let Some(reason) = self.statuses.unreachable().or(self.obstacle) {
            return Some(reason.to_owned());
        }
        if let Some(eviction) = &self.history.record.eviction {
            return (eviction.reason != STOPPED).then(|| eviction.message.clone());
        }
        match state {
            ProgramState::Running => {
                let failure = self.health.and_then(|it| it.failed.as_ref().or(it.message.as_ref()));
                Some(failure.map_or_else(
                    || "its check has not passed yet".to_owned(),
                    |it| format!("its check fails: {it}"),
                ))
            }
            ProgramState::Starting | ProgramState::Failed => {
                let failure =
                    self.history.start_failure(TASK).map(|failure| failure.message.clone());
                let exit = failure.or_else(|| Some(self.describe(last_exit?)))?;
                Some(self.remark.map_or_else(|| exit.clone(), |remark| format!("{exit}. {remark}")))
            }
            _ => None,
        }
    }

    fn describe(&self, exit: &ExitRecord) -> String {
        let ran_ms =
            u128::try_from(exit.finished_ms.saturating_sub(exit.started_ms)).unwrap_or_default();
        let exceeded = self.timeout.filter(|limit| ran_ms + TIMEOUT_SLACK_MS >= limit.as_millis());
        match (&exit.cause, exit.code, exit.signal, exceeded) {
            (ExitCause::StartFailed(reason), ..) => format!("it could not be started: {reason}"),
            (ExitCause::OutOfMemory { .. }, ..) => "it ran out of memory".to_owned(),
            (ExitCause::Trap(reason), ..) => format!("it trapped: {reason}"),
            (ExitCause::ExecutorLost, ..) => {
                "it was lost with its machine or its executor".to_owned()
            }
            // An engine reports a kill as this code.
            (_, None | Some(137), _, Some(limit)) => {
                format!("it was killed after its timeout of {limit:?}")
            }
            (_, Some(code), ..) => format!("it exited with code {code}"),
            (_, _, Some(signal), _) => format!("it was killed by signal {signal}"),
            _ => "it ended".to_owned(),
        }
    }
}
