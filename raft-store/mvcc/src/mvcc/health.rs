//! Finding damage in the state, also in the parts that nobody reads.

use super::Mvcc;
use crate::Error;
use crate::db::ScrubPosition;
use std::path::Path;

impl Mvcc {
    /// Fails if any reader has met damage since the state was opened, or if the database has given
    /// up after a failure of its background work. Cheap.
    ///
    /// # Errors
    /// That failure; the member must not continue with this state.
    pub fn check(&self) -> Result<(), Error> {
        self.db.check()
    }

    /// Records durably that the state differs from that of the other members, and returns the error
    /// with which the member has to end.
    pub fn mark_diverged(&self, reason: &str) -> Error {
        self.db.mark_diverged(reason).err().unwrap_or(Error::Diverged { reason: reason.to_owned() })
    }

    /// Reads all of a copy from [`Mvcc::checkpoint`], so that damage is not passed on.
    ///
    /// # Errors
    /// The copy is damaged, and so is the state whose files it shares; or it cannot be read.
    pub fn verify_checkpoint(&self, dir: &Path) -> Result<(), Error> {
        self.db.verify_checkpoint(dir)
    }

    /// Verifies about this many bytes of the state as they are on the device, and heals them from
    /// memory where it can. Returns where to continue; `None` at the end of the state.
    ///
    /// # Errors
    /// The database failed.
    pub fn scrub(&self, from: ScrubPosition, bytes: usize) -> Result<Option<ScrubPosition>, Error> {
        self.db.scrub(from, bytes)
    }
}
