//! A single watcher: a cursor, its filter, and the batches that it has read but not delivered yet.

use super::batches::for_each_batch;
use super::watchers::interest;
use super::{Cursor, Ring};
use crate::Mvcc;
use futures::StreamExt;
use futures::future::{Either, select};
use quorate_store::{Error as Refusal, ProgressRequester, WatchBatch, WatchRequest, WatchStream};
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;
use tokio::sync::watch;

/// A watcher with its cursor. It does not keep the state open.
#[derive(Debug)]
pub(crate) struct Watcher {
    mvcc: Weak<Mvcc>,
    cursor: Cursor,
    request: WatchRequest,
    progress_requests: Option<watch::Receiver<u64>>,
    /// Whether a progress request is still unanswered.
    progress_pending: bool,
    /// Limited to the batches of one read, because it is filled only when empty.
    ready: VecDeque<WatchBatch>,
    ended: bool,
}

impl Watcher {
    pub(crate) fn new(mvcc: &Arc<Mvcc>, ring: &Arc<Ring>, request: WatchRequest) -> Self {
        let cursor = ring.join(interest(&request), request.from);
        let progress_requests = request.bell.as_ref().map(ProgressRequester::listen);
        let mvcc = Arc::downgrade(mvcc);
        let ready = VecDeque::new();
        Self {
            mvcc,
            cursor,
            request,
            progress_requests,
            progress_pending: false,
            ready,
            ended: false,
        }
    }

    pub(crate) fn stream(self) -> WatchStream {
        futures::stream::unfold(self, async |mut watcher| {
            let item = watcher.item().await?;
            Some((item, watcher))
        })
        .boxed()
    }

    async fn item(&mut self) -> Option<Result<WatchBatch, Refusal>> {
        loop {
            if let Some(batch) = self.ready.pop_front() {
                return Some(Ok(batch));
            }
            if self.ended {
                return None;
            }
            match self.pull().await {
                // There was nothing for this watcher: let other tasks run before the next read.
                Ok(()) if self.ready.is_empty() => yield_now().await,
                Ok(()) => {}
                Err(error) => {
                    self.ended = true;
                    return Some(Err(error));
                }
            }
        }
    }

    async fn pull(&mut self) -> Result<(), Refusal> {
        let progress_requested =
            progress_requested(self.progress_pending, &mut self.progress_requests);
        let due = match select(pin!(self.cursor.due()), pin!(progress_requested)).await {
            Either::Left((due, _)) => Some(due?),
            Either::Right(((), _)) => None,
        };
        let Some(due) = due else {
            // Progress was requested while there was nothing to deliver.
            self.report();
            return Ok(());
        };
        let state = self.mvcc.upgrade().ok_or_else(stopped)?;
        let pulled = state.since(due, self.request.prev_kv)?;
        for_each_batch(&pulled, due, &self.request, |batch| self.ready.push_back(batch));
        self.cursor.mark_read(pulled.complete);
        Ok(())
    }

    /// Reports progress, unless writers have already seen a revision that is not published to
    /// watchers yet.
    fn report(&mut self) {
        let answered = self.mvcc.upgrade().map(|state| state.revision());
        let delivered = self.cursor.delivered();
        self.progress_pending = answered > Some(delivered);
        if !self.progress_pending {
            self.ready.push_back(WatchBatch::progress(delivered));
        }
    }
}

/// Waits for a progress request; returns at once if `progress_pending` is set.
async fn progress_requested(
    progress_pending: bool,
    progress_requests: &mut Option<watch::Receiver<u64>>,
) {
    if progress_pending {
        return;
    }
    if let Some(progress_requests) = progress_requests
        && progress_requests.changed().await.is_ok()
    {
        return;
    }
    std::future::pending::<()>().await;
}

pub(super) fn stopped() -> Refusal {
    Refusal::unavailable("the member has stopped")
}

/// A stream whose only item is an error.
pub(crate) fn refused(refusal: Refusal) -> WatchStream {
    futures::stream::iter([Err(refusal)]).boxed()
}

/// Suspends once.
pub(super) async fn yield_now() {
    let mut yielded = false;
    futures::future::poll_fn(|context| {
        if std::mem::replace(&mut yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
