//! The stream of append requests to one follower.
//!
//! openraft purges no entry that an open stream has yet to deliver. So a stream is ended when its
//! follower stops answering, or lags so far that the log must shrink. openraft then decides anew
//! whether to send entries or a snapshot.
//!
//! Invariant: a request's time begins with the reply before it, and grows with its size.

use crate::network::{Link, Rpc, rpc_error};
use crate::transport::Lane;
use crate::types::{TypeConfig, Vote};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use openraft::errors::{RPCError, Unreachable};
use openraft::raft::{AppendEntriesRequest, AppendResult};
use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, sleep_until};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Poll, ready};
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Checks for which a small request may be the next to be answered.
const STALL_CHECKS: usize = 15;
/// After this many, the follower counts as silent.
const SILENT_CHECKS: usize = 2;
/// A request gets one more check for this many bytes: an eighth of 1 Mbit/s.
const BYTES_PER_CHECK: usize = 16 * 1024;

/// What the follower owes.
#[derive(Default)]
struct Unanswered {
    is_open: bool,
    requests: VecDeque<Sent>,
    /// Checks since the last reply.
    checks: usize,
    has_replied: bool,
}

struct Sent {
    vote: Vote,
    first_index: u64,
    bytes: usize,
}

/// Opens the stream, and returns the replies.
pub(crate) async fn replicate<'a>(
    link: &'a Link,
    requests: BoxStream<'static, AppendEntriesRequest<TypeConfig>>,
) -> Rpc<BoxStream<'a, Rpc<AppendResult<TypeConfig>>>> {
    let unanswered = Arc::<Mutex<Unanswered>>::default();
    let (sender, sent) = (link.clone(), Arc::clone(&unanswered));
    let encode = move |request: AppendEntriesRequest<TypeConfig>| {
        let body = sender.encode_append(&request);
        let first_index = request.prev_log_id.map_or(0, |prev| prev.index + 1);
        sent.lock().requests.push_back(Sent { vote: request.vote, first_index, bytes: body.len() });
        body
    };
    let (peer, requests) = (link.peer(Lane::Append), requests.map(encode).boxed());
    let mut given_up = give_up(link, Arc::clone(&unanswered)).boxed();
    let replies = tokio::select! {
        biased;
        opened = link.network.transport.append(&peer, requests) => opened,
        reason = &mut given_up => Err(link.lost(reason)),
    };
    let replies = replies.inspect_err(|_| link.record_failure());
    // After this kind of error, openraft pauses before it tries again.
    let replies = replies.map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))?;
    unanswered.lock().is_open = true;
    let mut open = Some(replies);
    let replies = stream::poll_fn(move |cx| {
        let Some(replies) = &mut open else { return Poll::Ready(None) };
        let reply = match replies.poll_next_unpin(cx) {
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Ready(Some(reply)) => reply,
            Poll::Pending => Err(link.lost(ready!(given_up.poll_unpin(cx)))),
        };
        let reply = reply.map_err(|error| rpc_error(&error)).and_then(|reply| {
            let mut unanswered = unanswered.lock();
            (unanswered.checks, unanswered.has_replied) = (0, true);
            let unasked = || rpc_error(&link.lost("it has sent a reply too many".to_owned()));
            link.append_reply(unanswered.requests.pop_front().ok_or_else(unasked)?.vote, reply)
        });
        if reply.is_err() {
            link.record_failure();
            open = None;
        }
        Poll::Ready(Some(reply))
    });
    Ok(replies.boxed())
}

/// Waits until the stream has to end; returns why.
async fn give_up(link: &Link, unanswered: Arc<Mutex<Unanswered>>) -> String {
    let peer = link.peer(Lane::Append);
    loop {
        tokio::select! {
            biased;
            reason = link.network.stopped() => return reason,
            () = sleep_until(Moment::now() + CHECK_INTERVAL) => {}
        }
        let Unanswered { is_open, requests, checks, has_replied } = &mut *unanswered.lock();
        let oldest = requests.front();
        *checks = if *is_open && oldest.is_none() { 0 } else { *checks + 1 };
        let overdue = link.network.overdue.load(Ordering::Relaxed);
        if oldest.is_some_and(|sent| sent.first_index < overdue) {
            tracing::warn!("{peer} lags further than the log may grow: it will get a snapshot");
            return "it lags too far".to_owned();
        }
        let late = checks.saturating_sub(oldest.map_or(0, |sent| sent.bytes / BYTES_PER_CHECK));
        if std::mem::take(has_replied) || late > SILENT_CHECKS {
            link.network.peers.set_stalled(peer.id, late > SILENT_CHECKS);
        }
        if late > STALL_CHECKS {
            return "replication makes no progress".to_owned();
        }
    }
}
