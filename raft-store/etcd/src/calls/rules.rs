//! Rules for all calls: the client version must be valid text, a call that requires a leader is
//! refused without one, and a learner serves only a few methods.

use super::call_metrics::CallMetrics;
use super::deadline;
use crate::descriptors::Kind;
use crate::errors::{INVALID_CLIENT_VERSION, NO_LEADER, NOT_FOR_LEARNERS};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use quorate_member::{Member, Role};
use quorate_seams::{Monotonic, SharedClock};
use quorate_store::{Status as Standing, Store};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::codegen::http::HeaderMap;
use tonic::{Code, Status};

const CLIENT_VERSION: &str = "client-api-version";
const HAS_LEADER: &str = "hasleader";
/// Election timeouts without a leader after which streams that require one are ended (etcd's rule).
const END_STREAMS_AFTER: u32 = 3;
/// Election timeouts without a response from a leader after which this member reports that there is
/// none; after a single one, the leader may just be busy.
const MISSED_AFTER: u32 = 2;
/// How long a member's role is cached.
const ROLE_CACHE_TTL: Duration = Duration::from_millis(100);
/// Methods that a learner serves. Of ranges it serves only serializable ones; the KV service checks
/// that.
const FOR_LEARNERS: [&str; 6] =
    ["Range", "Status", "Snapshot", "Check", "Watch", "ServerReflectionInfo"];

/// The call rules of one member.
#[derive(Debug)]
pub(crate) struct Rules {
    member: Member,
    clock: SharedClock,
    status: watch::Receiver<Standing>,
    election: Duration,
    /// Number of consecutive election timeouts in which no leader has responded to this member. A
    /// partitioned member would otherwise keep believing in the last leader that it heard from.
    missed: watch::Sender<u32>,
    /// A cached role: the expiry time in microseconds, shifted left by one, with the lowest bit set
    /// for a learner.
    learner: AtomicU64,
}

impl Rules {
    pub(crate) fn new(member: &Member, clock: SharedClock, election: Duration) -> Self {
        let status = member.status_watch();
        let missed = watch::Sender::new(0);
        Self { member: member.clone(), clock, status, election, missed, learner: AtomicU64::new(0) }
    }

    /// Checks once per election timeout whether the leader responds, as long as this is polled.
    pub(crate) async fn watch_leader(self: Arc<Self>) {
        loop {
            self.clock.sleep(self.election).await;
            // On a follower, this takes two round trips.
            let consensus = self.member.core().consensus();
            let leader = self.status.borrow().leader.filter(|id| *id != self.member.id());
            let limit = leader
                .map_or_else(|| consensus.timing().election_min, |id| consensus.time_limit(id));
            let answered = self.member.wait_ready(limit.max(self.election)).await.is_ok();
            self.missed.send_if_modified(|missed| {
                let before = *missed;
                *missed = if answered { 0 } else { missed.saturating_add(1) };
                *missed != before
            });
        }
    }

    /// Whether there is a leader that responds, as far as this member knows.
    pub(crate) fn has_leader(&self) -> bool {
        self.status.borrow().leader.is_some() && *self.missed.borrow() < MISSED_AFTER
    }

    /// Yields an item whenever [`Rules::has_leader`] may have changed.
    pub(crate) fn changes(&self) -> BoxStream<'static, ()> {
        let leaders = WatchStream::from_changes(self.status.clone()).map(|_| ());
        let missed = WatchStream::from_changes(self.missed.subscribe()).map(|_| ());
        stream::select(leaders, missed).boxed()
    }

    /// Whether this member is a learner, or was one a moment ago.
    pub(crate) fn is_learner(&self) -> bool {
        let known = self.learner.load(Ordering::Relaxed);
        let micros = |at: Monotonic| u64::try_from(at.0.as_micros()).unwrap_or(u64::MAX >> 1);
        let now = self.clock.now();
        if micros(now) < known >> 1 {
            return known & 1 == 1;
        }
        let own = self.member.id();
        let is = |member: &quorate_member::ClusterMember| {
            member.id == own && member.role == Role::Learner
        };
        let learner = self.member.members().iter().any(is);
        self.learner
            .store(micros(now + ROLE_CACHE_TTL) << 1 | u64::from(learner), Ordering::Relaxed);
        learner
    }

    /// Resolves when the call has reached the deadline set by the client; `None` without a
    /// deadline.
    pub(super) fn deadline(&self, headers: &HeaderMap) -> Option<BoxFuture<'static, ()>> {
        deadline::limit(headers).map(|limit| self.clock.sleep(limit))
    }

    /// Refuses a call, or returns what may end it early.
    pub(super) fn admit(
        &self,
        call_metrics: &CallMetrics,
        method: usize,
        headers: &HeaderMap,
    ) -> Result<Option<LeaderRequirement>, Status> {
        let counts = call_metrics.method(method);
        if self.is_learner() && !is_for_learners(&counts.service, &counts.method) {
            return Err(Status::failed_precondition(NOT_FOR_LEARNERS));
        }
        let streams = counts.kind != Kind::Unary;
        let version = match headers.get(CLIENT_VERSION) {
            None => "unknown",
            Some(version) => std::str::from_utf8(version.as_bytes())
                .map_err(|_| Status::invalid_argument(INVALID_CLIENT_VERSION))?,
        };
        call_metrics.client(streams, version);
        if headers.get(HAS_LEADER).is_none_or(|value| value != "true") {
            return Ok(None);
        }
        if !self.has_leader() {
            return Err(Status::unavailable(NO_LEADER));
        }
        Ok(streams.then(|| self.leader_requirement()))
    }

    fn leader_requirement(&self) -> LeaderRequirement {
        LeaderRequirement(leaderless(self.missed.subscribe()).boxed())
    }
}

fn is_for_learners(service: &str, method: &str) -> bool {
    let watches_keys = service == "etcdserverpb.Watch";
    FOR_LEARNERS.contains(&method) && !watches_keys
}

/// Resolves once no leader has responded for long enough; never if the rules are dropped.
async fn leaderless(mut missed: watch::Receiver<u32>) {
    if missed.wait_for(|missed| *missed >= END_STREAMS_AFTER).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Ends a stream whose client requires a leader.
pub(crate) struct LeaderRequirement(BoxFuture<'static, ()>);

impl LeaderRequirement {
    /// Ready when the stream has to end, with the status for the client.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Status> {
        self.0.poll_unpin(cx).map(|()| Status::unavailable(NO_LEADER))
    }
}

impl fmt::Debug for LeaderRequirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LeaderRequirement").finish()
    }
}

/// The number of a status code.
pub(super) fn number(code: Code) -> usize {
    usize::try_from(i32::from(code)).unwrap_or_default()
}

/// Replaces tonic's text for a message that is too large by that of grpc-go.
pub(super) fn translate(headers: &mut HeaderMap) {
    let Some(failed) = Status::from_header_map(headers) else { return };
    let Some(sizes) = too_large(failed.code(), failed.message()) else { return };
    let told =
        Status::resource_exhausted(format!("grpc: received message larger than max {sizes}"));
    if let Err(error) = told.add_header(headers) {
        tracing::debug!(%error, "cannot translate an error message to that of etcd");
    }
}

/// Converts tonic's text with the sizes to that of grpc-go. tonic has no type for this error.
fn too_large(code: Code, message: &str) -> Option<String> {
    let rest = message.strip_prefix("Error, decoded message length too large: found ")?;
    let (found, rest) = rest.split_once(" bytes, the limit is: ")?;
    let limit = rest.strip_suffix(" bytes")?;
    (code == Code::OutOfRange).then(|| format!("({found} vs. {limit})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oversized_message_gets_the_error_text_that_clients_expect() {
        let mut headers = HeaderMap::new();
        let words = "Error, decoded message length too large: found 9 bytes, the limit is: 7 bytes";
        Status::out_of_range(words).add_header(&mut headers).unwrap();
        translate(&mut headers);
        let told = Status::from_header_map(&headers).unwrap();
        assert_eq!(told.code(), Code::ResourceExhausted);
        assert_eq!(told.message(), "grpc: received message larger than max (9 vs. 7)");
        let mut other = HeaderMap::new();
        Status::out_of_range("etcdserver: too large lease TTL").add_header(&mut other).unwrap();
        let before = other.clone();
        translate(&mut other);
        assert_eq!(other, before);
    }

    #[test]
    fn learners_watch_no_keys() {
        assert!(is_for_learners("grpc.health.v1.Health", "Watch"));
        assert!(is_for_learners("etcdserverpb.Maintenance", "Status"));
        assert!(!is_for_learners("etcdserverpb.Watch", "Watch"));
        assert!(!is_for_learners("etcdserverpb.KV", "Put"));
    }
}
