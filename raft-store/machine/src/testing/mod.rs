//! Tests of a machine without a store: [`Harness`] runs it, and [`Determinism`] looks for commands
//! that would make members differ.

mod determinism;
mod harness;

pub use determinism::{Cause, Determinism, Divergence};
pub use harness::Harness;
