//! Tracks the size of the state without asking the database on every write.
//!
//! Invariants: bytes written since the last question to the database count in full. So a state that
//! is reported to be below its quota exceeds it by a thousandth at most. The answer that a state
//! exceeds its quota always comes from the database.

use crate::Error;
use quorate_seams::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of written bytes after which the database is asked again, whatever the quota.
const REFRESH_BYTES: u64 = 64 * 1024 * 1024;
/// Fraction of the quota that may be written before the database is asked again.
const SLACK: u64 = 1024;

#[derive(Debug)]
pub(crate) struct Space {
    known: Mutex<Measured>,
    /// Upper bound of the size, readable without the lock.
    most: AtomicU64,
}

impl Default for Space {
    fn default() -> Self {
        Self { known: Mutex::default(), most: AtomicU64::new(u64::MAX) }
    }
}

#[derive(Debug, Default)]
struct Measured {
    /// The last answer of the database; `None` if there is none or it is outdated.
    asked: Option<u64>,
    written_since: u64,
    /// Bytes overwritten and deleted since the state was opened.
    outdated: u64,
    /// How many of them were freed; `None` as long as the older history in the state is unknown.
    forgotten: Option<u64>,
}

impl Measured {
    /// Upper bound of the size; the maximum if it is unknown.
    fn most(&self) -> u64 {
        match self.asked {
            Some(asked) if self.written_since < REFRESH_BYTES => {
                asked.saturating_add(self.written_since)
            }
            _ => u64::MAX,
        }
    }
}

impl Space {
    /// Updates the numbers and the upper bound.
    fn learn(&self, change: impl FnOnce(&mut Measured)) {
        let mut known = self.lock();
        change(&mut known);
        self.most.store(known.most(), Ordering::Relaxed);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Measured> {
        self.known.lock()
    }

    /// Records that `bytes` were written and thereby `outdated` bytes overwritten or deleted.
    pub(crate) fn written(&self, bytes: u64, outdated: u64) {
        self.learn(|known| {
            known.written_since = known.written_since.saturating_add(bytes);
            known.outdated = known.outdated.saturating_add(outdated);
        });
    }

    /// Discards the last answer of the database.
    pub(crate) fn forget(&self) {
        self.learn(|known| known.asked = None);
    }

    /// Records that the state was replaced.
    pub(crate) fn replaced(&self) {
        self.learn(|known| *known = Measured { outdated: known.outdated, ..Measured::default() });
    }

    /// Bytes overwritten and deleted since the state was opened, freed or not.
    pub(crate) fn outdated_ever(&self) -> u64 {
        self.lock().outdated
    }

    /// Records that this many of the bytes that were ever outdated have been freed.
    pub(crate) fn forgot(&self, outdated: u64) {
        let mut known = self.lock();
        known.forgotten = known.forgotten.max(Some(outdated));
    }

    /// Outdated bytes that are still kept; `None` if unknown.
    pub(crate) fn outdated(&self) -> Option<u64> {
        let known = self.lock();
        known.forgotten.map(|gone| known.outdated.saturating_sub(gone))
    }

    /// Whether the state takes at least `quota` bytes; `ask` asks the database.
    pub(crate) fn exceeds(
        &self,
        quota: u64,
        ask: impl FnOnce() -> Result<u64, Error>,
    ) -> Result<bool, Error> {
        // The most frequent case.
        if self.most.load(Ordering::Relaxed) < quota {
            return Ok(false);
        }
        let mut known = self.lock();
        if known.most() < quota
            || known.asked.is_some_and(|asked| asked < quota) && known.written_since < quota / SLACK
        {
            return Ok(false);
        }
        let asked = ask()?;
        (known.asked, known.written_since) = (Some(asked), 0);
        self.most.store(known.most(), Ordering::Relaxed);
        Ok(asked >= quota)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_database_is_asked_only_when_it_may_make_a_difference() {
        let space = Space::default();
        let never = || -> Result<u64, Error> { panic!("asked") };
        assert!(!space.exceeds(100, || Ok(40)).unwrap(), "asked at first");
        space.written(59, 0);
        assert!(!space.exceeds(100, never).unwrap(), "99 at most");
        space.written(1, 0);
        assert!(!space.exceeds(100, || Ok(60)).unwrap(), "much was overwritten");
        space.written(40, 0);
        assert!(space.exceeds(100, || Ok(100)).unwrap());
        assert!(!space.exceeds(100, || Ok(10)).unwrap(), "asked again while it is over");
        space.forget();
        assert!(space.exceeds(100, || Ok(100)).unwrap());
    }

    #[test]
    fn just_below_a_quota_not_every_write_asks() {
        let (space, quota) = (Space::default(), 10 * SLACK);
        let never = || -> Result<u64, Error> { panic!("asked") };
        assert!(!space.exceeds(quota, || Ok(quota - 1)).unwrap());
        space.written(9, 0);
        assert!(!space.exceeds(quota, never).unwrap());
        space.written(1, 0);
        assert!(space.exceeds(quota, || Ok(quota)).unwrap());
    }

    #[test]
    fn garbage_counts_until_it_is_freed() {
        let space = Space::default();
        space.written(10, 10);
        assert_eq!(space.outdated(), None, "what was there at the start is not known");
        let before = space.outdated_ever();
        space.written(10, 7);
        space.forgot(before);
        space.forget();
        assert_eq!(space.outdated(), Some(7), "written while space was freed");
        space.replaced();
        assert_eq!(space.outdated(), None);
    }
}
