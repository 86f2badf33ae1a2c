//! A store that remembers the revision of the last write made through it, so that a reconciler sees its own
//! writes.

use quorate_macros::async_impl;
use quorate_store::{Certainty, Error, RangeRequest, SharedStore, Store, Txn, TxnResponse};
use quorate_types::Revision;
use std::cell::RefCell;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

tokio::task_local! {
    static WRITTEN: RefCell<Vec<Revision>>;
}

/// Runs a call, and also returns the revisions that it has written through an [`OwnWrites`].
pub(crate) async fn recording<T>(call: impl Future<Output = T>) -> (T, Vec<Revision>) {
    WRITTEN.scope(RefCell::default(), async { (call.await, WRITTEN.with(RefCell::take)) }).await
}

/// Forwards every call. Each successful write raises [`OwnWrites::revision`].
#[derive(Debug)]
pub(crate) struct OwnWrites {
    inner: SharedStore,
    revision: AtomicI64,
    /// Number of writes with an unknown outcome.
    uncertain: AtomicU64,
    /// How many of them are covered by a later transaction.
    settled: AtomicU64,
}

impl OwnWrites {
    pub(crate) fn new(inner: SharedStore) -> Self {
        Self {
            inner,
            revision: AtomicI64::new(0),
            uncertain: AtomicU64::new(0),
            settled: AtomicU64::new(0),
        }
    }

    /// A revision that includes all writes so far. This needs a request only after a write with an
    /// unknown outcome.
    pub(crate) async fn revision(&self) -> Result<Revision, Error> {
        let uncertain = self.uncertain.load(Ordering::SeqCst);
        if self.settled.load(Ordering::SeqCst) < uncertain {
            // Deleting a key that does not exist changes nothing, but comes after all writes that are
            // still on their way. A read would not wait for them, nor would an empty transaction in
            // etcd. Concurrent calls each send one: none may continue before one has succeeded.
            self.saw(self.inner.txn(Txn::delete("/registry/")).await?.revision);
            self.settled.fetch_max(uncertain, Ordering::SeqCst);
        }
        Ok(Revision(self.revision.load(Ordering::SeqCst)))
    }

    /// Waits for the outcome of a write, and remembers it.
    async fn observe(
        &self,
        write: impl Future<Output = Result<TxnResponse, Error>> + Send,
    ) -> Result<TxnResponse, Error> {
        let mut pending = PendingWrite { uncertain: &self.uncertain, has_outcome: false };
        let result = write.await;
        pending.has_outcome = match &result {
            Ok(response) => {
                if response.succeeded {
                    self.saw(response.revision);
                }
                true
            }
            Err(error) => error.certainty() != Certainty::Unknown,
        };
        result
    }

    fn saw(&self, revision: Revision) {
        self.revision.fetch_max(revision.0, Ordering::SeqCst);
    }
}

/// Counts a write as uncertain if it ends without an outcome: its answer was lost, or the reconciler has
/// stopped waiting, as `try_join!` does when another future fails.
struct PendingWrite<'w> {
    uncertain: &'w AtomicU64,
    has_outcome: bool,
}

impl Drop for PendingWrite<'_> {
    fn drop(&mut self) {
        if !self.has_outcome {
            self.uncertain.fetch_add(1, Ordering::SeqCst);
        }
    }
}

/// A revision of the store that includes everything that was acknowledged before the call.
pub(crate) async fn current_revision(store: &SharedStore) -> Result<Revision, Error> {
    let request = RangeRequest { count_only: true, ..RangeRequest::key("/registry/") };
    Ok(store.range(request).await?.revision)
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for OwnWrites {
    fn inner(&self) -> &dyn Store {
        &*self.inner
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let writes = !txn.success.is_empty();
        let response = self.observe(self.inner.txn(txn)).await?;
        if writes && response.succeeded {
            // This fails in a task that the reconciler has spawned.
            let _ = WRITTEN.try_with(|written| written.borrow_mut().push(response.revision));
        }
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use quorate_seams::ManualClock;
    use quorate_store::MemoryStore;

    #[tokio::test]
    async fn every_write_raises_the_revision_even_if_its_answer_was_lost() {
        let memory = MemoryStore::new(ManualClock::new());
        let writes = OwnWrites::new(memory.clone());
        let first = writes.txn(Txn::put("/registry/a", "1")).await.unwrap();
        assert_eq!(writes.revision().await.unwrap(), first.revision);
        memory.fail_next_after_applying(Error::Timeout);
        assert_eq!(writes.txn(Txn::put("/registry/a", "2")).await, Err(Error::Timeout));
        assert_eq!(writes.revision().await.unwrap(), first.revision.next());
        memory.fail_next(Error::unavailable("no leader"));
        assert!(writes.txn(Txn::put("/registry/a", "3")).await.is_err());
        memory.txn(Txn::put("/registry/b", "of someone else")).await.unwrap();
        assert_eq!(writes.revision().await.unwrap(), first.revision.next(), "nothing to settle");
    }

    #[tokio::test]
    async fn a_cancelled_write_raises_the_revision() {
        let memory = MemoryStore::new(ManualClock::new());
        let writes = OwnWrites::new(memory.clone());
        assert!(writes.observe(std::future::pending()).now_or_never().is_none());
        let applied = memory.txn(Txn::put("/registry/a", "1")).await.unwrap();
        assert_eq!(writes.revision().await.unwrap(), applied.revision);
    }
}
