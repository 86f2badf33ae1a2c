//! The effects of commands that a leader has run; see [`crate::Evaluator`].

use super::Machine;
use crate::codec::{EffectsMessage, ReadMessage, WriteMessage};
use crate::index::Index;
use crate::leader_machine::{created, modified};
use crate::{Error, Outcome, Reply};
use bytes::Bytes;
use quorate_seams::bug;
use quorate_store::{Op, Txn};

impl ReadMessage {
    /// Whether the key is as it was when it was read.
    pub(crate) fn holds_in(&self, index: &Index) -> bool {
        let head = index.get(&self.key);
        let found = if self.is_creation { created(head) } else { modified(head) };
        found.0 == self.revision
    }
}

impl Machine<'_> {
    /// Applies the effects of each command as one revision, for as long as all that they rest on was
    /// applied. The commands after that get no outcome.
    pub(super) fn effects(&mut self, effects: EffectsMessage) -> Result<Vec<Outcome>, Error> {
        if effects.base != self.meta.machine_write && !bug("mvcc-applies-stale-effects") {
            return Ok(Vec::new());
        }
        let mut outcomes = Vec::with_capacity(effects.counts.len());
        let mut writes = effects.writes.into_iter();
        let mut reads = effects.reads.into_iter().peekable();
        for (position, count) in (0..).zip(effects.counts) {
            while let Some(read) = reads.next_if(|read| read.command <= position) {
                if !read.holds_in(self.keyspace().index) {
                    return Ok(outcomes);
                }
            }
            let own = writes.by_ref().take(usize::try_from(count).unwrap_or(usize::MAX));
            if let Err(refusal) = self.write_all(own)? {
                outcomes.push(Err(refusal));
                return Ok(outcomes);
            }
            outcomes.push(Ok(Reply::Custom { revision: self.meta.revision, answer: Bytes::new() }));
        }
        self.meta.machine_write = effects.id;
        Ok(outcomes)
    }

    fn write_all(&mut self, writes: impl Iterator<Item = WriteMessage>) -> Result<Outcome, Error> {
        let op = |WriteMessage { key, value }| match value {
            Some(value) => Op::put(key, value),
            None => Op::delete(key),
        };
        self.txn(Txn::ops(writes.map(op)))
    }
}
