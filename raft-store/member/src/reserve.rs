//! The store for controllers and schedulers, which may use a reserve above the quota.

use crate::member_store::MemberStore;
use crate::space::Writer;
use quorate_macros::async_impl;
use quorate_store::{
    Error, LeaseGranted, LeaseTimeToLive, RangeRequest, RangeResponse, SharedStore, Status, Store,
    Txn, TxnResponse, WatchRequest, WatchStream,
};
use quorate_types::{LeaseId, Revision};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

impl MemberStore {
    /// The same store for components that keep a cluster running, such as controllers and
    /// schedulers. With [`WhenFull::Recover`](crate::WhenFull::Recover) they may create keys until
    /// the state is a quarter above its quota. With
    /// [`WhenFull::RaiseAlarm`](crate::WhenFull::RaiseAlarm) there is no reserve.
    #[must_use]
    pub fn with_reserve(&self) -> SharedStore {
        Arc::new(WithReserve(self.clone()))
    }
}

#[derive(Debug)]
struct WithReserve(MemberStore);

#[async_impl]
impl Store for WithReserve {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.0.range(request).await
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.0.page(request).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.0.inner.txn(txn, Writer::Essential).await
    }

    async fn compact(&self, revision: Revision) -> Result<(), Error> {
        self.0.compact(revision).await
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        self.0.watch(request).await
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        self.0.inner.lease_grant(id, ttl, Writer::Essential).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        self.0.lease_revoke(id).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        self.0.lease_keep_alive(id).await
    }

    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        self.0.lease_time_to_live(id).await
    }

    async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        self.0.leases().await
    }

    fn status(&self) -> Status {
        self.0.status()
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        self.0.status_watch()
    }
}
