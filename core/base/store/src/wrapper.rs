//! Stores that change some methods of another store, and forward the rest.

use crate::join::{JoinRequest, JoinResponse, in_steps};
use crate::{
    Error, LeaseGranted, LeaseTimeToLive, RangeRequest, RangeResponse, Status, Store, Txn,
    TxnResponse, WatchRequest, WatchStream,
};
use futures::future::BoxFuture;
use quorate_types::{LeaseId, Revision};
use std::time::Duration;
use tokio::sync::watch;

type Reply<'f, T> = BoxFuture<'f, Result<T, Error>>;

/// Makes a type a [`Store`] that forwards every method that it does not override.
///
/// Override with `async fn` under `#[async_trait]`, whose signatures these are. They are spelled
/// out, so that forwarding returns the inner store's future and allocates none. `page` is forwarded
/// even if `range` is overridden. Do not import this trait: calls would be ambiguous with `Store`.
#[allow(missing_docs, reason = "the methods are those of `Store`")]
pub trait StoreWrapper: Send + Sync + std::fmt::Debug + 'static {
    /// The store that is wrapped.
    fn inner(&self) -> &dyn Store;

    fn range<'s: 'f, 'f>(&'s self, request: RangeRequest) -> Reply<'f, RangeResponse> {
        self.inner().range(request)
    }

    fn page<'s: 'f, 'f>(&'s self, request: RangeRequest) -> Reply<'f, RangeResponse> {
        self.inner().page(request)
    }

    /// Not forwarded, so that a wrapper which does not know this method still sees all reads.
    #[doc(hidden)]
    fn read_join<'s: 'f, 'f>(&'s self, request: JoinRequest) -> Reply<'f, JoinResponse>
    where
        Self: Sized,
    {
        Box::pin(in_steps(self, request))
    }

    fn txn<'s: 'f, 'f>(&'s self, txn: Txn) -> Reply<'f, TxnResponse> {
        self.inner().txn(txn)
    }

    fn compact<'s: 'f, 'f>(&'s self, revision: Revision) -> Reply<'f, ()> {
        self.inner().compact(revision)
    }

    fn watch<'s: 'f, 'f>(&'s self, request: WatchRequest) -> Reply<'f, WatchStream> {
        self.inner().watch(request)
    }

    fn lease_grant<'s: 'f, 'f>(&'s self, id: LeaseId, ttl: Duration) -> Reply<'f, LeaseGranted> {
        self.inner().lease_grant(id, ttl)
    }

    fn lease_revoke<'s: 'f, 'f>(&'s self, id: LeaseId) -> Reply<'f, ()> {
        self.inner().lease_revoke(id)
    }

    fn lease_keep_alive<'s: 'f, 'f>(&'s self, id: LeaseId) -> Reply<'f, Duration> {
        self.inner().lease_keep_alive(id)
    }

    fn lease_time_to_live<'s: 'f, 'f>(&'s self, id: LeaseId) -> Reply<'f, LeaseTimeToLive> {
        self.inner().lease_time_to_live(id)
    }

    fn leases<'s: 'f, 'f>(&'s self) -> Reply<'f, Vec<LeaseId>> {
        self.inner().leases()
    }

    fn status(&self) -> Status {
        self.inner().status()
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        self.inner().status_watch()
    }
}

#[diagnostic::do_not_recommend]
impl<T: StoreWrapper> Store for T {
    fn range<'s: 'f, 'f>(&'s self, request: RangeRequest) -> Reply<'f, RangeResponse> {
        StoreWrapper::range(self, request)
    }

    fn page<'s: 'f, 'f>(&'s self, request: RangeRequest) -> Reply<'f, RangeResponse> {
        StoreWrapper::page(self, request)
    }

    fn read_join<'s: 'f, 'f>(&'s self, request: JoinRequest) -> Reply<'f, JoinResponse> {
        StoreWrapper::read_join(self, request)
    }

    fn txn<'s: 'f, 'f>(&'s self, txn: Txn) -> Reply<'f, TxnResponse> {
        StoreWrapper::txn(self, txn)
    }

    fn compact<'s: 'f, 'f>(&'s self, revision: Revision) -> Reply<'f, ()> {
        StoreWrapper::compact(self, revision)
    }

    fn watch<'s: 'f, 'f>(&'s self, request: WatchRequest) -> Reply<'f, WatchStream> {
        StoreWrapper::watch(self, request)
    }

    fn lease_grant<'s: 'f, 'f>(&'s self, id: LeaseId, ttl: Duration) -> Reply<'f, LeaseGranted> {
        StoreWrapper::lease_grant(self, id, ttl)
    }

    fn lease_revoke<'s: 'f, 'f>(&'s self, id: LeaseId) -> Reply<'f, ()> {
        StoreWrapper::lease_revoke(self, id)
    }

    fn lease_keep_alive<'s: 'f, 'f>(&'s self, id: LeaseId) -> Reply<'f, Duration> {
        StoreWrapper::lease_keep_alive(self, id)
    }

    fn lease_time_to_live<'s: 'f, 'f>(&'s self, id: LeaseId) -> Reply<'f, LeaseTimeToLive> {
        StoreWrapper::lease_time_to_live(self, id)
    }

    fn leases<'s: 'f, 'f>(&'s self) -> Reply<'f, Vec<LeaseId>> {
        StoreWrapper::leases(self)
    }

    fn status(&self) -> Status {
        StoreWrapper::status(self)
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        StoreWrapper::status_watch(self)
    }
}
