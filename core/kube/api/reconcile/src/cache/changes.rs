//! What subscribers of the cache receive.

use super::Subscription;
use crate::{CacheChange, Snapshot};
use std::sync::Arc;

/// The changes of one or more whole revisions, with the snapshot after them.
#[derive(Clone, Debug)]
pub struct Update {
    /// The objects after the changes.
    pub snapshot: Snapshot,
    /// The changes in revision order; never empty.
    pub changes: Arc<[CacheChange]>,
}

/// Follows the cache. A subscriber that is too slow receives one update with the difference instead of the
/// updates it has missed: it never has to relist, but intermediate states are skipped.
#[derive(Debug)]
pub struct Changes {
    pub(super) subscription: Subscription,
    pub(super) seen: Snapshot,
}

impl Changes {
    /// Waits for the next update; `None` once the cache is gone. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Option<Update> {
        self.subscription.restart_if_lagging(&self.seen);
        let update = self.subscription.next().await?;
        self.seen = update.snapshot.clone();
        Some(update)
    }

    /// The snapshot after the last update.
    #[must_use]
    pub fn seen(&self) -> &Snapshot {
        &self.seen
    }

    /// Leaves out later updates in which no change matters. The function runs on the cache's task, and must not panic.
    #[doc(hidden)]
    #[must_use]
    pub fn only_if(
        self,
        matters: impl Fn(&CacheChange) -> bool + Send + Sync + 'static,
    ) -> Subscription {
        self.subscription.select(move |_, change| matters(change));
        self.subscription.after(self.seen)
    }
}
