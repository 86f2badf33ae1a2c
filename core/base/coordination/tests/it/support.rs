//! A store with faults, and waiting.

use quorate_coordination::Session;
use quorate_macros::async_impl;
use quorate_seams::{ManualClock, SystemClock, timeout};
use quorate_store::{Error, MemoryStore, RangeRequest, SharedStore, Store, Txn, TxnResponse};
use quorate_types::LeaseId;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::RwLock;

pub(crate) const TTL: Duration = Duration::from_secs(9);

/// A store whose clock stands still, and whose requests can be held up.
#[derive(Debug)]
pub(crate) struct Faulty {
    pub(crate) memory: Arc<MemoryStore>,
    pub(crate) clock: Arc<ManualClock>,
    /// While it is locked, transactions are applied but not answered.
    pub(crate) responses: RwLock<()>,
    /// While it is set, renewals never return.
    pub(crate) is_cut_off: AtomicBool,
    /// While it is set, renewals take more than a third of the TTL.
    pub(crate) is_far: AtomicBool,
    pub(crate) renewals: AtomicUsize,
}

impl Faulty {
    pub(crate) fn new() -> Arc<Self> {
        let clock = ManualClock::new();
        Arc::new(Self {
            memory: MemoryStore::new(clock.clone()),
            clock,
            responses: RwLock::default(),
            is_cut_off: AtomicBool::default(),
            is_far: AtomicBool::default(),
            renewals: AtomicUsize::default(),
        })
    }

    pub(crate) fn shared(self: &Arc<Self>) -> SharedStore {
        self.clone()
    }

    pub(crate) async fn session(self: &Arc<Self>) -> Session {
        Session::start_with_clock(self.shared(), TTL, self.clock.clone()).await.unwrap()
    }

    /// Waits until so many keys have a prefix.
    pub(crate) async fn has_keys(&self, prefix: &'static str, count: u64) {
        until(async || self.range(RangeRequest::prefix(prefix)).await.unwrap().count == count)
            .await;
    }
}

pub(crate) async fn soon<F: Future>(future: F) -> F::Output {
    timeout(&*SystemClock::shared(), Duration::from_secs(30), future).await.expect("in time")
}

pub(crate) async fn until(mut holds: impl AsyncFnMut() -> bool) {
    soon(async {
        while !holds().await {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

/// Lets the other tasks of a single-threaded runtime run until they wait.
pub(crate) async fn settle() {
    for _ in 0..50 {
        tokio::task::yield_now().await;
    }
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for Faulty {
    fn inner(&self) -> &dyn Store {
        &*self.memory
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        // Other tasks get between a read and the write that depends on it.
        tokio::task::yield_now().await;
        let done = self.memory.txn(txn).await;
        drop(self.responses.read().await);
        done
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        if self.is_cut_off.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        if self.is_far.load(Ordering::Relaxed) {
            quorate_seams::Clock::sleep(&*self.clock, TTL / 2).await;
        }
        self.renewals.fetch_add(1, Ordering::Relaxed);
        self.memory.lease_keep_alive(id).await
    }
}
