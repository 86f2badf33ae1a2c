//! Answers a batch of commands that have written nothing. It takes a confirmation of the leadership,
//! as a read does, and no log entry.
//!
//! Invariant: the state is compared with what the commands saw only after a majority has answered
//! heartbeats that were sent after they ran, and the log has been applied up to the read index.

use super::queue::Answer;
use crate::linearizer::Linearizer;
use crate::node::RaftNode;
use crate::state_handle::WeakStateHandle;
use crate::types::attempt::Attempt;
use futures::FutureExt;
use futures::future::Shared;
use quorate_mvcc::{EvaluatedBatch, Reply};
use quorate_store::Unavailability;
use quorate_types::Revision;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Confirms the read-only batches of one queue.
#[derive(Clone)]
pub(super) struct Confirmer {
    node: Arc<RaftNode>,
    linearizer: Arc<Linearizer>,
    state: WeakStateHandle,
    /// Ends when the last batch with writes is applied, with its revision, or when it is lost.
    last_write: Option<Shared<oneshot::Receiver<Revision>>>,
}

impl Confirmer {
    pub(super) fn new(
        node: Arc<RaftNode>,
        linearizer: Arc<Linearizer>,
        state: WeakStateHandle,
    ) -> Self {
        Self { node, linearizer, state, last_write: None }
    }

    /// Makes later batches wait for one with writes, until the result is used or dropped.
    pub(super) fn begin_write(&mut self) -> oneshot::Sender<Revision> {
        let (written, last_write) = oneshot::channel();
        self.last_write = Some(last_write.shared());
        written
    }

    /// What the batch's entry would have been answered with; `None` if only the entry can tell. A
    /// failure is a refusal, because the commands have no effect.
    pub(super) async fn confirm(self, batch: Arc<EvaluatedBatch>) -> Option<Attempt<Answer>> {
        let Some(written) = self.catch_up().await else {
            let reason = "no majority confirmed that this member leads";
            return Some(Attempt::Refused(reason.to_owned()));
        };
        let Some(state) = self.state.upgrade() else {
            return Some(Attempt::Refused(Unavailability::Stopped.reason().to_owned()));
        };
        let outcome = Ok(Reply::Batch(batch.validate(&state, written)?));
        // Read afterwards, so that a follower which waits for it has all that the commands saw.
        Some(Attempt::Done(Answer { index: state.applied().index, outcome }))
    }

    /// Waits for the confirmation and for the writes that the batch has seen. Returns their revision.
    async fn catch_up(&self) -> Option<Revision> {
        let deadline = self.node.deadline();
        let (_, index) = self.node.within(deadline, self.linearizer.confirm()).await??;
        self.linearizer.wait_applied(index, deadline).await.ok()?;
        let Some(last_write) = self.last_write.clone() else { return Some(Revision::NONE) };
        Some(self.node.within(deadline, last_write).await?.unwrap_or(Revision::NONE))
    }
}
