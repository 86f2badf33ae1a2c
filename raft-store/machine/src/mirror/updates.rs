//! The changes of a mirror, command by command.

use super::feed::{Step, Version};
use super::view::View;
use super::{Mirror, Stale, Tables};
use std::fmt;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

/// A subscription from [`Mirror::updates`]. It keeps the mirror running, and never holds it up.
pub struct Updates<T: Tables> {
    mirror: Mirror<T>,
    /// The version at the time of subscribing, until it is reported.
    first: Option<Version<T::Snapshot>>,
    /// `None` if the mirror had stopped by then.
    steps: Option<Receiver<Step<T::Snapshot>>>,
    /// The number of the last version that was reported, even as stale.
    reported: u64,
    /// The version that the updates so far add up to.
    base: Version<T::Snapshot>,
}

/// The changes of one command, or of several that were missed.
#[non_exhaustive]
pub struct Update<T: Tables> {
    /// A `Vec` of [`super::Change`], or a tuple with one for each table.
    pub changes: <T::Snapshot as View>::Changes,
    /// The rows after these changes.
    pub snapshot: T::Snapshot,
}

impl<T: Tables> Updates<T> {
    /// Waits for the next update. The first one has all rows. After an error or a compaction, or if the subscriber lags by
    /// more than 1,024 commands, one update has the net change of all that were missed. `None` means that the mirror is stale
    /// for good. Cancel-safe.
    pub async fn next(&mut self) -> Option<Result<Update<T>, Stale<T::Snapshot>>> {
        let (version, changes) = self.next_step().await?;
        self.reported = version.number;
        Some(version.clone().into_result().map(|snapshot| {
            let changes = match changes {
                Some(changes) if version.number == self.base.number + 1 => changes,
                _ => snapshot.changes_since(&self.base.snapshot),
            };
            self.base = version;
            Update { changes, snapshot }
        }))
    }

    pub(super) fn new(
        mirror: Mirror<T>,
        empty: T::Snapshot,
        steps: Option<Receiver<Step<T::Snapshot>>>,
    ) -> Self {
        let base = Version { number: 0, snapshot: empty, error: None, migration: None };
        Self { first: Some(mirror.version()), mirror, steps, reported: 0, base }
    }

    async fn next_step(&mut self) -> Option<Step<T::Snapshot>> {
        if let Some(first) = self.first.take() {
            return Some((first, None));
        }
        loop {
            let (version, changes) = match self.steps.as_mut()?.recv().await {
                Ok(step) => step,
                Err(RecvError::Lagged(_)) => (self.mirror.version(), None),
                Err(RecvError::Closed) => return None,
            };
            if version.number > self.reported {
                return Some((version, changes));
            }
        }
    }
}

impl<T: Tables> fmt::Debug for Updates<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Updates").field("mirror", &self.mirror).finish_non_exhaustive()
    }
}

impl<T: Tables> fmt::Debug for Update<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Update").finish_non_exhaustive()
    }
}
