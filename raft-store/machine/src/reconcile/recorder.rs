//! Notes the revisions of the commands of one call.

use crate::Proposer;
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_store::{Certainty, Error};
use quorate_types::Revision;
use quorate_workqueue::WriteTracker;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Recorder {
    proposer: Arc<dyn Proposer>,
    /// Shared by all calls of the reconciler.
    tracker: Arc<WriteTracker>,
    accepted: Mutex<Vec<Revision>>,
}

impl Recorder {
    pub(super) fn new(proposer: Arc<dyn Proposer>, tracker: Arc<WriteTracker>) -> Self {
        Self { proposer, tracker, accepted: Mutex::default() }
    }

    /// A revision that includes all commands of the reconciler so far.
    pub(super) async fn revision(&self, machine: &str) -> Result<Revision, Error> {
        // An empty command has no effect, but it waits behind those that are still queued, which a read does not.
        let barrier = async { Ok(self.proposer.propose(machine, Bytes::new()).await?.0) };
        self.tracker.revision(barrier).await
    }

    /// The revisions of the commands that the machine has accepted.
    pub(super) fn take_accepted(&self) -> Vec<Revision> {
        std::mem::take(&mut *self.accepted.lock())
    }
}

#[async_impl]
impl Proposer for Recorder {
    async fn propose(&self, machine: &str, command: Bytes) -> Result<(Revision, Bytes), Error> {
        let pending = self.tracker.begin();
        let result = self.proposer.propose(machine, command).await;
        match &result {
            Ok((revision, outcome)) => {
                // Also after a rejection: the next call has to see the state that has caused it.
                pending.applied(*revision);
                if Outcome(outcome.clone()).kind() == Kind::Response {
                    self.accepted.lock().push(*revision);
                }
            }
            Err(error) if error.certainty() == Certainty::Unknown => drop(pending),
            Err(_) => pending.refused(),
        }
        result
    }
}
