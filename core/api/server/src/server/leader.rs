//! Notices that the store has no leader, so that clients move to another server.
//!
//! A member that is cut off from the others learns of no changes, and its watches would stay silent. It may also still
//! consider itself the leader, so its status is not enough: only a linearizable read proves that there is one.

use crate::response::Failure;
use quorate_resources::{Error, Objects};
use quorate_seams::timeout;
use quorate_store::{Error as StoreError, RangeRequest};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The pause between two reads.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How long reads may fail before the leader counts as lost. With default timing, an election takes up to two seconds.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit of one read: it may wait for a leader that has been replaced.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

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

/// Checks whether there is a leader. Clones share the result.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderMonitor(Arc<watch::Sender<bool>>);

impl LeaderMonitor {
    pub(crate) fn subscribe(&self) -> Leader {
        Leader(self.0.subscribe())
    }

    /// Runs for as long as it is polled.
    pub(crate) async fn run(self, objects: Objects) {
        let clock = &*objects.seams().clock;
        loop {
            clock.tick(PROBE_INTERVAL).await;
            let was_lost = *self.0.borrow();
            if !was_lost && self.0.is_closed() {
                continue;
            }
            let is_lost = timeout(clock, LEADER_TIMEOUT, until_read(&objects)).await.is_none();
            match (was_lost, is_lost) {
                (false, false) => continue,
                (false, true) => tracing::warn!(
                    "no leader for {LEADER_TIMEOUT:?}: ending watches, so that clients use another server"
                ),
                (true, false) => tracing::info!("there is a leader again: accepting watches"),
                (true, true) => {}
            }
            self.0.send_replace(is_lost);
        }
    }
}

/// Waits until the store answers a linearizable read.
async fn until_read(objects: &Objects) {
    let clock = &*objects.seams().clock;
    loop {
        let read = objects.store().range(RangeRequest::key("/").count_only());
        match timeout(clock, PROBE_TIMEOUT, read).await {
            None => {}
            Some(Err(error)) if error.is_transient() => clock.sleep(PROBE_INTERVAL / 4).await,
            // Other errors are not about the leader, and watches report them by themselves.
            Some(_) => return,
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

    /// Waits until there is no leader.
    pub(crate) async fn lost(&mut self) {
        if self.0.wait_for(|is_lost| *is_lost).await.is_err() {
            pending::<()>().await;
        }
    }

    /// Waits until the next check that fails, even if the last one has.
    pub(crate) async fn check_fails(&mut self) {
        while self.0.changed().await.is_ok() {
            if self.is_lost() {
                return;
            }
        }
        pending::<()>().await;
    }
}
