//! Unstable: only for Quorate's own crates.

pub use crate::flows::is_system;
pub use quorate_mvcc::Installation;
pub use quorate_mvcc::supported_version;
pub use quorate_raft::{ADVISE_AFTER, Gates, Traffic, WARN_AFTER};
