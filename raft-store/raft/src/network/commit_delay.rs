//! Holds back a request that only tells a follower of a commit, so that the next entry can carry the commit instead.
//!
//! That halves the messages of a caller that sends one write after the other.
//!
//! Invariant: nothing is held back for a follower whose watchers have lately had events, or while a follower may wait
//! for the commit in order to answer a read or a write.

use crate::network::Link;
use crate::types::TypeConfig;
use futures::stream::{self, BoxStream, Fuse, StreamExt};
use openraft::raft::AppendEntriesRequest;
use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, sleep_until};
use std::pin::pin;
use std::time::Duration;
use tokio::sync::Notify;

/// The timer rounds this up by at most another millisecond.
const DELAY: Duration = Duration::from_millis(1);
/// For how long a request of a follower, or an event for one of its watchers, shows that commits are awaited.
const MEMORY: Duration = Duration::from_secs(3);

type Request = AppendEntriesRequest<TypeConfig>;
type Requests = BoxStream<'static, Request>;

/// The reads and writes that followers have passed to this leader.
#[derive(Debug, Default)]
pub(crate) struct Forwarded {
    latest: Mutex<Option<Moment>>,
    arrived: Notify,
}

impl Forwarded {
    pub(crate) fn note(&self) {
        let before = self.latest.lock().replace(Moment::now());
        if !is_recent(before) {
            self.arrived.notify_waiters();
        }
    }
}

pub(crate) fn is_recent(moment: Option<Moment>) -> bool {
    moment.is_some_and(|moment| Moment::now() - moment < MEMORY)
}

/// The same requests, without those whose commit a later one carries. openraft matches replies to requests by the
/// entries that they acknowledge, so it misses no reply.
pub(super) fn merge_commits(link: Link, requests: Requests) -> Requests {
    let merged = stream::unfold((link, requests.fuse()), async |(link, mut requests)| {
        let mut request = requests.next().await?;
        if request.entries.is_empty() {
            request = hold(&link, request, &mut requests).await;
        }
        Some((request, (link, requests)))
    });
    merged.boxed()
}

/// Returns the request that is sent in the place of this one.
async fn hold(link: &Link, mut request: Request, later: &mut Fuse<Requests>) -> Request {
    let forwarded = &link.network.forwarded;
    let mut arrived = pin!(forwarded.arrived.notified());
    let report = link.network.peers.fitness.report_of(link.target);
    if is_recent(*forwarded.latest.lock()) || !report.is_some_and(|(_, it)| it.has_idle_watchers) {
        return request;
    }
    let mut is_due = pin!(sleep_until(Moment::now() + DELAY));
    while request.entries.is_empty() {
        tokio::select! {
            biased;
            next = later.next() => match next {
                Some(next) => request = next,
                None => break,
            },
            () = &mut arrived => break,
            () = &mut is_due => break,
        }
    }
    request
}
