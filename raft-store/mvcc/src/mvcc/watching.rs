//! The methods of the state for watchers, and the budget that they share with other readers.

use super::Mvcc;
use crate::ReadBudget;
use crate::db::meta::Meta;
use crate::published::{Published, Watched};
use crate::watch::{WatchSet, Watcher};
use quorate_seams::SharedClock;
use quorate_store::{Error as Refusal, WatchRequest, WatchStream};
use quorate_types::Revision;
use std::sync::Arc;

impl Mvcc {
    /// Whether a change has woken a watcher since the last call.
    #[doc(hidden)]
    #[must_use]
    pub fn has_woken_watchers(&self) -> bool {
        self.ring.has_woken_watchers()
    }

    /// Watches a range. If the request is refused, the refusal, for example [`Refusal::Compacted`],
    /// is the only item of the stream.
    pub fn watch(self: &Arc<Self>, request: WatchRequest) -> WatchStream {
        Box::pin(Watcher::new(self.watch_set(), request))
    }

    /// Creates a set for many watches of one client, which is cheaper than a stream for each.
    #[must_use]
    pub fn watch_set(self: &Arc<Self>) -> WatchSet {
        WatchSet::new(Arc::<Self>::downgrade(self), &self.ring)
    }

    /// Number of open watches.
    #[must_use]
    pub fn watchers(&self) -> usize {
        self.ring.watchers()
    }

    /// Ends all watches; call this before closing the state.
    pub fn stop_watching(&self) {
        self.ring.close();
    }

    /// Returns a task that reads the history for all watchers, on blocking threads. Without it,
    /// each watcher reads on the thread that polls it.
    pub fn serve_watchers(
        self: &Arc<Self>,
        clock: SharedClock,
    ) -> impl Future<Output = ()> + Send + use<> {
        Arc::clone(&self.ring.catch_up).serve(clock)
    }

    /// What the readers of this state share.
    #[must_use]
    pub fn read_budget(&self) -> &ReadBudget {
        &self.ring.catch_up.budget
    }
}

impl Watched for Mvcc {
    fn published(&self) -> Arc<Published> {
        self.now()
    }

    fn current_revision(&self) -> Revision {
        self.revision()
    }

    fn first_watched(&self, request: &WatchRequest) -> Result<Revision, Refusal> {
        request.range.check()?;
        let Meta { revision, compacted, .. } = self.now.read().meta;
        match request.from {
            // The next revision after the one that writers have seen, even if watchers are notified
            // of that later.
            Revision::NONE => Ok(revision.next()),
            from if from < compacted || from < Revision::NONE => {
                Err(Refusal::Compacted { requested: from, compacted })
            }
            from => Ok(from),
        }
    }
}
