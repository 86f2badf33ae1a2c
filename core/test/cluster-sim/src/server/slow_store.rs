//! The store as controllers and scheduler see it on a busy server. Otherwise their cache has each change in the instant
//! of its commit, and their writes reach Raft in the instant of their decision.

use super::RETRY;
use crate::cluster::Cluster;
use crate::plan::Choices;
use futures::StreamExt;
use quorate_macros::async_impl;
use quorate_seams::{Host, spawn_detached};
use quorate_store::{
    Error, RangeRequest, RangeResponse, SharedStore, Store, Txn, TxnResponse, WatchRequest,
    WatchStream,
};
use std::sync::Arc;
use std::time::Duration;

/// The longest time that a slow cache takes for one batch of changes.
const LAG: Duration = Duration::from_millis(60);

#[derive(Debug)]
pub(super) struct SlowStore {
    pub(super) store: SharedStore,
    pub(super) cluster: Arc<Cluster>,
    pub(super) host: Host,
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for SlowStore {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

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

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        Store::range(self, request).await
    }
}
