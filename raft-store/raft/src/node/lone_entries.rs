//! Recognizes lone entries: everything before them is applied, so no other request waits for this
//! member meanwhile.
//!
//! This tells the log store when to write and sync an entry inline. Handing it to the writer
//! thread of the log takes longer than a sync on many disks. This affects only speed: nothing is
//! acknowledged before it is durable either way.

use crate::types::TypeConfig;
use openraft::raft::AppendEntriesRequest;
use quorate_log::Entry;
use quorate_types::LogIndex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Larger entries take too long to be written inline.
const INLINE_BYTES: usize = 64 * 1024;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct LoneEntries {
    /// Whether this member leads other voters: they should receive an entry while the local disk
    /// writes it.
    leads_others: AtomicBool,
    /// Index of the newest entry that a leader has sent by itself.
    received: AtomicU64,
}

impl LoneEntries {
    /// Sets whether this member leads other voters.
    pub(crate) fn lead_others(&self, leads: bool) {
        self.leads_others.store(leads, Ordering::Relaxed);
    }

    /// Records an append request of a leader.
    pub(crate) fn receive(&self, request: &AppendEntriesRequest<TypeConfig>) {
        if let [only] = &request.entries[..]
            && request.prev_log_id.is_some()
            && request.leader_commit == request.prev_log_id
        {
            self.received.store(only.log_id.index, Ordering::Relaxed);
        }
    }

    /// Whether `entries` is a single lone entry; `applied` is the last index that this member has
    /// applied.
    pub(crate) fn is_one(&self, entries: &[Entry], applied: Option<LogIndex>) -> bool {
        let [only] = entries else { return false };
        let index = only.id.index;
        let alone = applied.is_some_and(|applied| applied.0 + 1 == index.0)
            || self.received.load(Ordering::Relaxed) == index.0;
        alone && only.payload.len() <= INLINE_BYTES && !self.leads_others.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::log_store::encode_entry;
    use crate::types::{Payload, Proposal, Vote, log_id};
    use openraft::entry::RaftEntry;

    fn entry(index: u64, bytes: usize) -> crate::types::Entry {
        let payload = Payload::Normal(Proposal::of(&vec![7; bytes]));
        crate::types::Entry::new(log_id(3, index), payload)
    }

    fn is_one(lone: &LoneEntries, indexes: &[u64], applied: u64) -> bool {
        let entries: Vec<_> = indexes.iter().map(|index| encode_entry(&entry(*index, 9))).collect();
        lone.is_one(&entries, Some(LogIndex(applied)))
    }

    #[test]
    fn an_entry_is_alone_when_everything_before_it_is_applied() {
        let lone = LoneEntries::default();
        assert!(is_one(&lone, &[5], 4));
        assert!(!is_one(&lone, &[6], 4), "others are to be answered meanwhile");
        assert!(!is_one(&lone, &[5, 6], 4));
        assert!(!lone.is_one(&[encode_entry(&entry(5, INLINE_BYTES))], Some(LogIndex(4))), "large");
        lone.lead_others(true);
        assert!(!is_one(&lone, &[5], 4), "others wait for it");
        lone.lead_others(false);
        assert!(is_one(&lone, &[5], 4));
    }

    #[test]
    fn a_follower_learns_the_commit_index_from_its_leader() {
        let lone = LoneEntries::default();
        let request = |index, committed| AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new_committed(3, 1),
            prev_log_id: Some(log_id(3, index - 1)),
            entries: vec![entry(index, 9)],
            leader_commit: Some(log_id(3, committed)),
        };
        lone.receive(&request(8, 6));
        assert!(!is_one(&lone, &[8], 5));
        lone.receive(&request(8, 7));
        assert!(is_one(&lone, &[8], 5), "this member learns of it with the entry");
        assert!(!is_one(&lone, &[9], 5));
    }
}
