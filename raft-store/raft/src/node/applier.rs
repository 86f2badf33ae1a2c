//! Applies committed entries to the state in a two-stage pipeline: while one batch is written and
//! its callers are answered, the next one is computed.
//!
//! The stages are [`Mvcc::prepare`] and [`Mvcc::write`].
//!
//! Invariants: the committed entries of one call are applied in large batches; a batch is answered
//! after it has been written, and announced to watchers before the next one is written. Long work,
//! and work that waits for the database, runs on a thread that may block, as does everything that
//! has been committed by the time it ends. A batch is written by a separate thread only if that
//! takes long and more entries are already committed: then the call returns to openraft at once,
//! and the next call reports a failure.

use crate::node::invariants::check_apply;
use crate::state_handle::StateHandle;
use crate::task_bundle::{move_to_blocking_thread, yield_soon};
use crate::types::{Entry, Payload, ProposalResponse, StoredMembership, TypeConfig};
use crate::wire::encode_membership;
use futures::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::storage::{ApplyResponder, EntryResponder};
use quorate_log::RaftLog;
use quorate_mvcc::{ApplyEntry, EntryKind, Error, Mvcc, Outcome, Prepared, Reply};
use quorate_seams::unstable::{computing_takes_time, is_system_thread};
use quorate_seams::{Detached, bug, may_block, spawn_blocking, spawn_detached, start_blocking};
use quorate_types::{LogIndex, Term};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

/// Limits of one batch: entries and bytes.
const BATCH_ENTRIES: usize = 4096;
const BATCH_BYTES: usize = 8 * 1024 * 1024;
/// Bytes of commands that are applied inline on the async threads: about a tenth of a millisecond
/// of work, during which openraft's core waits, see [`crate::task_bundle`].
const INLINE_BYTES: usize = 8 * 1024;
/// From this many commands on, the callers of an entry are answered by a separate task.
const SPAWN_FROM_COMMANDS: usize = 32;

/// Why a state machine ended. openraft reports it too, unless it first notices that the state
/// machine is gone, or ends together with it.
pub(crate) type Fault = Arc<OnceLock<String>>;

#[derive(Debug)]
pub(crate) struct Applier {
    state: StateHandle,
    /// The last entry that has been written.
    applied: watch::Sender<Option<LogIndex>>,
    fault: Fault,
    /// Its committed index bounds what may be applied; `None` in openraft's storage suite, which
    /// applies entries that are in no log.
    log: Option<RaftLog>,
    writing: Option<Writing>,
}

/// A batch that a separate thread is writing.
#[derive(Debug)]
struct Writing {
    last: LogIndex,
    written: Detached<Result<(), Error>>,
}

impl Applier {
    pub(crate) fn new(state: StateHandle) -> Self {
        let applied = watch::Sender::new(state.applied().index);
        Self { state, applied, fault: Fault::default(), log: None, writing: None }
    }

    /// From now on, refuses to apply entries that are not committed in this log.
    pub(crate) fn check_against(&mut self, log: RaftLog) {
        self.log = Some(log);
    }

    /// Watches the index of the last entry that has been written.
    pub(crate) fn applied(&self) -> watch::Receiver<Option<LogIndex>> {
        self.applied.subscribe()
    }

    /// The reason for a failure; set before openraft receives the error.
    pub(crate) fn fault(&self) -> Fault {
        Arc::clone(&self.fault)
    }

    /// The state has been replaced by one that is applied up to this index.
    pub(crate) fn replaced(&self, applied: Option<LogIndex>) {
        self.applied.send_replace(applied);
    }

    /// Waits until every applied entry has been written.
    pub(crate) async fn settle(&mut self) -> Result<(), io::Error> {
        let Some(writing) = &mut self.writing else { return Ok(()) };
        let written = (&mut writing.written).await;
        self.writing = None;
        written.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    pub(crate) async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        // Sometimes in the simulation, so that batches overlap.
        let one_by_one = !may_block();
        let mut batch = Batch::default();
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            batch.push(entry, responder);
            if one_by_one || batch.is_full() {
                self.apply_batch(std::mem::take(&mut batch)).await?;
            }
        }
        self.apply_batch(batch).await
    }

    async fn apply_batch(&mut self, batch: Batch) -> Result<(), io::Error> {
        let Batch { mut entries, responders, bytes } = batch;
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            return Ok(());
        };
        let (first, last) = (first.index, last.index);
        if self.log.is_some() {
            let before = self.writing.as_ref().map(|writing| writing.last);
            let before = before.or_else(|| *self.applied.borrow());
            check_apply(before, (first, last), entries.len(), self.committed())?;
        }
        if bug("raft-loses-an-entry-of-a-batch") && entries.len() > 3 {
            entries[2].kind = EntryKind::Blank;
        }
        // Sometimes not in the simulation, where no other task can run during inline work.
        let is_brief = bytes <= INLINE_BYTES
            && may_block()
            && !is_system_thread()
            && !self.calls_application(&entries);
        let prepared = self.work(is_brief, move |state| state.prepare(entries)).await?;
        self.settle().await?;
        let applied = self.applied.clone();
        let last_stage = LastStage { prepared, responders, last, applied };
        if !is_brief && self.committed() > Some(last) {
            let state = self.state.clone();
            let written = start_blocking(move || last_stage.run(&state));
            self.writing = Some(Writing { last, written });
            return Ok(());
        }
        let is_brief = is_brief && !self.state.is_held_up();
        self.work(is_brief, move |state| last_stage.run(state)).await
    }

    /// Whether the entries run the application's code, which may take any time.
    fn calls_application(&self, entries: &[ApplyEntry]) -> bool {
        let machines = self.state.machines();
        let calls = |entry: &ApplyEntry| matches!(&entry.kind, EntryKind::Command(it) if machines.are_called_by(it));
        entries.iter().any(calls)
    }

    fn committed(&self) -> Option<LogIndex> {
        self.log.as_ref()?.committed().map(|id| id.index)
    }

    /// Runs brief work inline, and everything else on a thread that may block.
    async fn work<T: Send + 'static>(
        &self,
        is_brief: bool,
        work: impl FnOnce(&Mvcc) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, io::Error> {
        if is_brief || move_to_blocking_thread().await {
            let done = catch_unwind(AssertUnwindSafe(|| work(&self.state)));
            let done = done.unwrap_or_else(|panic| {
                self.fault.get_or_init(|| "applying committed entries panicked".to_owned());
                resume_unwind(panic)
            });
            computing_takes_time().await;
            return done.map_err(io::Error::other);
        }
        let state = self.state.clone();
        let done = spawn_blocking(move || work(&state)).await;
        done.ok_or_else(|| io::Error::other("applying panicked"))?.map_err(io::Error::other)
    }
}

/// The second stage of a batch: write it, answer the callers, notify the watchers.
struct LastStage {
    prepared: Prepared,
    responders: Vec<Option<ApplyResponder<TypeConfig>>>,
    last: LogIndex,
    applied: watch::Sender<Option<LogIndex>>,
}

impl LastStage {
    fn run(self, state: &Mvcc) -> Result<(), Error> {
        let (outcomes, announcement) = state.write(self.prepared)?;
        if self.responders.iter().any(Option::is_some) {
            yield_soon();
        }
        for (responder, outcome) in self.responders.into_iter().zip(outcomes) {
            let Some(responder) = responder else { continue };
            let is_of_many = is_of_many(&outcome);
            let answer = move || responder.send(ProposalResponse(outcome));
            if is_of_many {
                // The next batch begins meanwhile.
                drop(spawn_detached(async move { answer() }));
            } else {
                answer();
            }
        }
        self.applied.send_replace(Some(self.last));
        state.announce(announcement);
        Ok(())
    }
}

/// Whether an outcome has so many callers that answering them takes a while.
fn is_of_many(outcome: &Option<Outcome>) -> bool {
    matches!(outcome, Some(Ok(Reply::Batch(outcomes))) if outcomes.len() >= SPAWN_FROM_COMMANDS)
}

#[derive(Default)]
struct Batch {
    entries: Vec<ApplyEntry>,
    responders: Vec<Option<ApplyResponder<TypeConfig>>>,
    bytes: usize,
}

impl Batch {
    fn push(&mut self, entry: Entry, responder: Option<ApplyResponder<TypeConfig>>) {
        let entry = apply_entry(entry);
        self.bytes += match &entry.kind {
            EntryKind::Command(command) => command.len(),
            _ => 0,
        };
        self.responders.push(responder);
        self.entries.push(entry);
    }

    fn is_full(&self) -> bool {
        self.entries.len() >= BATCH_ENTRIES || self.bytes >= BATCH_BYTES
    }
}

/// An entry as the state takes it.
pub(crate) fn apply_entry(entry: Entry) -> ApplyEntry {
    let kind = match entry.payload {
        Payload::Blank => EntryKind::Blank,
        Payload::Normal(proposal) => EntryKind::Command(proposal.command()),
        Payload::Membership(membership) => {
            let stored = StoredMembership::new(Some(entry.log_id), membership);
            EntryKind::Membership(encode_membership(&stored))
        }
    };
    ApplyEntry {
        index: LogIndex(entry.log_id.index),
        term: Term(entry.log_id.leader_id.term),
        kind,
    }
}

#[cfg(test)]
mod tests;
