//! Unstable: only for Quorate's own crates.

pub use crate::metrics::Failing;
