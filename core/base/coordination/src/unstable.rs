//! Unstable: only for Quorate's own crates.

pub use crate::presence::Presence;
