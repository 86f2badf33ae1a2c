//! Watches the policies in a cache.

use super::PolicyTable;
use quorate_reconcile::{Cache, Subscription};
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
    changes: Subscription,
    table: Arc<PolicyTable>,
    /// Whether something has changed since the table was read.
    due: bool,
}

impl PolicyWatch {
    /// Reads the table.
    #[must_use]
    pub fn new(cache: Arc<Cache>, clock: SharedClock) -> Self {
        let (table, changes) = read(&cache, None);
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
            let (table, changes) = read(&self.cache, Some(&self.table));
            (self.changes, self.due) = (changes, false);
            if !Arc::ptr_eq(&table, &self.table) {
                self.table = table;
                return;
            }
        }
    }
}

/// The current table, which is the former one if they are equal, and the later changes that concern it.
fn read(cache: &Cache, former: Option<&Arc<PolicyTable>>) -> (Arc<PolicyTable>, Subscription) {
    let (snapshot, changes) = cache.subscribe();
    let table = Arc::new(PolicyTable::read(&snapshot));
    let table = former.filter(|former| **former == table).cloned().unwrap_or(table);
    (Arc::clone(&table), changes.only_if(move |change| table.concerns(change)))
}
