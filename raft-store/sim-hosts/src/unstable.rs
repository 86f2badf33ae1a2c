//! Unstable: only for Quorate's own crates.

pub use crate::partial::{PartialFailure, wall_offset};
