//! What an agent counts for its metrics.
//!
//! Unstable: only for Quorate's own crates.

use crate::probe::ProbeKind;
use quorate_executor::TaskId;
use std::fmt::Debug;
use std::time::Duration;

/// Learns of calls and probes.
pub trait Meter: Debug + Send + Sync {
    /// A call of an executor has ended. `operation` is a kubelet's name for it.
    fn called(&self, operation: &'static str, took: Duration, has_failed: bool);

    /// An attempt of a probe has ended.
    fn probed(&self, task: &TaskId, kind: ProbeKind, has_succeeded: bool);
}
