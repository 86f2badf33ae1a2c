//! A single watcher as a stream: a set with one watch.

use super::WatchSet;
use futures::future::BoxFuture;
use futures::{FutureExt, Stream};
use quorate_store::{Error as Refusal, WatchBatch, WatchRequest};
use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::sync::watch::Receiver;
use tokio::task::coop::unconstrained;

/// The id of the watch in its set.
const ONLY: i64 = 0;

/// Waits for a progress request; `None` if there can be none any more.
type Requested = BoxFuture<'static, Option<Receiver<u64>>>;

/// It does not keep the state open.
pub(crate) struct Watcher {
    /// `None` after an error.
    set: Option<WatchSet>,
    ready: VecDeque<WatchBatch>,
    requested: Option<Requested>,
}

fn requested(mut requests: Receiver<u64>) -> Requested {
    // Some callers poll only once, and take the lack of an answer for a delay of the store.
    unconstrained(async move { requests.changed().await.is_ok().then_some(requests) }).boxed()
}

impl Watcher {
    pub(crate) fn new(mut set: WatchSet, request: WatchRequest) -> Self {
        let requested =
            request.progress_requester.as_ref().map(|requester| requested(requester.listen()));
        set.add(ONLY, request);
        Self { set: Some(set), ready: VecDeque::new(), requested }
    }
}

impl Stream for Watcher {
    type Item = Result<WatchBatch, Refusal>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        if let (true, Some(set)) = (this.ready.is_empty(), &mut this.set) {
            // An idle watcher keeps no buffer.
            this.ready = VecDeque::new();
            while let Some(Poll::Ready(requests)) =
                this.requested.as_mut().map(|it| it.poll_unpin(cx))
            {
                this.requested = requests.inspect(|_| set.ask(ONLY)).map(requested);
            }
            match ready!(set.poll_alike(cx)).1 {
                Ok(batches) => this.ready = batches,
                Err(error) => {
                    this.set = None;
                    return Poll::Ready(Some(Err(error)));
                }
            }
        }
        Poll::Ready(this.ready.pop_front().map(Ok))
    }
}
