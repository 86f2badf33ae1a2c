//! The part of the reconcile runtime that does not know what it reconciles. `quorate-reconcile` feeds it the keys of objects,
//! and `quorate-machine` those of rows.
//!
//! [`Workers`] decides when a key is reconciled, with a [`queue`]. A [`Runner`] makes each call under the guard, and counts it
//! in [`RuntimeMetrics`].
//!
//! Invariants:
//! - A reconciler never runs twice at the same time for one key.
//! - A call that has failed is not woken by its own writes.
//! - A key that panics, loops or is expensive slows down itself, not the others.

mod calls;
mod metrics;
mod offload;
mod pace;
pub mod queue;
mod runner;
mod runs;
mod span;
mod workers;
mod write_tracker;

pub use calls::{Known, STUCK_AFTER, Wake};
pub use metrics::{Failing, RuntimeMetrics};
pub use offload::offloaded;
pub use runner::{Next, Runner};
pub use workers::{Failure, Finished, STALL_WARNING, Workers};
pub use write_tracker::{PendingWrite, WriteTracker};
