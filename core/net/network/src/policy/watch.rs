//! Watches the policies in a cache.

use super::PolicyTable;
use quorate_reconcile::{Cache, Changes};
use quorate_seams::SharedClock;
use std::sync::Arc;
use std::time::Duration;

/// Changes within this time are processed together, because a starting Deployment causes many.
const DEBOUNCE: Duration = Duration::from_millis(20);

/// The policy table of a cache, updated with a short delay.
#[derive(Debug)]
pub struct PolicyWatch {
    cache: Arc<Cache>,
    clock: SharedClock,
    changes: Changes,
    table: Arc<PolicyTable>,
    /// Whether something has changed since the table was read.
    due: bool,
}

impl PolicyWatch {
    /// Reads the table.
    #[must_use]
    pub fn new(cache: Arc<Cache>, clock: SharedClock) -> Self {
        let (snapshot, changes) = cache.subscribe();
        let table = Arc::new(PolicyTable::read(&snapshot));
        Self { cache, clock, changes, table, due: false }
    }

    /// The current table.
    #[must_use]
    pub fn table(&self) -> &Arc<PolicyTable> {
        &self.table
    }

    /// Waits until the table changes; never returns once the cache is gone. Cancel safe: dropping
    /// the future loses no changes.
    pub async fn changed(&mut self) {
        loop {
            while !self.due {
                let Some(update) = self.changes.next().await else {
                    return std::future::pending().await;
                };
                self.due = update.changes.iter().any(|change| self.table.concerns(change));
            }
            self.clock.sleep(DEBOUNCE).await;
            let (snapshot, changes) = self.cache.subscribe();
            let table = PolicyTable::read(&snapshot);
            (self.changes, self.due) = (changes, false);
            if table != *self.table {
                self.table = Arc::new(table);
                return;
            }
        }
    }
}
