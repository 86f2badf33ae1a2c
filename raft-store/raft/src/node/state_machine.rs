//! openraft's state machine over [`quorate_mvcc::Mvcc`]; [`crate::node::applier`] applies the entries.
//!
//! Invariants: a snapshot is the state itself. Building one makes the state durable, so that the
//! log can be purged; a copy is made only when a snapshot is sent. Entries may be applied from
//! openraft's point of view and not written yet: a new snapshot ends with the last written entry,
//! and everything else that openraft requests from the state waits until all are written.

use crate::fitness::wait::Stopwatch;
use crate::node::Snapshot;
use crate::node::applier::{Applier, Fault};
use crate::scratch::{Scratch, ScratchDir};
use crate::snapshot::snapshot_meta;
use crate::span;
use crate::state_handle::StateHandle;
use crate::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig, applied_id};
use crate::wire::decode_membership;
use futures::Stream;
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use quorate_log::RaftLog;
use quorate_mvcc::Applied;
use quorate_seams::{bug, spawn_blocking};
use quorate_types::LogIndex;
use std::io;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// The state as openraft's state machine.
#[derive(Debug)]
pub(crate) struct StateMachine {
    state: StateHandle,
    scratch: Scratch,
    applier: Applier,
    durable: Arc<Notify>,
    flushing: Stopwatch,
}

impl StateMachine {
    /// Creates a state machine, and a receiver of the last index that it has applied.
    pub(crate) fn new(
        state: StateHandle,
        scratch: Scratch,
    ) -> (Self, watch::Receiver<Option<LogIndex>>) {
        let applier = Applier::new(state.clone());
        let applied = applier.applied();
        let flushing = Stopwatch::default();
        (Self { state, scratch, applier, durable: Arc::default(), flushing }, applied)
    }

    /// From now on, refuses to apply entries that are not committed in this log.
    pub(crate) fn check_against(&mut self, log: RaftLog) {
        self.applier.check_against(log);
    }

    /// From now on, runs this stopwatch during flushes.
    pub(crate) fn time_flushes(&mut self, stopwatch: Stopwatch) {
        self.flushing = stopwatch;
    }

    /// How far the state has been applied.
    pub(crate) fn applied(&self) -> Applied {
        self.state.applied()
    }

    /// Notified whenever the state has been made durable.
    pub(crate) fn durable(&self) -> Arc<Notify> {
        Arc::clone(&self.durable)
    }

    /// The reason for a failure; set before openraft receives the error.
    pub(crate) fn fault(&self) -> Fault {
        self.applier.fault()
    }

    /// Records a failure that stops the state machine.
    fn record_fault<T>(&self, what: &str, result: Result<T, io::Error>) -> Result<T, io::Error> {
        result.inspect_err(|error| {
            self.fault().get_or_init(|| format!("{what}: {error}"));
        })
    }

    /// Waits until every applied entry has been written.
    async fn settle(&mut self) -> Result<(), io::Error> {
        let settled = self.applier.settle().await;
        self.record_fault("applying committed entries", settled)
    }

    async fn install(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let (state, scratch) = (self.state.clone(), self.scratch.clone());
        let installed = spawn_blocking(move || install(&state, &scratch, snapshot)).await;
        let applied = installed.ok_or_else(|| io::Error::other("installing panicked"))??;
        if applied_id(&applied) < meta.last_log_id {
            let found = applied.index.map_or(-1, |index| i64::try_from(index.0).unwrap_or(-1));
            return Err(io::Error::other(format!(
                "the snapshot ends at log index {found}, before the index in its header"
            )));
        }
        self.applier.replaced(applied.index);
        Ok(())
    }
}

/// Where the files of a snapshot are.
#[derive(Debug)]
pub(crate) enum SnapshotData {
    /// The live state, which the sender copies first.
    Live(StateHandle),
    /// A complete copy, received from another member.
    Received(ScratchDir),
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Flush;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        self.settle().await?;
        let applied = self.state.applied();
        Ok((applied_id(&applied), decode_membership(&applied.membership)?))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let applied = self.applier.apply(entries).await;
        self.record_fault("applying committed entries", applied)
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        Flush {
            state: self.state.clone(),
            durable: self.durable(),
            stopwatch: self.flushing.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        self.settle().await?;
        let installed = self.install(meta, snapshot).await;
        self.record_fault("installing a snapshot", installed)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.settle().await?;
        let applied = self.state.applied();
        if applied.index.is_none() {
            return Ok(None);
        }
        let snapshot = SnapshotData::Live(self.state.clone());
        Ok(Some(Snapshot { meta: snapshot_meta(&applied)?, snapshot }))
    }
}

fn install(
    state: &StateHandle,
    scratch: &Scratch,
    snapshot: SnapshotData,
) -> Result<Applied, io::Error> {
    let copy = match snapshot {
        SnapshotData::Received(copy) => copy,
        SnapshotData::Live(source) => {
            let copy = scratch.dir("install")?;
            source.checkpoint(&copy.join("state")).map_err(io::Error::other)?;
            copy
        }
    };
    state.install(&copy.join("state")).map_err(io::Error::other)
}

/// Builds a snapshot by making the live state durable.
#[derive(Debug)]
pub(crate) struct Flush {
    state: StateHandle,
    durable: Arc<Notify>,
    stopwatch: Stopwatch,
}

impl RaftSnapshotBuilder<TypeConfig> for Flush {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let _running = self.stopwatch.start();
        // Entries applied during the flush may or may not be durable after it: both are fine.
        let applied = self.state.applied();
        #[cfg(test)]
        crate::backlog::tests::stall().await;
        let span = span::build_snapshot(applied.index.map(|index| index.0));
        let state = self.state.clone();
        let flush = move || {
            if bug("raft-purges-what-is-not-durable") {
                return Ok(state.durable_index());
            }
            state.flush()
        };
        let flushed = spawn_blocking(flush).await;
        let flushed = flushed.ok_or_else(|| io::Error::other("flushing the state panicked"));
        span::end(span, flushed.and_then(|flushed| flushed.map_err(io::Error::other)))?;
        self.durable.notify_one();
        let snapshot = SnapshotData::Live(self.state.clone());
        Ok(Snapshot { meta: snapshot_meta(&applied)?, snapshot })
    }
}
