//! Keeps history independent of the application's code.

use super::Mvcc;
use crate::digest_log::ComputedEntry;
use crate::version::EFFECTS;
use crate::{DigestLog, Error};
use quorate_seams::bug;
use quorate_types::LogIndex;

impl Mvcc {
    /// Whether the commands of a machine are to be proposed as [`crate::LeaderCommand`]s: it is a
    /// [`crate::LeaderMachine`], and all members can apply effects.
    #[must_use]
    pub fn runs_on_leader(&self, machine: &str) -> bool {
        let can = self.machines().get(machine).is_some_and(|it| it.on_leader().is_some());
        can && self.version() >= EFFECTS && !bug("mvcc-replays-commands-with-new-code")
    }

    /// From now on, records what each entry with a [`crate::Command::Custom`] changes, and fails with
    /// [`Error::Replay`] rather than write another result for it. Call it before the log is replayed.
    pub fn guard_replay(&self, digests: DigestLog) {
        *self.digests.lock() = Some(digests);
    }

    /// The last entry since the state was opened for which this member has run the application's code.
    #[must_use]
    pub fn last_custom_entry(&self) -> Option<LogIndex> {
        *self.last_custom_entry.lock()
    }

    /// Checks and records the results of entries before they are written.
    pub(super) fn admit_computed(&self, entries: &[ComputedEntry]) -> Result<(), Error> {
        let Some(last) = entries.last() else { return Ok(()) };
        if let Some(digests) = &mut *self.digests.lock() {
            entries.iter().try_for_each(|entry| digests.check(entry, self.machines()))?;
            digests.record(entries, self.durable_index())?;
        }
        *self.last_custom_entry.lock() = Some(last.index);
        Ok(())
    }
}
