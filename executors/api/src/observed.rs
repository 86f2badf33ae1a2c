//! What an executor reports about its tasks.

use crate::{ExitRecord, TaskId};
use serde::{Deserialize, Serialize};

/// How a running task was started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Started {
    /// Start as wall time in milliseconds since the Unix epoch.
    pub started_ms: i64,
    /// Process id on the host, if it has one.
    pub pid: Option<u32>,
    /// How the backend identifies the task, `process://<pid>` for example.
    pub external_id: String,
}

impl Started {
    /// For a task that is not a process of the host.
    #[must_use]
    pub fn new(started_ms: i64, external_id: impl Into<String>) -> Self {
        Self { started_ms, pid: None, external_id: external_id.into() }
    }
}

/// The state of one task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observed {
    /// Created, not started.
    Created,
    /// Running.
    Running(Started),
    /// Exited, with proof.
    Exited(ExitRecord),
    /// Never created, or removed.
    Absent,
    /// The state is unknown; the text says why. This is not an exit and no reason to restart the
    /// task.
    Unreachable(String),
}

/// The resource usage of a running task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// CPU time of all its processes since its start, in microseconds.
    pub cpu_us: u64,
    /// Current memory usage in bytes.
    pub memory_bytes: u64,
    /// Current number of processes and threads.
    pub pids: u64,
}

/// A hint that a task may have changed: observe it again. Hints may be repeated, or lost when a
/// connection breaks, so agents also observe their tasks periodically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The task.
    pub task: TaskId,
}

/// A task that an executor found on its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The task.
    pub task: TaskId,
    /// Its state.
    pub observed: Observed,
}
