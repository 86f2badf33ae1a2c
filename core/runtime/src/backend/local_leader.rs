//! A store that leads whenever one of this instance's members does.
//!
//! Reconcilers and placements run while their store's status says that it leads. A
//! [`FailoverStore`] has the status of the member that it sends requests to, which may be a
//! follower beside the leader, or a store in memory that other instances share.

use quorate_embedded::FailoverStore;
use quorate_macros::async_impl;
use quorate_seams::{Task, spawn};
use quorate_store::{
    Error, LeaseGranted, LeaseTimeToLive, RangeRequest, RangeResponse, Status, Store, Txn,
    TxnResponse, WatchRequest, WatchStream,
};
use quorate_types::{LeaseId, MemberId, Revision};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;

/// The id of no member.
const NO_MEMBER: MemberId = MemberId(0);

#[derive(Debug)]
pub(super) struct LocalLeaderStore {
    endpoints: Arc<FailoverStore>,
    status: watch::Sender<Status>,
    _follower: Task<()>,
}

impl LocalLeaderStore {
    pub(super) fn new(endpoints: Arc<FailoverStore>) -> Self {
        let changes = endpoints.status_watch();
        let status = watch::Sender::new(status_of(&endpoints));
        let follower = spawn(follow(Arc::downgrade(&endpoints), changes, status.clone()));
        Self { endpoints, status, _follower: follower }
    }

    /// Call it after a member was added or removed.
    pub(super) fn refresh(&self) {
        self.status.send_modify(|status| *status = status_of(&self.endpoints));
    }
}

async fn follow(
    endpoints: Weak<FailoverStore>,
    mut changes: watch::Receiver<Status>,
    target: watch::Sender<Status>,
) {
    while changes.changed().await.is_ok() {
        let Some(endpoints) = endpoints.upgrade() else { return };
        target.send_modify(|status| *status = status_of(&endpoints));
    }
}

fn status_of(endpoints: &FailoverStore) -> Status {
    let status = endpoints.status();
    if endpoints.is_closed() {
        return Status { leader: None, ..status };
    }
    match status.leader {
        Some(leader) if endpoints.contains(leader) => Status { member: leader, ..status },
        Some(leader) if leader == status.member => Status { member: NO_MEMBER, ..status },
        _ => status,
    }
}

#[async_impl]
impl Store for LocalLeaderStore {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.endpoints.range(request).await
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.endpoints.page(request).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.endpoints.txn(txn).await
    }

    async fn compact(&self, revision: Revision) -> Result<(), Error> {
        self.endpoints.compact(revision).await
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        self.endpoints.watch(request).await
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        self.endpoints.lease_grant(id, ttl).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        self.endpoints.lease_revoke(id).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        self.endpoints.lease_keep_alive(id).await
    }

    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        self.endpoints.lease_time_to_live(id).await
    }

    async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        self.endpoints.leases().await
    }

    fn status(&self) -> Status {
        status_of(&self.endpoints)
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }
}
