//! Unstable: only for Quorate's own crates.

pub use crate::supervisor::{Entry, Extras, NodeHealth};
