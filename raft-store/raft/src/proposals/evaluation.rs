//! Runs the commands of the application's machines on the leader, and proposes their effects.
//!
//! They have a queue of their own and run on a thread that may block, so a slow one delays no other
//! write.
//!
//! Invariant: no result of a command, not even a rejection, is returned before its entry has been
//! applied to the state that the command saw. A command that saw another state is refused, so its
//! caller tries again.

use super::pass;
use super::pipeline::Pipeline;
use super::queue::{Answer, Proposer, Queued};
use crate::node::RaftNode;
use crate::state_handle::WeakStateHandle;
use crate::types::Proposal;
use crate::types::attempt::Attempt;
use openraft::async_runtime::WatchReceiver;
use quorate_mvcc::{EvaluatedBatch, Evaluator, Mvcc, Reply};
use quorate_seams::{Clock, SharedRandom, spawn_blocking};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Once the commands of an entry have run for this long, it takes no more.
const BATCH_TIME: Duration = Duration::from_millis(10);

/// Drains the queue until it is closed, or the member has stopped.
pub(super) async fn drive(
    node: Arc<RaftNode>,
    mut pipeline: Pipeline,
    state: WeakStateHandle,
    random: SharedRandom,
) {
    let mut idle = None;
    let mut gathered = Vec::new();
    while pipeline.gather(&mut gathered).await.is_some() {
        if !node.raft.metrics().borrow_watched().state.is_leader() {
            for queued in gathered.drain(..) {
                queued.proposer.answer(Attempt::Refused("this member does not lead".to_owned()));
            }
        }
        if gathered.is_empty() {
            continue;
        }
        let Some(state) = state.upgrade() else { return };
        let clock = Arc::clone(&node.clock);
        let mut evaluator = idle.take().unwrap_or_else(|| Evaluator::new(random.next_u64()));
        let commands = std::mem::take(&mut gathered);
        let stopwatch = node.peers.fitness.commands.start();
        let running = spawn_blocking(move || {
            let _stopwatch = stopwatch;
            let batch = evaluate(&mut evaluator, &state, &commands, &*clock);
            (batch, evaluator, commands)
        });
        // After a panic, the callers notice that their commands were dropped.
        let Some((batch, evaluator, commands)) = pipeline.during(running).await else { continue };
        idle = Some(evaluator);
        gathered = commands;
        let proposers = gathered.drain(..batch.commands()).map(|it| it.proposer).collect();
        pipeline.push(batch.commands(), false, |commit| {
            propose(Arc::clone(&node), batch, proposers, commit)
        });
    }
}

/// Runs the first command, and as many of the others as one entry takes.
fn evaluate(
    evaluator: &mut Evaluator,
    state: &Mvcc,
    queued: &[Queued],
    clock: &dyn Clock,
) -> Arc<EvaluatedBatch> {
    let end = clock.now() + BATCH_TIME;
    let in_time = queued.iter().enumerate().take_while(|(at, _)| *at == 0 || clock.now() < end);
    evaluator.evaluate(state, &mut in_time.map(|(_, queued)| &queued.command[..]))
}

/// Proposes the effects of a batch and answers its callers.
async fn propose(
    node: Arc<RaftNode>,
    batch: Arc<EvaluatedBatch>,
    proposers: Vec<Proposer>,
    commit: oneshot::Sender<()>,
) {
    let applied = async {
        let (reply, answered) = oneshot::channel();
        // The receiver is gone once all callers have timed out.
        let answer = move |attempt| drop(reply.send(attempt));
        if let Err(refused) =
            pass(&node.raft, Proposal::of(batch.entry()), Some(commit), answer).await
        {
            return refused;
        }
        match answered.await {
            Ok(attempt) => attempt,
            Err(_) => super::why_stopped(&node.raft).await,
        }
    };
    let applied = node.within(node.deadline_of(batch.entry()), applied).await;
    let mut proposers = proposers.into_iter();
    let rest = match applied.unwrap_or_else(super::timed_out) {
        Attempt::Done(Answer { index, outcome: Ok(Reply::Batch(applied)) }) => {
            for (outcome, proposer) in batch.outcomes(applied).zip(&mut proposers) {
                proposer.answer(Attempt::Done(Answer { index, outcome }));
            }
            Attempt::Refused("the machine's keys changed while its command ran".to_owned())
        }
        failed => failed,
    };
    proposers.for_each(|proposer| proposer.answer(rest.clone()));
}
