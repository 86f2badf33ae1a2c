//! Unstable: only for Quorate's own crates.

pub use crate::job::{Controller, JobOwner, run_as_task};
