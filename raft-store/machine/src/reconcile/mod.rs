//! Reconcilers over the rows of a table: a mirror feeds the workers of `quorate-workqueue`.
//!
//! Invariants:
//! - They run on the leader. Before the first call of a term, the commands of all earlier terms are fenced off.
//! - A call sees every command that its reconciler has sent before.
//! - A row that cannot be decoded is never shown as removed.
//! - The tombstone of a removed row stays until a call that has seen it is done.

mod builder;
mod by_index;
mod context;
mod driver;
mod recorder;
mod started;
mod term;
mod tombstones;
mod watched;

pub use builder::{ReconcileError, Reconciler};
pub use context::Context;
pub(crate) use started::Started;
pub use term::claim_term;
