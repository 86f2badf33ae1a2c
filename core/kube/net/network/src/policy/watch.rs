//! Watches the policies in a cache.

use super::live::LiveTable;
use super::sources::Sources;
use super::{PolicyTable, concerns_peers};
use futures::FutureExt;
use quorate_kinds::NetworkPolicy;
use quorate_reconcile::{Cache, Snapshot, Subscription, Update};
use quorate_resources::Kind;
use quorate_seams::SharedClock;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Changes within this time are processed together, because a starting Deployment causes many.
const DEBOUNCE: Duration = Duration::from_millis(20);

/// The policy table of a cache, updated with a short delay.
#[derive(Debug)]
pub struct PolicyWatch {
    _cache: Arc<Cache>,
    live: LiveTable,
    clock: SharedClock,
    changes: Subscription,
    table: Arc<PolicyTable>,
    /// The update that has started the current delay.
    due: Option<Update>,
}

impl PolicyWatch {
    /// Reads the table.
    #[must_use]
    pub fn new(cache: Arc<Cache>, clock: SharedClock) -> Self {
        let (snapshot, changes) = subscribe(&cache);
        let live = LiveTable::new(&snapshot, Sources::read(&snapshot));
        let table = Arc::new(live.table.clone());
        Self { _cache: cache, live, clock, changes, table, due: None }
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
            if self.due.is_none() {
                self.due = self.changes.next_merged().await;
            }
            if self.due.is_none() {
                return std::future::pending().await;
            }
            self.clock.sleep(DEBOUNCE).await;
            let later = self.changes.next_merged().now_or_never().flatten();
            let mut is_changed = false;
            for update in self.due.take().into_iter().chain(later) {
                is_changed |= self.live.apply(&update.snapshot, &update.changes);
            }
            if is_changed {
                self.table = Arc::new(self.live.table.clone());
                return;
            }
        }
    }
}

/// The newest snapshot, and the later updates that may affect a table.
pub(super) fn subscribe(cache: &Cache) -> (Snapshot, Subscription) {
    let (snapshot, changes) = cache.subscribe();
    let policies = NetworkPolicy::group_kind();
    // It stays set: a merged update may span a time without policies, and must not lack the pods of that time.
    let had_policies = AtomicBool::new(snapshot.has_any(&policies));
    let changes = changes.only_if(|_| true);
    changes.select(move |snapshot, change| {
        had_policies.fetch_or(snapshot.has_any(&policies), Ordering::Relaxed);
        change.kind == policies
            || change.kind.kind == "Namespace"
            || (had_policies.load(Ordering::Relaxed) && concerns_peers(change))
    });
    (snapshot, changes)
}
