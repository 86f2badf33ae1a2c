//! Notices that the store has no leader, so that clients move to another server.
//!
//! A member that is cut off from the others learns of no changes, and its watches would stay silent.

use crate::protocol::response::Failure;
use hyper::http::Extensions;
use quorate_coordination::{leader_found, leader_lost};
use quorate_resources::{Error, Objects};
use quorate_seams::timeout;
use quorate_store::Error as StoreError;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How often a server without a leader closes its connections.
const CLOSE_INTERVAL: Duration = Duration::from_secs(5);

/// Marks a response that is aborted when the leader is lost.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequiresLeader;

/// Marks a request that has arrived while there is no leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NoLeader;

impl From<NoLeader> for Failure {
    fn from(NoLeader: NoLeader) -> Self {
        let reason = "this server has no contact with a leader: use another server";
        Self::Objects(Error::Store(StoreError::unavailable(reason)))
    }
}

/// Follows whether the leader is lost. Clones share the result.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderMonitor(Arc<watch::Sender<bool>>);

impl LeaderMonitor {
    pub(crate) fn subscribe(&self) -> Leader {
        Leader(self.0.subscribe())
    }

    /// Runs for as long as it is polled.
    pub(crate) async fn run(self, objects: Objects) {
        let clock = &*objects.seams().clock;
        let store = &**objects.store();
        let sleep = |time| clock.sleep(time);
        loop {
            leader_lost(store, sleep).await;
            tracing::warn!("no leader: ending watches, so that clients use another server");
            self.0.send_replace(true);
            let mut found = pin!(leader_found(store, sleep));
            while timeout(clock, CLOSE_INTERVAL, &mut found).await.is_none() {
                self.0.send_replace(true);
            }
            tracing::info!("there is a leader again: accepting watches");
            self.0.send_replace(false);
        }
    }
}

/// What a [`LeaderMonitor`] has found.
#[derive(Clone, Debug)]
pub(crate) struct Leader(watch::Receiver<bool>);

impl Leader {
    pub(crate) fn is_lost(&self) -> bool {
        *self.0.borrow()
    }

    /// Tells a request what it has to know.
    pub(crate) fn mark(&self, request: &mut Extensions) {
        if self.is_lost() {
            request.insert(NoLeader);
        }
    }

    /// Waits until there is no leader.
    pub(crate) async fn lost(&mut self) {
        if self.0.wait_for(|is_lost| *is_lost).await.is_err() {
            pending::<()>().await;
        }
    }

    /// Waits until the leader is lost or, if it already is, until that is reported again.
    pub(crate) async fn reported_lost(&mut self) {
        while self.0.changed().await.is_ok() {
            if self.is_lost() {
                return;
            }
        }
        pending::<()>().await;
    }
}
