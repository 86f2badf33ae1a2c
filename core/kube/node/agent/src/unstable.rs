//! Unstable: only for Quorate's own crates.

pub use crate::agent::stop_pods::stop_pods_within;
