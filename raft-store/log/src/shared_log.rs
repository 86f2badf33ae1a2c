//! The log as shared by callers and the writer: view and queue under one lock.
//!
//! Invariant: the queue has the calls in the order in which the view applied them.

use crate::error::Error;
use crate::format::{Frame, FrameLocation, encoded_len};
use crate::metainfo_file::MetainfoFile;
use crate::types::{Done, LogId, LogState, MAX_CALL_BYTES, MAX_QUEUED_BYTES, Stats};
use crate::view::LogView;
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use quorate_seams::{DiskFile, Moment};
use quorate_types::LogIndex;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::future::poll_fn;
use std::sync::{Arc, MutexGuard};
use std::task::{Poll, Waker};

/// One call on its way to disk.
pub(crate) struct QueuedCall {
    pub(crate) frames: Vec<Frame>,
    /// The ticket of the first entry among the frames.
    pub(crate) ticket: u64,
    /// Index of the log's first entry after this call.
    pub(crate) first: u64,
    /// The log's last entry after this call.
    pub(crate) last: Option<LogId>,
    pub(crate) bytes: usize,
    /// Whether this call may leave segments without live entries.
    pub(crate) frees: bool,
    /// `None` if no caller waits for it; then the call needs no sync of its own.
    pub(crate) done: Option<Done>,
}

/// Everything under the lock.
pub(crate) struct LogContents {
    pub(crate) view: LogView,
    pub(crate) vote: Option<Bytes>,
    pub(crate) committed: Option<LogId>,
    /// The log's last entry after the last synced call.
    pub(crate) durable: Option<LogId>,
    pub(crate) files: BTreeMap<u64, Arc<dyn DiskFile>>,
    pub(crate) stats: Stats,
    pub(crate) poison: Option<Error>,
    queue: VecDeque<QueuedCall>,
    queued_bytes: usize,
    waiting: usize,
    /// Since when callers have waited without a group being completed.
    pub(crate) waiting_since: Option<Moment>,
    closing: bool,
    /// Waker of the log's thread while it waits for calls.
    thread: Option<Waker>,
}

#[derive(Debug)]
pub(crate) struct SharedLog {
    inner: Mutex<LogContents>,
    pub(crate) metainfo: MetainfoFile,
}

impl LogContents {
    pub(crate) fn new(
        view: LogView,
        vote: Option<Bytes>,
        committed: Option<LogId>,
        files: BTreeMap<u64, Arc<dyn DiskFile>>,
        stats: Stats,
    ) -> Self {
        let queue = VecDeque::new();
        let durable = view.state().last;
        Self {
            view,
            vote,
            committed,
            durable,
            files,
            stats,
            poison: None,
            queue,
            queued_bytes: 0,
            waiting: 0,
            waiting_since: None,
            closing: false,
            thread: None,
        }
    }

    pub(crate) fn stats(&self) -> Stats {
        Stats { queued_bytes: self.queued_bytes, ..self.stats }
    }

    /// Whether there is work to do without another call.
    fn is_wanted(&self) -> bool {
        self.waiting > 0 || self.closing
    }

    fn push(&mut self, op: QueuedCall) {
        self.queued_bytes += op.bytes;
        if op.done.is_some() {
            self.waiting += 1;
            self.waiting_since.get_or_insert_with(Moment::now);
        }
        self.queue.push_back(op);
    }

    fn admit(&self, bytes: usize) -> Result<(), Error> {
        if self.closing {
            return Err(Error::Closed);
        }
        if bytes > MAX_CALL_BYTES {
            return Err(Error::TooLarge { bytes, limit: MAX_CALL_BYTES });
        }
        let queued = self.queued_bytes;
        if queued + bytes > MAX_QUEUED_BYTES {
            return Err(Error::Full { queued, limit: MAX_QUEUED_BYTES });
        }
        Ok(())
    }

    /// The calls of the next group: at least one, and as many more as fit.
    fn take_group(&mut self, max_bytes: usize) -> Vec<QueuedCall> {
        let mut ops = Vec::new();
        let mut bytes = 0;
        while let Some(op) = self.queue.pop_front() {
            if !ops.is_empty() && bytes + op.bytes > max_bytes {
                self.queue.push_front(op);
                break;
            }
            bytes += op.bytes;
            self.waiting -= usize::from(op.done.is_some());
            ops.push(op);
        }
        self.queued_bytes -= bytes;
        ops
    }
}

impl SharedLog {
    pub(crate) fn new(inner: LogContents, metainfo: MetainfoFile) -> Self {
        Self { inner: Mutex::new(inner), metainfo }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, LogContents> {
        self.inner.lock()
    }

    /// Applies a call to the view and queues it for the log's thread.
    pub(crate) fn submit(
        &self,
        frames: Vec<Frame>,
        done: Done,
        see: impl FnOnce(&mut LogContents, &[Frame]) -> Result<u64, Error>,
    ) -> Result<(), Error> {
        self.enqueue(frames, done, see)?;
        self.wake_thread();
        Ok(())
    }

    /// Applies a call to the view and queues it. After a failed write the view stays unchanged, and
    /// the writer completes the call with the error.
    pub(crate) fn enqueue(
        &self,
        frames: Vec<Frame>,
        done: Done,
        see: impl FnOnce(&mut LogContents, &[Frame]) -> Result<u64, Error>,
    ) -> Result<(), Error> {
        let bytes = frames.iter().map(encoded_len).sum();
        let mut inner = self.lock();
        inner.admit(bytes)?;
        let healthy = inner.poison.is_none();
        let ticket = if healthy { see(&mut inner, &frames)? } else { 0 };
        let LogState { last, .. } = inner.view.state();
        let first = inner.view.first();
        let frees = frames.iter().any(|it| matches!(it, Frame::Purge(_) | Frame::Truncate(_)));
        inner.push(QueuedCall { frames, ticket, first, last, bytes, frees, done: Some(done) });
        Ok(())
    }

    /// Wakes the log's thread if it is idle while a caller waits.
    pub(crate) fn wake_thread(&self) {
        let mut inner = self.lock();
        let thread = if inner.is_wanted() { inner.thread.take() } else { None };
        drop(inner);
        if let Some(thread) = thread {
            thread.wake();
        }
    }

    /// Queues a commit position, which may wait for the next group. It replaces an older one that
    /// is still queued.
    pub(crate) fn submit_committed(&self, committed: Option<LogId>) -> Result<(), Error> {
        let frame = Frame::Committed(committed);
        let bytes = encoded_len(&frame);
        let mut inner = self.lock();
        inner.admit(bytes)?;
        if let Some(poison) = &inner.poison {
            return Err(poison.clone());
        }
        inner.committed = committed;
        let LogState { last, .. } = inner.view.state();
        let first = inner.view.first();
        match inner.queue.back_mut() {
            Some(op) if op.done.is_none() => op.frames = vec![frame],
            _ => {
                let frames = vec![frame];
                inner.push(QueuedCall {
                    frames,
                    ticket: 0,
                    first,
                    last,
                    bytes,
                    frees: false,
                    done: None,
                });
            }
        }
        Ok(())
    }

    /// Waits until there are calls that need a sync, or the log is being closed.
    pub(crate) async fn wanted(&self) {
        poll_fn(|cx| {
            let mut inner = self.lock();
            if inner.is_wanted() {
                return Poll::Ready(());
            }
            inner.thread = Some(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// The next calls to write; empty if no caller waits for them, unless the log is being closed.
    pub(crate) fn next_group(&self, max_bytes: usize) -> Vec<QueuedCall> {
        let mut inner = self.lock();
        if inner.is_wanted() { inner.take_group(max_bytes) } else { Vec::new() }
    }

    /// Records that the callers of a group have their answers.
    pub(crate) fn complete_group(&self) {
        let mut inner = self.lock();
        inner.waiting_since = (inner.waiting > 0).then(Moment::now);
    }

    /// Whether no caller waits for the writer.
    pub(crate) fn is_idle(&self) -> bool {
        !self.lock().is_wanted()
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.lock().closing
    }

    pub(crate) fn close(&self) {
        self.lock().closing = true;
        self.wake_thread();
    }

    /// Records the disk locations of the entries of a synced group, for readers.
    pub(crate) fn publish(
        &self,
        stored: impl Iterator<Item = (LogIndex, u64, FrameLocation)>,
        active: (u64, &Arc<dyn DiskFile>),
        stats: Stats,
        last: Option<LogId>,
    ) {
        let mut inner = self.lock();
        inner.durable = last;
        inner.files.entry(active.0).or_insert_with(|| Arc::clone(active.1));
        for (index, ticket, place) in stored {
            inner.view.stored(index, ticket, place);
        }
        inner.view.evict();
        inner.stats = stats;
    }
}

impl fmt::Debug for LogContents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogContents")
            .field("state", &self.view.state())
            .field("queued_bytes", &self.queued_bytes)
            .field("poison", &self.poison)
            .finish_non_exhaustive()
    }
}
