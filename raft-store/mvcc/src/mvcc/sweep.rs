//! Removing what a compaction has made unreadable, in bounded steps between batches. The index knows
//! what that is, so a sweep reads nothing from the database. Its progress differs between members.
//!
//! Invariants: with watermark C, all changes at C and above are kept, so that a watch may start at
//! C. So is the value that each key had before C, which is the `prev_kv` of its next change. A
//! deletion goes no earlier than what it deleted, so no crash can bring a key back.

use super::Mvcc;
use crate::Error;
use crate::db::{Batch, Family};
use crate::layout::rev_key;
use quorate_seams::bug;

impl Mvcc {
    /// Whether [`Mvcc::sweep`] has nothing to do. Cheap.
    #[must_use]
    pub fn is_swept(&self) -> bool {
        let now = self.now.read();
        now.index.is_swept(now.meta.compacted)
    }

    /// Removes what a compaction has made unreadable, independently of any entry: at most `most`
    /// changes. Returns whether there are more. A concurrent write waits at most for this call.
    ///
    /// # Errors
    /// The database failed; the state is unchanged.
    pub fn sweep(&self, most: usize) -> Result<bool, Error> {
        if most == 0 || self.is_swept() {
            return Ok(!self.is_swept());
        }
        // No entry reads or writes what a sweep removes, so a batch that is computed but not
        // written yet may follow it.
        let _writer = self.writer.lock();
        let now = self.now();
        let compacted = now.meta.compacted;
        let below = if bug("mvcc-compacts-one-too-far") { compacted.next() } else { compacted };
        let (mut index, mut batch, mut removed) = (now.index.clone(), Batch::default(), Vec::new());
        index.sweep(below, most, &mut |key, head| {
            let live = if bug("mvcc-compacts-what-is-live") { now.index.get(key) } else { None };
            let head = live.unwrap_or(head);
            removed.push((head.change, head.tombstone));
        });
        removed.sort_unstable();
        removed.dedup();
        for (change, tombstone) in removed {
            batch.append(Family::Rev, rev_key(change, tombstone), None);
        }
        self.db.write(&batch)?;
        self.publish_epoch(now.view.after(&batch, self.db.view()), index, now.meta.clone());
        Ok(!self.is_swept())
    }
}
