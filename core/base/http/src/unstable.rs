//! Unstable: only for Quorate's own crates.

pub use crate::lookup::{awaits_lookup, look_up_peer};
