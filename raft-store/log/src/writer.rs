//! The single writer: takes calls from the queue, writes and syncs them as one group, and runs
//! their callbacks in order.
//!
//! The writer is behind a lock. Usually the log's thread holds it. If no write is in progress, a
//! caller can take it instead, which saves a single write two thread switches.
//!
//! Invariants: no callback gets `Ok` before its bytes are synced, or after the first failure;
//! callbacks run in the order of the calls, and only while the writer's lock is held.

use crate::error::{DiskError, Error};
use crate::format::{CarriedState, Frame, FrameLocation, Metainfo};
use crate::segments::{LogDirectory, Segments};
use crate::shared_log::{QueuedCall, SharedLog};
use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, bug};
use quorate_types::LogIndex;
use std::fmt;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// Callers write by themselves only if the last group took less time than this.
const INLINE_WRITE_LIMIT: Duration = Duration::from_millis(2);

pub(crate) struct Writer {
    shared: Arc<SharedLog>,
    segments: Segments,
    carried: CarriedState,
    /// How long writing and syncing the last group took.
    took: Duration,
}

/// The writer as shared by the log's thread and callers.
#[derive(Clone)]
pub(crate) struct SharedWriter {
    shared: Arc<SharedLog>,
    writer: Arc<Mutex<Writer>>,
}

impl SharedWriter {
    pub(crate) fn new(shared: Arc<SharedLog>, segments: Segments, carried: CarriedState) -> Self {
        let took = Duration::ZERO;
        let writer = Writer { shared: Arc::clone(&shared), segments, carried, took };
        Self { shared, writer: Arc::new(Mutex::new(writer)) }
    }

    /// Runs until the log is closed and the queue is empty.
    pub(crate) async fn run(self) {
        loop {
            self.shared.wanted().await;
            let mut writer = self.writer.lock();
            // There is nothing to write if a caller has written it meanwhile.
            if !writer.next_group() && self.shared.is_closing() {
                return writer.guarded(Writer::finish);
            }
        }
    }

    /// Waits for the writer.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Writer> {
        self.writer.lock()
    }

    /// Locks the writer if no write is in progress and the disk is fast.
    pub(crate) fn idle(&self) -> Option<MutexGuard<'_, Writer>> {
        let writer = self.writer.try_lock()?;
        (writer.took < INLINE_WRITE_LIMIT && self.shared.is_idle()).then_some(writer)
    }
}

impl fmt::Debug for SharedWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedWriter").finish_non_exhaustive()
    }
}

impl Writer {
    /// Writes the next group; returns whether there was one.
    pub(crate) fn next_group(&mut self) -> bool {
        let ops = self.shared.next_group(self.segments.group_bytes());
        let found = !ops.is_empty();
        if found {
            self.guarded(|writer| writer.commit(ops));
            self.shared.complete_group();
        }
        found
    }

    /// Whether a segment has not been retired yet.
    pub(crate) fn has_segment(&self, sequence: u64) -> bool {
        self.segments.up_to(sequence).next().is_some()
    }

    /// See [`crate::RaftLog::abandon`].
    pub(crate) fn abandon(&mut self, sequence: u64) -> Result<Option<LogIndex>, Error> {
        self.between_groups(|writer| {
            writer.segments.abandon(sequence, &writer.carried).map_err(DiskError::poisoned)?;
            writer.write_metainfo()?;
            writer.publish(Vec::new(), Vec::new());
            writer.retire()
        })?;
        Ok(self
            .segments
            .up_to(sequence)
            .filter_map(|segment| segment.last_live)
            .max()
            .map(LogIndex))
    }

    pub(crate) fn replace_metainfo(&mut self, directory: &LogDirectory) -> Result<(), Error> {
        self.between_groups(|writer| {
            writer.shared.metainfo.recreate(directory).map_err(DiskError::poisoned)
        })
    }

    /// Makes a change that no queued call asks for, unless the log is closed or has failed.
    fn between_groups(
        &mut self,
        change: impl FnOnce(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if self.shared.is_closing() {
            return Err(Error::Closed);
        }
        if !self.poisoned() {
            let changed = change(self);
            self.poison_if_failed(changed);
        }
        self.shared.lock().poison.clone().map_or(Ok(()), Err)
    }

    /// Runs a step; if it panics, fails all later calls instead of leaving them without an answer.
    fn guarded(&mut self, step: impl FnOnce(&mut Self)) {
        if catch_unwind(AssertUnwindSafe(|| step(self))).is_err() {
            let cause = Arc::new(io::Error::other("the log's thread panicked"));
            let poison = Error::Poisoned { action: "writing", path: self.segments.path(), cause };
            self.shared.lock().poison.get_or_insert(poison);
        }
    }

    fn finish(&mut self) {
        if !self.poisoned() {
            let closed = Metainfo { is_closed: true, ..self.segments.metainfo(&self.carried) };
            let finished = self.segments.finish().and_then(|()| self.shared.metainfo.write(closed));
            self.poison_if_failed(finished.map_err(DiskError::poisoned));
        }
    }

    fn commit(&mut self, mut ops: Vec<QueuedCall>) {
        if bug("log-acknowledges-before-writing") {
            ops.iter_mut().filter_map(|op| op.done.take()).for_each(|done| done(Ok(())));
        }
        let result = self.write(&mut ops);
        let frees = ops.iter().any(|op| op.frees);
        self.poison_if_failed(result.clone());
        for done in ops.into_iter().filter_map(|op| op.done) {
            let result = result.clone();
            if catch_unwind(AssertUnwindSafe(|| done(result))).is_err() {
                tracing::error!("a callback of the raft log panicked; the others are not affected");
            }
        }
        if frees && result.is_ok() {
            let retired = self.retire();
            self.poison_if_failed(retired);
        }
    }

    fn write(&mut self, ops: &mut [QueuedCall]) -> Result<(), Error> {
        if let Some(poison) = &self.shared.lock().poison {
            return Err(poison.clone());
        }
        let tickets = tickets(ops);
        let frames: Vec<Frame> =
            ops.iter_mut().flat_map(|op| std::mem::take(&mut op.frames)).collect();
        if frames.is_empty() {
            return Ok(());
        }
        let last = ops.last().and_then(|op| op.last);
        let began = Moment::now();
        let places =
            self.segments.write(&frames, &self.carried, last).map_err(DiskError::poisoned)?;
        self.took = Moment::now() - began;
        self.segments.check_synced().map_err(DiskError::poisoned)?;
        self.carry(frames, ops);
        self.write_metainfo()?;
        self.publish(tickets, places);
        Ok(())
    }

    fn write_metainfo(&self) -> Result<(), Error> {
        self.shared
            .metainfo
            .write(self.segments.metainfo(&self.carried))
            .map_err(DiskError::poisoned)
    }

    fn carry(&mut self, frames: Vec<Frame>, ops: &[QueuedCall]) {
        for frame in frames {
            match frame {
                Frame::Vote(vote) => self.carried.vote = Some(vote),
                Frame::Committed(committed) => self.carried.committed = committed,
                Frame::Purge(upto) => self.carried.purge(upto),
                Frame::State(_) | Frame::Entry(_) | Frame::Truncate(_) => {}
            }
        }
        if let Some(op) = ops.last() {
            (self.carried.first, self.carried.last) = (op.first, op.last);
        }
    }

    fn publish(&self, tickets: Vec<(LogIndex, u64)>, places: Vec<FrameLocation>) {
        let stored =
            tickets.into_iter().zip(places).map(|((index, ticket), at)| (index, ticket, at));
        let (active, stats) = (self.segments.active(), self.segments.stats);
        self.shared.publish(stored, active, stats, self.carried.last);
    }

    fn retire(&mut self) -> Result<(), Error> {
        let purged = self.carried.purged.map(|id| id.index.0);
        let retired = self.segments.retire(purged).map_err(DiskError::poisoned)?;
        let mut inner = self.shared.lock();
        for sequence in retired {
            inner.files.remove(&sequence);
        }
        Ok(())
    }

    fn poisoned(&self) -> bool {
        self.shared.lock().poison.is_some()
    }

    fn poison_if_failed(&self, result: Result<(), Error>) {
        if let Err(error) = result {
            let mut inner = self.shared.lock();
            if inner.poison.is_none() {
                tracing::error!(%error, "raft log failed");
                inner.poison = Some(error);
            }
        }
    }
}

/// Index and ticket of every entry, in the order of the frames.
fn tickets(ops: &[QueuedCall]) -> Vec<(LogIndex, u64)> {
    let of = |op: &QueuedCall| {
        let entries = op.frames.iter().filter_map(Frame::entry).map(|entry| entry.id.index);
        entries.zip(op.ticket..).collect::<Vec<_>>()
    };
    ops.iter().flat_map(of).collect()
}
