//! Runs the commands of [`quorate_mvcc::LeaderMachine`]s on the leader, and proposes their effects.
//!
//! They have a queue of their own and run on a thread that may block, so a slow one delays no other
//! write.
//!
//! Invariant: no result of a command, not even a rejection, is returned before its entry has been
//! applied to the state that the command saw, or [`super::read_only`] has confirmed that state. A
//! command that saw another state is refused, so its caller tries again.

use super::pass;
use super::pipeline::Pipeline;
use super::queue::{Answer, Proposer, Queue};
use super::read_only::Confirmer;
use super::write_lock::{Permit, WriteLock};
use crate::linearizer::Linearizer;
use crate::node::RaftNode;
use crate::state_handle::WeakStateHandle;
use crate::types::Proposal;
use crate::types::attempt::Attempt;
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use quorate_mvcc::{EvaluatedBatch, Evaluator, Reply};
use quorate_seams::{Clock, SharedRandom, spawn, spawn_blocking};
use quorate_types::Revision;
use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Once the commands of an entry have run for this long, it takes no more.
pub(super) const BATCH_TIME: Duration = Duration::from_millis(10);
/// The same while commands wait for long anyway. Larger entries leave more time for commands.
const MAX_BATCH_TIME: Duration = Duration::from_millis(50);

pub(super) const DOES_NOT_LEAD: &str = "this member does not lead";

/// Drains the queue until the member has stopped.
pub(super) async fn drive(
    node: Arc<RaftNode>,
    mut pipeline: Pipeline,
    lock: WriteLock,
    linearizer: Arc<Linearizer>,
    state: WeakStateHandle,
    random: SharedRandom,
) {
    let mut idle = None;
    let mut confirmer = Confirmer::new(Arc::clone(&node), linearizer, state.clone());
    loop {
        let (most, _) = pipeline.next_entry().await;
        let queue = Arc::clone(pipeline.queue());
        if !node.raft.metrics().borrow_watched().state.is_leader() {
            queue.answer_all(&Attempt::Refused(DOES_NOT_LEAD.to_owned()));
            continue;
        }
        let Some(state) = state.upgrade() else { return };
        let clock = Arc::clone(&node.clock);
        let taken_at = clock.now();
        let mut evaluator = idle.take().unwrap_or_else(|| Evaluator::new(random.next_u64()));
        let stopwatch = node.peers.fitness.commands.start();
        let running = spawn_blocking(move || {
            let _stopwatch = stopwatch;
            let time = (queue.load().delay / 16).clamp(BATCH_TIME, MAX_BATCH_TIME);
            let (batch, proposers) = run_queued(&queue, (most, time), &*clock, |commands| {
                evaluator.evaluate(&state, commands)
            });
            (batch, evaluator, proposers)
        });
        // After a panic, the callers notice that their commands were dropped.
        let Some((batch, evaluator, proposers)) = pipeline.during(running).await else { continue };
        idle = Some(evaluator);
        if proposers.is_empty() {
            continue;
        }
        let node = Arc::clone(&node);
        if batch.is_read_only() {
            pipeline.push(batch.commands(), taken_at, |commit| {
                confirm(node, lock.clone(), confirmer.clone(), batch, proposers, commit)
            });
        } else {
            let permit = pipeline.during(lock.shared()).await;
            pipeline.push(batch.commands(), taken_at, |commit| {
                propose(node, permit, batch, proposers, commit, Some(confirmer.begin_write()))
            });
        }
    }
}

/// Lets `evaluate` run as many commands as one entry takes, and returns its result and their callers.
/// It gets `most` commands at most, and none after `time`. Each command leaves the queue only when it
/// runs, so until then it can be refused, or passed by another flow.
pub(super) fn run_queued<T>(
    queue: &Queue,
    (most, time): (usize, Duration),
    clock: &dyn Clock,
    evaluate: impl FnOnce(&mut dyn Iterator<Item = &[u8]>) -> T,
) -> (T, Vec<Proposer>) {
    // `evaluate` borrows the commands.
    let slots = vec![OnceCell::<Bytes>::new(); most];
    let mut proposers = Vec::new();
    let mut since = clock.now();
    let end = since + time;
    let mut running = None;
    let mut commands = slots.iter().map_while(|slot| {
        let now = clock.now();
        if let Some(flow) = running.take() {
            queue.charge(flow, now - since);
            if now >= end {
                return None;
            }
        }
        let (flow, queued) = queue.take_one()?;
        running = Some(flow);
        since = now;
        proposers.push(queued.proposer);
        Some(&slot.get_or_init(|| queued.command)[..])
    });
    let batch = evaluate(&mut commands);
    if let Some(flow) = running {
        queue.charge(flow, clock.now() - since);
    }
    (batch, proposers)
}

/// Answers the callers of a batch without writes.
async fn confirm(
    node: Arc<RaftNode>,
    lock: WriteLock,
    confirmer: Confirmer,
    batch: Arc<EvaluatedBatch>,
    proposers: Vec<Proposer>,
    commit: oneshot::Sender<()>,
) {
    // A task of its own: a watch channel wakes the futures of one task in random order, and a
    // simulation must repeat itself.
    match spawn(confirmer.confirm(Arc::clone(&batch))).join().await.flatten() {
        Some(confirmed) => answer(&batch, proposers, confirmed),
        None => propose(node, lock.shared().await, batch, proposers, commit, None).await,
    }
}

/// Proposes the effects of a batch and answers its callers. `written` gets the revision that they have made.
pub(super) async fn propose(
    node: Arc<RaftNode>,
    permit: Permit,
    batch: Arc<EvaluatedBatch>,
    proposers: Vec<Proposer>,
    commit: oneshot::Sender<()>,
    written: Option<oneshot::Sender<Revision>>,
) {
    let applied = async {
        let (reply, answered) = oneshot::channel();
        // The receiver is gone once all callers have timed out.
        let answer = move |attempt| drop(reply.send(attempt));
        if let Err(refused) =
            pass(&node.raft, permit, Proposal::of(batch.entry()), Some(commit), answer).await
        {
            return refused;
        }
        match answered.await {
            Ok(attempt) => attempt,
            Err(_) => super::why_stopped(&node.raft).await,
        }
    };
    let applied = node.within(node.deadline_of(batch.entry()), applied).await;
    let applied = applied.unwrap_or_else(super::timed_out);
    if let Some(written) = written
        && let Attempt::Done(Answer { outcome: Ok(Reply::Batch(outcomes)), .. }) = &applied
        && let Some(Ok(Reply::Custom { revision, .. })) = outcomes.last()
    {
        // There may be no batch that waits for it.
        let _ = written.send(*revision);
    }
    answer(&batch, proposers, applied);
}

/// Answers the callers of a batch with the reply to its entry.
fn answer(batch: &EvaluatedBatch, proposers: Vec<Proposer>, applied: Attempt<Answer>) {
    let mut proposers = proposers.into_iter();
    let rest = match applied {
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
