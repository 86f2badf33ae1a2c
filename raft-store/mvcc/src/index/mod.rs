//! The key index: every key in order, with the metadata of each of its changes that the history
//! holds. As in etcd, it lives in memory and is built from the history when the state is opened.
//!
//! It answers everything that needs no value, and has the small [`values`] of state machines too. A
//! clone is a snapshot that shares all it can with the original, so readers and apply do not wait for
//! each other.
//!
//! Invariant: it lists exactly the changes in the family `rev` of the view that it belongs to.

mod keys;
mod packed;
mod scan;
#[cfg(test)]
mod tests;
mod totals;
mod tree;
mod values;
mod versions;

pub(crate) use scan::{Found, Scan};

use crate::db::meta::IndexRecord;
use crate::db::{Family, Step, View};
use crate::layout::{Head, decode_change};
use crate::{Error, Installation};
use quorate_store::KeyRange;
use quorate_types::Revision;
use totals::Totals;
use tree::Tree;

/// Later than every revision.
pub(crate) const LATEST: Revision = Revision(i64::MAX);

#[cfg(test)]
thread_local! {
    /// How many scans and lookups of the latest revision have begun at the root.
    pub(crate) static DESCENTS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

#[derive(Clone, Default)]
pub(crate) struct Index {
    tree: Tree,
    totals: Totals,
    /// Bytes of the [`values`]. Like the caches, they have a limit of their own beside the quota.
    value_bytes: usize,
}

impl Index {
    /// Reads the whole history, and reports the progress after each change.
    pub(crate) fn load(view: &dyn View, report: impl Fn(Installation)) -> Result<Self, Error> {
        let record = IndexRecord::load(view)?;
        let total_keys = record.as_ref().map_or(0, |record| record.keys);
        let mut index = Self::default();
        let mut changes = 0;
        view.scan_once(Family::Rev, &[], None, &mut |position, stored| {
            let (key, head, value) = decode_change(position, stored)?;
            index.push(key, head, value);
            changes += 1;
            report(Installation { changes, keys: index.tree.summary.live, total_keys });
            Ok(Step::Next)
        })?;
        index.exempt(record);
        Ok(index)
    }

    /// Exempts as much memory from the quota as was recorded; all of it if the keys come from a
    /// store that did not count its index.
    pub(crate) fn exempt(&mut self, recorded: Option<IndexRecord>) {
        let exempt = recorded.map_or(u64::MAX, |record| record.exempt_bytes);
        self.totals.exempt_bytes = exempt.min(self.totals.bytes);
    }

    /// Estimated bytes of memory that count towards the quota.
    pub(crate) fn counted_bytes(&self) -> u64 {
        self.totals.bytes - self.totals.exempt_bytes
    }

    /// What is stored about the index.
    pub(crate) fn record(&self) -> IndexRecord {
        let Totals { checksum, exempt_bytes, .. } = self.totals;
        IndexRecord { keys: self.tree.summary.live, checksum, exempt_bytes }
    }

    /// Adds a change, which must be later than all others of its key. `value` may be left empty.
    /// Returns whether the index keeps it.
    pub(crate) fn push(&mut self, key: &[u8], head: Head, value: &[u8]) -> bool {
        let is_kept = values::is_eligible(key, head) && self.has_room_for(key, value);
        let kept = if is_kept { value } else { &[] };
        self.value_bytes += kept.len();
        let before = self.tree.push(key, head, kept, &mut self.value_bytes);
        self.totals.add(key, before, head);
        !kept.is_empty()
    }

    fn has_room_for(&self, key: &[u8], value: &[u8]) -> bool {
        let excess = (self.value_bytes + value.len()).saturating_sub(values::MAX_TOTAL_BYTES);
        excess == 0 || self.tree.find_with_value(key).is_some_and(|(_, old)| old.len() >= excess)
    }

    /// The value that a put has written, unless only the database has it.
    pub(crate) fn value(&self, key: &[u8], head: Head) -> Option<&[u8]> {
        if !values::is_eligible(key, head) {
            return None;
        }
        self.get_with_value(key).filter(|(last, _)| *last == head)?.1
    }

    /// A change of a key, as a scan would find it.
    pub(crate) fn found<'a>(&'a self, key: &'a [u8], head: Head) -> Found<'a> {
        Found { key: key.into(), head, value: self.value(key, head) }
    }

    /// As [`Index::get`], with the value unless only the database has it.
    pub(crate) fn get_with_value(&self, key: &[u8]) -> Option<(Head, Option<&[u8]>)> {
        #[cfg(test)]
        DESCENTS.set(DESCENTS.get() + 1);
        let (versions, slot) = self.tree.find_with_value(key)?;
        // etcd's `--bump-revision` leaves a change without a key, which nobody can read.
        if key.is_empty() {
            return None;
        }
        let head = versions.at(LATEST)?;
        Some((head, (!slot.is_empty()).then_some(slot)))
    }

    /// The last change of a key, if the key exists.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Head> {
        self.get_with_value(key).map(|(head, _)| head)
    }

    /// The last change of a key up to a revision, unless that deleted it.
    pub(crate) fn at(&self, key: &[u8], at: Revision) -> Option<Head> {
        self.tree.find(key)?.at(at)
    }

    /// Whether a change gave its key the value that it had at a revision.
    pub(crate) fn is_live(&self, key: &[u8], head: Head, at: Revision) -> bool {
        self.at(key, at) == Some(head)
    }

    /// The first revision from `from` on that changed a key.
    pub(crate) fn next_change(&self, key: &[u8], from: Revision) -> Option<Revision> {
        self.tree.find(key)?.next_change(from)
    }

    /// The keys of a range that existed at a revision, which must not be compacted.
    pub(crate) fn scan<'a>(&'a self, range: &'a KeyRange, at: Revision) -> Scan<'a> {
        #[cfg(test)]
        DESCENTS.set(DESCENTS.get() + 1);
        Scan::new(&self.tree, range, at)
    }

    /// Whether [`Index::sweep`] would remove nothing.
    pub(crate) fn is_swept(&self, compacted: Revision) -> bool {
        self.tree.summary.outdated >= compacted
    }

    /// Removes at most `most` changes: deletions before `compacted`, and what was overwritten or
    /// deleted before it. Those of one key go oldest first.
    pub(crate) fn sweep(
        &mut self,
        compacted: Revision,
        most: usize,
        removed: &mut dyn FnMut(&[u8], Head),
    ) {
        let before = self.tree.clone();
        self.tree.sweep(compacted, most, &mut |key, head| {
            let key = &key.to_vec();
            let ends_key = head.tombstone && before.find(key).is_some_and(|it| it.last() == head);
            self.totals.remove(key, ends_key);
            removed(key, head);
        });
    }
}

impl std::fmt::Debug for Index {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Index").field(&self.tree.summary).finish()
    }
}
