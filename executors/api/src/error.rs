//! Errors of executors.

use crate::TaskId;
use thiserror::Error;

/// Why an operation of an executor failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The image does not exist or cannot be run. Retrying does not help.
    #[error("image {image:?}: {reason}")]
    Artifact {
        /// The image reference as given.
        image: String,
        /// What is wrong and what to do.
        reason: String,
    },
    /// The image cannot be fetched now: its registry is down, denies access or asks to retry later.
    #[error("image {image:?} cannot be pulled: {reason}")]
    Pull {
        /// The image reference as given.
        image: String,
        /// What was requested, and the response.
        reason: String,
    },
    /// The task could not be started: the executable is missing, permission is denied, or the
    /// working directory is invalid, for example.
    #[error("task {task}: cannot start {command:?}: {reason}")]
    Start {
        /// The task.
        task: TaskId,
        /// The command that was tried.
        command: String,
        /// The error of the operating system.
        reason: String,
    },
    /// The specification asks for something that this executor cannot do.
    #[error("executor {executor} does not support {what}")]
    Unsupported {
        /// The executor's kind.
        executor: &'static str,
        /// The missing feature.
        what: String,
    },
    /// The specification is contradictory or out of range.
    #[error("task {task}: {field}: {reason}")]
    Invalid {
        /// The task.
        task: TaskId,
        /// The field.
        field: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// There is no such task.
    #[error("task {0} does not exist")]
    Absent(TaskId),
    /// The executor's backend does not respond, so the state of the task is unknown.
    #[error("executor {executor} is unreachable: {reason}")]
    Unreachable {
        /// The executor's kind.
        executor: &'static str,
        /// What was tried, and the response.
        reason: String,
    },
    /// The executor's backend has answered a request with an error.
    #[error("executor {executor}: {reason}")]
    Rejected {
        /// The executor's kind.
        executor: &'static str,
        /// What was requested, and the response.
        reason: String,
        /// Whether the same request may succeed later.
        transient: bool,
    },
    /// An operation of the operating system failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation and its object.
        what: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
}

impl Error {
    /// Wraps an error of the operating system together with the operation that failed.
    pub fn io(what: impl Into<String>, source: std::io::Error) -> Self {
        Self::Io { what: what.into(), source }
    }

    /// The error of copying the files of an image whose tag has moved since they were pulled.
    #[must_use]
    pub fn tag_has_moved(image: &str) -> Self {
        Self::Pull { image: image.to_owned(), reason: "its tag has moved meanwhile".to_owned() }
    }

    /// The error of an operation that requires a stopped task.
    #[must_use]
    pub fn still_runs(task: &TaskId) -> Self {
        Self::of_state(task, "still runs; stop it and wait for its exit first")
    }

    /// The error of an operation that requires a running task.
    #[must_use]
    pub fn does_not_run(task: &TaskId) -> Self {
        Self::of_state(task, "does not run")
    }

    /// The error of starting a task that has already exited.
    #[must_use]
    pub fn has_exited(task: &TaskId) -> Self {
        Self::of_state(task, "has exited; create the next attempt instead")
    }

    fn of_state(task: &TaskId, reason: &str) -> Self {
        Self::Invalid { task: task.clone(), field: "state", reason: reason.to_owned() }
    }

    /// Whether retrying the same request may help. If not, the specification has to change.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Unreachable { .. }
                | Self::Io { .. }
                | Self::Pull { .. }
                | Self::Rejected { transient: true, .. }
        )
    }
}
