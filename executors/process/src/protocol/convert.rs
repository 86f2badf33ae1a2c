//! Converts states and errors of the shim and the records to those of the executor API.

use super::records::Stored;
use super::wire::{Refusal, Reply, State};
use quorate_executor::{Error, Observed, TaskId};

/// The `runtimeClassName` of this executor.
pub(crate) const KIND: &str = "process";

impl From<State> for Observed {
    fn from(state: State) -> Self {
        match state {
            State::Created => Self::Created,
            State::Running(started) => Self::Running(started),
            State::Exited(record) => Self::Exited(record),
            State::Absent => Self::Absent,
        }
    }
}

impl Refusal {
    /// Converts the rejection of an operation on a task.
    pub(crate) fn into_error(self, asked: &TaskId) -> Error {
        match self {
            Self::Absent => Error::Absent(asked.clone()),
            Self::Runs(task) => Error::still_runs(&task),
            Self::Exited(task) => Error::has_exited(&task),
            Self::Start { command, reason } => {
                Error::Start { task: asked.clone(), command, reason }
            }
            Self::Version { speaks } => unreachable(format!(
                "the shim speaks protocol version {speaks} only; drain this pod to replace its shim"
            )),
            Self::NoDeadline(task) => {
                unsupported(format!("a deadline for task {task}, which was started without one"))
            }
            Self::Malformed(reason) => {
                unreachable(format!("the shim rejected a request: {reason}"))
            }
            Self::Io { what, reason, errno } => Error::io(
                what,
                errno.map_or_else(
                    || std::io::Error::other(reason),
                    std::io::Error::from_raw_os_error,
                ),
            ),
        }
    }
}

/// The error for a reply that does not match the request.
pub(crate) fn unexpected(reply: Reply, asked: &TaskId) -> Error {
    match reply {
        Reply::Refused(refusal) => refusal.into_error(asked),
        other => unreachable(format!("the shim sent an unexpected reply: {other:?}")),
    }
}

/// The state of a task according to its records, after its supervision is proven to be over.
pub(crate) fn settled(stored: Option<Stored>, task: &TaskId) -> Observed {
    match stored {
        None => Observed::Absent,
        Some(Stored::Created(_)) => Observed::Created,
        Some(Stored::Exited(record)) => Observed::Exited(record),
        Some(Stored::Started(run)) => Observed::Unreachable(format!(
            "task {task}: its shim has ended, but its process {:?} may still run",
            run.process.map(|(pid, _)| pid)
        )),
        Some(Stored::Lost) => Observed::Unreachable(format!(
            "task {task}: its record is damaged, copied or from before a reboot"
        )),
    }
}

/// The error of an operation that requires a running task, for a task in another state.
pub(crate) fn idle(observed: Observed, task: &TaskId) -> Error {
    match observed {
        Observed::Absent => Error::Absent(task.clone()),
        Observed::Unreachable(reason) => unreachable(reason),
        _ => Error::does_not_run(task),
    }
}

pub(crate) fn unreachable(reason: String) -> Error {
    Error::Unreachable { executor: KIND, reason }
}

pub(crate) fn unsupported(what: String) -> Error {
    Error::Unsupported { executor: KIND, what }
}
