//! Unstable: only for Quorate's own crates.

pub use crate::value::{TOO_DEEP, is_same};
