//! The store as controllers and scheduler see it on a busy server. Otherwise their cache has each change in the instant
//! of its commit, and their writes reach Raft in the instant of their decision.

use super::RETRY;
use crate::cluster::Cluster;
use crate::plan::Choices;
use futures::StreamExt;
use quorate_macros::async_impl;
use quorate_seams::{Host, spawn_detached};
use quorate_store::{
    Error, LeaseGranted, LeaseTimeToLive, RangeRequest, RangeResponse, SharedStore, Status, Store,
    Txn, TxnResponse, WatchRequest, WatchStream,
};
use quorate_types::{LeaseId, Revision};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The longest time that a slow cache takes for one batch of changes.
const LAG: Duration = Duration::from_millis(60);

#[derive(Debug)]
pub(super) struct SlowStore {
    pub(super) store: SharedStore,
    pub(super) cluster: Arc<Cluster>,
    pub(super) host: Host,
}

#[async_impl]
impl Store for SlowStore {
    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let (store, cluster, host) = (self.store.clone(), self.cluster.clone(), self.host);
        if !cluster.state().server(host).delays_writes {
            return store.txn(txn).await;
        }
        // It is on its way, even if the caller gives up.
        let late = spawn_detached(async move {
            while cluster.state().server(host).delays_writes {
                cluster.clock.sleep(RETRY).await;
            }
            store.txn(txn).await
        });
        late.await.unwrap_or(Err(Error::Timeout))
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        let (batches, cluster) = (self.store.watch(request).await?, self.cluster.clone());
        if !cluster.plan.has_slow_caches {
            return Ok(batches);
        }
        let slow = batches.then(move |batch| {
            let lag = cluster.clock.sleep(cluster.random.up_to(LAG));
            async move {
                lag.await;
                batch
            }
        });
        Ok(slow.boxed())
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.store.range(request).await
    }

    async fn compact(&self, revision: Revision) -> Result<(), Error> {
        self.store.compact(revision).await
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        self.store.lease_grant(id, ttl).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        self.store.lease_revoke(id).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        self.store.lease_keep_alive(id).await
    }

    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        self.store.lease_time_to_live(id).await
    }

    async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        self.store.leases().await
    }

    fn status(&self) -> Status {
        self.store.status()
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        self.store.status_watch()
    }
}
