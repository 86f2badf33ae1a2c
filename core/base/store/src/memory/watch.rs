//! Watchers: each pulls from the history by its own cursor.
//!
//! Invariants: nothing is buffered for a watcher, it is only notified of a change; a batch holds
//! whole revisions; the cursor never skips a revision that touches its range.

use super::store::SharedState;
use crate::{Error, ProgressRequester, WatchBatch, WatchRequest, WatchStream};
use futures::StreamExt;
use quorate_seams::{Monotonic, SharedClock};
use quorate_types::Revision;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::watch;

/// A batch is closed at the first whole revision with which it holds this many events.
const BATCH_EVENTS: usize = 512;

/// The position of one watcher.
struct Cursor {
    shared: Arc<SharedState>,
    changed: watch::Receiver<()>,
    request: WatchRequest,
    /// First revision that has not been delivered.
    next: Revision,
    /// Fragments that are ready to be delivered.
    ready: VecDeque<WatchBatch>,
    progress_requests: Option<watch::Receiver<u64>>,
    /// Whether the watch starts after the next revision; progress requests wait until then.
    is_ahead: bool,
    ended: bool,
}

/// The result of looking at the history.
enum ScanResult {
    Deliver(WatchBatch),
    /// Nothing to deliver before something changes or a lease ends.
    Wait(Option<Monotonic>),
}

/// Opens a watch whose range has been checked.
pub(super) fn open(shared: Arc<SharedState>, request: WatchRequest) -> WatchStream {
    let next = match request.from {
        Revision::NONE => shared.with(|state, _| state.history.current().next()),
        from => from,
    };
    let changed = shared.subscribe();
    let progress_requests = request.progress_requester.as_ref().map(ProgressRequester::listen);
    let ready = VecDeque::new();
    let cursor = Cursor {
        shared,
        changed,
        request,
        next,
        ready,
        progress_requests,
        is_ahead: false,
        ended: false,
    };
    futures::stream::unfold(cursor, Cursor::step).boxed()
}

impl Cursor {
    async fn step(mut self) -> Option<(Result<WatchBatch, Error>, Self)> {
        loop {
            if let Some(batch) = self.ready.pop_front() {
                return Some((Ok(batch), self));
            }
            if self.ended {
                return None;
            }
            // Marked as seen before the scan, so that no change after it is missed.
            self.changed.borrow_and_update();
            match self.scan() {
                Ok(ScanResult::Deliver(batch)) => {
                    self.ready.extend(batch.fragments(self.request.fragment));
                }
                Ok(ScanResult::Wait(deadline)) => self.wait(deadline).await,
                Err(error) => {
                    self.ended = true;
                    return Some((Err(error), self));
                }
            }
        }
    }

    fn scan(&mut self) -> Result<ScanResult, Error> {
        let shared = Arc::clone(&self.shared);
        shared.with(|state, _| {
            let history = &state.history;
            if self.next < history.compacted() || self.next < Revision::NONE {
                return Err(history.compacted_error(self.next));
            }
            // A client would resume after the reported revision, which is before its start.
            self.is_ahead = self.next > history.current().next();
            if self.next > history.current() {
                return Ok(match !self.is_ahead && self.take_progress_request() {
                    true => ScanResult::Deliver(WatchBatch::progress(history.current())),
                    false => ScanResult::Wait(state.leases.next_deadline()),
                });
            }
            let (events, revision) = history.events_from(self.next, &self.request, BATCH_EVENTS);
            self.next = revision.next();
            if events.is_empty() && !self.request.progress && !self.take_progress_request() {
                return Ok(ScanResult::Wait(state.leases.next_deadline()));
            }
            Ok(ScanResult::Deliver(WatchBatch::new(revision, events.into())))
        })
    }

    /// Whether progress has been requested since the last call.
    fn take_progress_request(&mut self) -> bool {
        let Some(progress_requests) = &mut self.progress_requests else { return false };
        let asked = progress_requests.has_changed().unwrap_or(false);
        if asked {
            progress_requests.mark_unchanged();
        }
        asked
    }

    async fn wait(&mut self, deadline: Option<Monotonic>) {
        let clock = self.shared.clock();
        tokio::select! {
            result = self.changed.changed() => {
                result.expect("the cursor itself keeps the sender alive");
            }
            () = progress_requested(&mut self.progress_requests), if !self.is_ahead => {}
            () = passed(clock, deadline) => {}
        }
    }
}

/// Waits until progress is requested, without marking that as seen.
async fn progress_requested(progress_requests: &mut Option<watch::Receiver<u64>>) {
    if let Some(progress_requests) = progress_requests
        && progress_requests.changed().await.is_ok()
    {
        progress_requests.mark_changed();
        return;
    }
    std::future::pending::<()>().await;
}

async fn passed(clock: &SharedClock, deadline: Option<Monotonic>) {
    match deadline {
        Some(deadline) => clock.sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
