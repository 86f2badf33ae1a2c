//! Tests of a machine without a store: [`Harness`] runs it, and [`Determinism`] looks for commands
//! whose effects differ between two releases.

mod determinism;
mod harness;

pub use determinism::{Determinism, Divergence};
pub use harness::Harness;
