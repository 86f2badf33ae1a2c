//! What a state offers for the data of earlier releases: see [`crate::replay`] and [`crate::db::migration`].

use super::Mvcc;
use crate::db::migration::OBSOLETE_FAMILIES;
use crate::{DigestLog, Error};
use quorate_types::LogIndex;

/// Bytes that the files of a family without keys may take.
const EMPTY_FAMILY_BYTES: u64 = 16 * 1024;

impl Mvcc {
    /// From now on, records what each entry with a [`crate::Command::Custom`] changes, and fails with
    /// [`Error::Replay`] rather than write another result for it. Call it before the log is replayed.
    pub fn guard_replay(&self, digests: DigestLog) {
        self.replay.record_in(digests);
    }

    /// The last entry since the state was opened for which this member has run the application's code.
    #[must_use]
    pub fn last_custom_entry(&self) -> Option<LogIndex> {
        self.replay.last_entry()
    }

    /// Whether files still hold the copies of values that a state from before cluster version 5 has
    /// had. [`Mvcc::defragment`] removes these files.
    ///
    /// # Errors
    /// The database failed.
    pub fn has_obsolete_files(&self) -> Result<bool, Error> {
        let [cur, idx] = OBSOLETE_FAMILIES.map(|family| self.db().family_size(family));
        Ok(cur?.max(idx?) > EMPTY_FAMILY_BYTES)
    }
}
