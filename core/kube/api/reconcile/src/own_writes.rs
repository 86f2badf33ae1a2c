//! A store that remembers the revision of the last write made through it, so that a reconciler sees its own
//! writes.

use quorate_macros::async_impl;
use quorate_store::{Certainty, Error, RangeRequest, SharedStore, Store, Txn, TxnResponse};
use quorate_types::Revision;
use quorate_workqueue::WriteTracker;
use std::cell::RefCell;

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
    tracker: WriteTracker,
}

impl OwnWrites {
    pub(crate) fn new(inner: SharedStore) -> Self {
        Self { inner, tracker: WriteTracker::default() }
    }

    /// A revision that includes all writes so far. This needs a request only after a write with an
    /// unknown outcome.
    pub(crate) async fn revision(&self) -> Result<Revision, Error> {
        // Deleting a key that does not exist changes nothing, but comes after all writes that are
        // still on their way. A read would not wait for them, nor would an empty transaction in etcd.
        let barrier = async { Ok(self.inner.txn(Txn::delete("/registry/")).await?.revision) };
        self.tracker.revision(barrier).await
    }

    /// Waits for the outcome of a write, and remembers it.
    async fn observe(
        &self,
        write: impl Future<Output = Result<TxnResponse, Error>> + Send,
    ) -> Result<TxnResponse, Error> {
        let pending = self.tracker.begin();
        let result = write.await;
        match &result {
            Ok(response) if response.succeeded => pending.applied(response.revision),
            Err(error) if error.certainty() == Certainty::Unknown => drop(pending),
            _ => pending.refused(),
        }
        result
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
