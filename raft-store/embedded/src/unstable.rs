//! Unstable: only for Quorate's own crates.

#[cfg(feature = "raft")]
pub use crate::raft::{Lookout, Outlook};
pub use crate::waiting::Waiting;
