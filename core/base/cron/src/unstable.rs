//! Unstable: only for Quorate's own crates.

pub use crate::times::{Due, due};
