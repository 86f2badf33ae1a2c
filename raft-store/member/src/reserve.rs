//! The store for controllers and schedulers, which may use a reserve above the quota.

use crate::member_store::MemberStore;
use crate::space::Writer;
use quorate_macros::async_impl;
use quorate_store::{Error, LeaseGranted, SharedStore, Store, Txn, TxnResponse};
use quorate_types::LeaseId;
use std::sync::Arc;
use std::time::Duration;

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
impl quorate_store::wrapper::StoreWrapper for WithReserve {
    fn inner(&self) -> &dyn Store {
        &self.0
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.0.inner.txn(txn, Writer::Essential).await
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        self.0.inner.lease_grant(id, ttl, Writer::Essential).await
    }
}
