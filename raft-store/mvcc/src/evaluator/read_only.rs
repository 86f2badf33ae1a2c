//! Answers a batch of commands that have written nothing, without a log entry.
//!
//! Invariant: an answer is returned only if all that its command has read was the applied state at
//! one point of the log, which is after every write that was acknowledged before the command began.
//! There are two such points:
//!
//! - The present state, if the machines' keys are those that the batch saw. The caller has confirmed
//!   its leadership and applied the log up to the read index.
//! - The state just before a later batch was applied that saw the same keys. That batch entered the
//!   log after the commands had run. So a stream of writes cannot starve the commands that only read.

use super::EvaluatedBatch;
use crate::codec::ReadMessage;
use crate::write_id::WriteId;
use crate::{Mvcc, Outcome, Reply};
use bytes::Bytes;
use quorate_types::Revision;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Consecutive batches, each of which rests on the one before it. If one of them has been applied,
/// so have all earlier ones, without another write to the machines' keys between them.
#[derive(Debug, Default)]
pub(super) struct Chain {
    /// The id that the next batch must rest on to belong to it.
    tip: WriteId,
    /// The sequence number of its last batch with writes.
    end: Arc<AtomicU64>,
}

impl Chain {
    /// Adds a batch, or begins a new chain with it. A batch without writes has its base as its id.
    pub(super) fn add(&mut self, base: WriteId, id: WriteId) {
        if base != self.tip {
            self.end = Arc::default();
        }
        if id != base {
            self.end.store(id.sequence, Ordering::SeqCst);
        }
        self.tip = id;
    }
}

/// What a batch without writes rests on, beside its base.
#[derive(Debug)]
pub(super) struct ReadOnly {
    /// Its place among the batches of its evaluator.
    position: WriteId,
    /// See [`Chain::end`].
    chain_end: Arc<AtomicU64>,
    reads: Vec<ReadMessage>,
    /// See [`crate::LeaderView::min_revision`].
    min_revision: Revision,
}

impl ReadOnly {
    pub(super) fn new(
        position: WriteId,
        chain: &Chain,
        reads: Vec<ReadMessage>,
        min_revision: Revision,
    ) -> Self {
        Self { position, chain_end: Arc::clone(&chain.end), reads, min_revision }
    }

    /// Whether a write is that of a later batch of the same chain.
    fn is_followed_by(&self, write: WriteId) -> bool {
        write.evaluator == self.position.evaluator
            && write.sequence > self.position.sequence
            && write.sequence <= self.chain_end.load(Ordering::SeqCst)
    }
}

impl EvaluatedBatch {
    /// Whether no command has written anything.
    #[doc(hidden)]
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.read_only.is_some()
    }

    /// What applying the entry of a read-only batch would reply, for [`EvaluatedBatch::outcomes`].
    /// `None` while the store is marked as corrupt.
    ///
    /// The state must have every write that was acknowledged before the batch ran. `written` is the
    /// revision that the last batch with writes before it has made.
    #[doc(hidden)]
    #[must_use]
    pub fn validate(&self, state: &Mvcc, written: Revision) -> Option<Vec<Outcome>> {
        let now = state.now();
        if now.meta.is_corrupt() {
            return None;
        }
        let Some(read_only) = &self.read_only else { return Some(Vec::new()) };
        let is_current = now.meta.machine_write == self.base;
        if !is_current && !read_only.is_followed_by(now.meta.machine_write) {
            return Some(Vec::new());
        }
        let stale = read_only.reads.iter().find(|read| {
            // A key that is missing again may have existed at the earlier point.
            let is_uncertain = !is_current && read.revision == Revision::NONE.0;
            is_uncertain || !read.holds_in(&now.index)
        });
        let valid = stale.map_or(self.commands() as u64, |read| read.command);
        // Never a revision with writes that the commands have not seen: callers watch from there.
        let revision =
            if is_current { now.meta.revision } else { read_only.min_revision.max(written) };
        Some((0..valid).map(|_| Ok(Reply::Custom { revision, answer: Bytes::new() })).collect())
    }
}
