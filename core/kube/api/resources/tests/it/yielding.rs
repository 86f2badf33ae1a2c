//! A store that yields before every request, so that concurrent futures interleave, and that can interfere
//! with the next transaction. No transaction may be over the store's limits.

use quorate_macros::async_impl;
use quorate_store::{Error, MemoryStore, RangeRequest, RangeResponse, Store, Txn, TxnResponse};
use quorate_types::limits::MAX_TXN_OPS;
use std::sync::{Arc, Mutex};
use tokio::task::yield_now;

#[derive(Debug)]
pub(crate) struct Yielding {
    store: Arc<MemoryStore>,
    meddling: Mutex<Interference>,
}

/// What happens around the next transaction.
#[derive(Debug, Default)]
struct Interference {
    first: Option<Txn>,
    lose_answer: bool,
    transactions: usize,
    /// Reads with a limit that also count the keys beyond it.
    counts: usize,
}

impl Yielding {
    pub(crate) fn new(store: Arc<MemoryStore>) -> Arc<Self> {
        Arc::new(Self { store, meddling: Mutex::default() })
    }

    /// Runs a transaction of another writer just before the next one.
    pub(crate) fn run_before_next(&self, txn: Txn) {
        self.meddling.lock().unwrap().first = Some(txn);
    }

    /// Runs the next transaction and loses its response.
    pub(crate) fn lose_next_answer(&self) {
        self.meddling.lock().unwrap().lose_answer = true;
    }

    /// Number of transactions so far.
    pub(crate) fn transactions(&self) -> usize {
        self.meddling.lock().unwrap().transactions
    }

    /// How often a read with a limit has also counted the keys beyond it.
    pub(crate) fn counts(&self) -> usize {
        self.meddling.lock().unwrap().counts
    }
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for Yielding {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        yield_now().await;
        let is_one_key = matches!(request.range, quorate_store::KeyRange::Key(_));
        self.meddling.lock().unwrap().counts += usize::from(request.limit > 0 && !is_one_key);
        self.store.range(request).await
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        yield_now().await;
        self.store.page(request).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        yield_now().await;
        let size = txn.check(MAX_TXN_OPS);
        assert!(
            !matches!(size, Err(Error::TooLarge { .. } | Error::TooManyOps { .. })),
            "it was sent all the same: {size:?}"
        );
        let (first, lose_answer) = {
            let mut meddling = self.meddling.lock().unwrap();
            meddling.transactions += 1;
            (meddling.first.take(), std::mem::take(&mut meddling.lose_answer))
        };
        if let Some(first) = first {
            self.store.txn(first).await?;
        }
        let response = self.store.txn(txn).await?;
        if lose_answer { Err(Error::Timeout) } else { Ok(response) }
    }
}
