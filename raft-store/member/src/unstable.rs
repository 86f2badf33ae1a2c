//! Unstable: only for Quorate's own crates.

pub use crate::flows::is_system;
pub use quorate_raft::unstable::{ADVISE_AFTER, WARN_AFTER};
pub use quorate_raft::unstable::{Gates, Traffic};
