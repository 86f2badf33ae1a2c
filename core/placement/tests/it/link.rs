//! The network between an instance and the store.

use futures::StreamExt;
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Host, entropy};
use quorate_store::{
    Error, LeaseGranted, RangeRequest, RangeResponse, SharedStore, Store, Txn, TxnResponse,
    WatchRequest, WatchStream,
};
use quorate_types::LeaseId;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::watch;

/// The time of any request: half for the way there, and half for the way back.
pub(crate) const ROUND_TRIP: Duration = Duration::from_millis(2);

#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) store: SharedStore,
    pub(crate) control: Control,
    pub(crate) state: Arc<LinkState>,
}

#[derive(Debug, Default)]
pub(crate) struct LinkState {
    /// Nothing arrives until it is mended.
    pub(crate) is_cut: watch::Sender<bool>,
    /// Messages are late, transactions time out and are applied all the same, and watches break.
    pub(crate) is_flaky: AtomicBool,
    /// Watches of items are a second late.
    pub(crate) delays_items: AtomicBool,
    pub(crate) messages: AtomicUsize,
    pub(crate) txns: Mutex<Vec<Txn>>,
}

impl Link {
    fn has_fault(&self) -> bool {
        self.state.is_flaky.load(Relaxed) && entropy().is_multiple_of(8)
    }

    async fn sleep(&self, time: Duration) {
        self.control.clock(Host::HARNESS).sleep(time).await;
    }

    async fn travel(&self) {
        self.state.messages.fetch_add(1, Relaxed);
        let delay = if self.has_fault() { entropy() % 400 } else { 0 };
        self.sleep(ROUND_TRIP / 2 + Duration::from_millis(delay)).await;
        self.state.is_cut.subscribe().wait_for(|is_cut| !is_cut).await.unwrap();
    }

    async fn send<T>(&self, request: impl Future<Output = T>) -> T {
        self.travel().await;
        let response = request.await;
        self.travel().await;
        response
    }
}

#[quorate_macros::async_impl]
impl quorate_store::wrapper::StoreWrapper for Link {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.send(self.store.range(request)).await
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.send(self.store.page(request)).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.state.txns.lock().push(txn.clone());
        if !self.has_fault() {
            return self.send(self.store.txn(txn)).await;
        }
        let link = self.clone();
        self.control.spawn_on(Host::HARNESS, async move {
            link.sleep(Duration::from_millis(1 << (entropy() % 13))).await;
            link.store.txn(txn).await
        });
        Err(Error::Timeout)
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        let has_items = !request.range.start().starts_with(b"/quorate/placement/c");
        let link = self.clone();
        let batches = self.send(self.store.watch(request)).await?.then(move |batch| {
            let link = link.clone();
            async move {
                if has_items && link.state.delays_items.load(Relaxed) {
                    link.sleep(Duration::from_secs(1)).await;
                }
                link.travel().await;
                if link.has_fault() { Err(Error::Timeout) } else { batch }
            }
        });
        Ok(batches.boxed())
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        self.send(self.store.lease_grant(id, ttl)).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        self.send(self.store.lease_revoke(id)).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        self.send(self.store.lease_keep_alive(id)).await
    }
}
