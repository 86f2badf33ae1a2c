//! Unstable: only for Quorate's own crates.

#[cfg(feature = "raft")]
pub use crate::raft::{MembershipObserver, MembershipView};
pub use crate::waiting::Waiting;
