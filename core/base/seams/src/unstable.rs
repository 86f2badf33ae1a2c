//! Unstable: only for Quorate's own crates.

pub use crate::task::computing_takes_time;
