//! Unstable: only for Quorate's own crates.

pub use crate::job::{Controller, JobOwner, MIN_DEADLINE, run_as_task, start_postponing};
