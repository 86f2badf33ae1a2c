//! The fence of effects that a leader has computed in advance.
//!
//! The state records the id of the last write below [`MACHINE_PREFIX`]. Effects name the id that
//! they expect there, and the one that they leave. Every other write to these keys, such as a
//! transaction or the end of a lease, leaves an id that no effects in flight expect.

use prost::Message;
use quorate_types::Revision;

/// The prefix of the keys of all [`crate::LeaderMachine`]s. Effects list any other key that they rest on.
pub(crate) const MACHINE_PREFIX: &str = "/quorate/machine";

/// Identifies a write below [`MACHINE_PREFIX`], and so the content of all these keys.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct WriteId {
    /// The random id of the [`crate::Evaluator`] that has computed the write; 0 for other writes.
    #[prost(fixed64, tag = "1")]
    pub(crate) evaluator: u64,
    /// Counts the batches of that evaluator. For other writes it is their revision.
    #[prost(uint64, tag = "2")]
    pub(crate) sequence: u64,
}

impl WriteId {
    /// The id of a write that does not complete a batch of effects.
    pub(crate) fn at(revision: Revision) -> Self {
        Self { evaluator: 0, sequence: revision.0.cast_unsigned() }
    }
}
