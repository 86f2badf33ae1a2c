//! Replays frames between which some are lost. Pure: no file is accessed here.
//!
//! A lost frame may have been a truncation. So the entries before a gap are in doubt until a later
//! record confirms the last of them, and with it, by Raft's log matching, those before it.
//!
//! Invariant: the entries after [`Contents::intact_after`] are contiguous, and were in the log together.

use crate::format::Frame;
use crate::types::{Entry, LogId};
use bytes::Bytes;
use quorate_types::LogIndex;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) entries: BTreeMap<LogIndex, Entry>,
    pub(super) committed: Option<LogId>,
    pub(super) vote: Option<Bytes>,
    /// Whether no gap follows the vote.
    pub(super) is_vote_known: bool,
    pub(super) openings: u64,
    purged: Option<LogId>,
    /// The last index whose entry is missing or was not confirmed.
    lost: Option<LogIndex>,
    /// The last entry, readable or not, as far as that is known.
    pub(super) last: Option<LogId>,
    /// Whether `last` is certain.
    pub(super) is_last_known: bool,
}

impl Contents {
    pub(super) fn intact_after(&self) -> Option<LogIndex> {
        self.lost.max(self.purged.map(|id| id.index))
    }

    /// Notes that any number of frames is lost here.
    pub(super) fn gap(&mut self) {
        self.is_vote_known = false;
        self.is_last_known = false;
    }

    pub(super) fn apply(&mut self, frame: Frame) {
        match frame {
            Frame::State(carried) => {
                self.purged = carried.purged;
                self.end_with(carried.last);
                self.committed = carried.committed;
                self.vote = carried.vote;
                self.is_vote_known = true;
                self.openings = carried.openings;
            }
            Frame::Entry(entry) => self.append(entry),
            Frame::Vote(vote) => {
                self.vote = Some(vote);
                self.is_vote_known = true;
            }
            Frame::Committed(committed) => self.committed = committed,
            Frame::Truncate(kept) => self.truncate_after(kept),
            Frame::Purge(upto) => self.purge(upto),
        }
    }

    /// Notes that the log has this last entry at this point.
    pub(super) fn end_with(&mut self, last: Option<LogId>) {
        let index = last.map(|id| id.index);
        self.remove_after(index);
        if let Some(last) = last
            && self.id_at(last.index) != Some(last)
        {
            self.entries.remove(&last.index);
            self.lost = index;
        }
        self.last = last;
        self.is_last_known = true;
    }

    fn append(&mut self, entry: Entry) {
        if !self.is_last_known {
            let previous = entry.id.index.0.checked_sub(1).map(LogIndex);
            self.remove_after(previous);
            // Entries of one term come from the log of one leader.
            if previous
                .and_then(|index| self.id_at(index))
                .is_none_or(|id| id.term != entry.id.term)
            {
                self.lost = previous;
            }
        }
        self.last = Some(entry.id);
        self.is_last_known = true;
        self.entries.insert(entry.id.index, entry);
    }

    fn truncate_after(&mut self, kept: Option<LogIndex>) {
        let purged = self.purged.map(|id| id.index);
        let kept = kept.max(purged);
        if kept >= self.last.map(|id| id.index) {
            return;
        }
        self.remove_after(kept);
        if kept == purged {
            self.last = self.purged;
        } else {
            self.last = self.entries.values().next_back().map(|entry| entry.id);
            self.is_last_known &= kept > self.lost;
        }
    }

    fn purge(&mut self, upto: LogId) {
        if self.purged.is_some_and(|purged| purged.index >= upto.index) {
            return;
        }
        self.purged = Some(upto);
        if self.last.is_none_or(|last| last.index < upto.index) {
            // A snapshot has replaced the entries, and need not contain the uncommitted ones.
            self.remove_after(self.committed.map(|id| id.index));
            self.last = Some(upto);
        }
    }

    fn remove_after(&mut self, kept: Option<LogIndex>) {
        let first = kept.map_or(0, |kept| kept.0.saturating_add(1));
        drop(self.entries.split_off(&LogIndex(first)));
        self.lost = self.lost.min(kept);
    }

    fn id_at(&self, index: LogIndex) -> Option<LogId> {
        self.entries.get(&index).map(|entry| entry.id)
    }
}
