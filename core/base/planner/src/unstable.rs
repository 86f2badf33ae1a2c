//! Unstable: only for Quorate's own crates.

pub use crate::memory::Memory;
pub use crate::resources::{Amounts, CPU, MEMORY, too_little};
