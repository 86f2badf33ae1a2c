//! Notices that the store has no leader, so that clients move to another server.
//!
//! A member that is cut off from the others learns of no changes, and its watches would stay silent. It may also still
//! consider itself the leader, so its status is not enough: only a linearizable read proves that there is one.

use crate::protocol::response::Failure;
use hyper::http::Extensions;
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

/// Distant members take longer for everything. [`LEADER_TIMEOUT`] grows by the time of so many reads.
const READS_PER_ELECTION: u32 = 12;
/// Reads that take less than this are those of a local network.
const NEAR: Duration = Duration::from_millis(20);

/// How long a linearizable read takes because of the distance between the members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadTime(Duration);

impl ReadTime {
    /// The time limit of a read, from that for a local network.
    pub(crate) fn limit(self, near: Duration) -> Duration {
        near + 4 * self.0
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Found {
    is_lost: bool,
    read_time: ReadTime,
}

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
pub(crate) struct LeaderMonitor(Arc<watch::Sender<Found>>);

impl LeaderMonitor {
    pub(crate) fn subscribe(&self) -> Leader {
        Leader(self.0.subscribe())
    }

    /// Runs for as long as it is polled.
    pub(crate) async fn run(self, objects: Objects) {
        let clock = &*objects.seams().clock;
        let mut recent = [Duration::ZERO; 3];
        loop {
            clock.tick(PROBE_INTERVAL).await;
            let Found { is_lost: was_lost, read_time } = *self.0.borrow();
            if !was_lost && self.0.is_closed() {
                continue;
            }
            let limit = LEADER_TIMEOUT + READS_PER_ELECTION * read_time.0;
            let took = timeout(clock, limit, until_read(&objects, read_time)).await;
            if let Some(took) = took {
                recent = [took, recent[0], recent[1]];
            }
            // The shortest, because a read may have waited for an election or a disk.
            let usual = recent.into_iter().min().filter(|usual| *usual >= NEAR);
            let (is_lost, read_time) = (took.is_none(), ReadTime(usual.unwrap_or_default()));
            match (was_lost, is_lost) {
                (false, true) => tracing::warn!(
                    "no leader for {limit:.0?}: ending watches, so that clients use another server"
                ),
                (true, false) => tracing::info!("there is a leader again: accepting watches"),
                _ => {}
            }
            self.0.send_if_modified(|found| {
                *found = Found { is_lost, read_time };
                was_lost || is_lost
            });
        }
    }
}

/// Waits until the store answers a linearizable read. Returns how long that one took.
async fn until_read(objects: &Objects, usual: ReadTime) -> Duration {
    let clock = &*objects.seams().clock;
    loop {
        let read = objects.store().range(RangeRequest::key("/").count_only());
        let began = clock.now();
        match timeout(clock, usual.limit(PROBE_TIMEOUT), read).await {
            None => {}
            Some(Err(error)) if error.is_transient() => clock.sleep(PROBE_INTERVAL / 4).await,
            // Other errors are not about the leader, and watches report them by themselves.
            Some(_) => return clock.now() - began,
        }
    }
}

/// What a [`LeaderMonitor`] has found.
#[derive(Clone, Debug)]
pub(crate) struct Leader(watch::Receiver<Found>);

impl Leader {
    pub(crate) fn is_lost(&self) -> bool {
        self.0.borrow().is_lost
    }

    /// Tells a request what it has to know.
    pub(crate) fn mark(&self, request: &mut Extensions) {
        let Found { is_lost, read_time } = *self.0.borrow();
        if is_lost {
            request.insert(NoLeader);
        }
        if read_time != ReadTime::default() {
            request.insert(read_time);
        }
    }

    /// Waits until there is no leader.
    pub(crate) async fn lost(&mut self) {
        if self.0.wait_for(|found| found.is_lost).await.is_err() {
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
