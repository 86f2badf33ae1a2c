//! Runs the commands of raw machines on the leader, and proposes their operations.
//!
//! Such a command may read any key, so no condition in its entry could stand for what it has read.
//! Instead the leader stops other proposals, applies its whole log, runs the commands, and appends
//! their entry.
//!
//! Invariant: between the state that the commands have seen and their entry, the log has at most
//! changes of the membership. The lock keeps out this member's commands, and the entry's term those
//! of other leaders.

use super::evaluation::{BATCH_TIME, DOES_NOT_LEAD, propose, run_queued};
use super::pace::ENTRIES_PER_TIME_LIMIT;
use super::pipeline::Pipeline;
use super::write_lock::{Permit, WriteLock};
use crate::linearizer::Linearizer;
use crate::node::{Raft, RaftNode};
use crate::state_handle::WeakStateHandle;
use crate::types::attempt::Attempt;
use openraft::async_runtime::WatchReceiver;
use quorate_seams::{bug, spawn_blocking};
use quorate_types::{LogIndex, Term};
use std::sync::Arc;

/// Commands may run this many times as long as they have waited for the log, so that slow commands
/// between distant members are not limited to one in each round trip.
const RUN_PER_WAIT: u32 = 4;

/// Drains the queue until the member has stopped.
pub(super) async fn drive(
    node: Arc<RaftNode>,
    mut pipeline: Pipeline,
    lock: WriteLock,
    linearizer: Arc<Linearizer>,
    state: WeakStateHandle,
) {
    loop {
        let (most, _) = pipeline.next_entry().await;
        let queue = Arc::clone(pipeline.queue());
        let began = node.clock.now();
        let (permit, position) = match pipeline.during(settle(&node, &lock, &linearizer)).await {
            Ok(settled) => settled,
            Err(reason) => {
                queue.answer_all(&Attempt::Refused(reason));
                continue;
            }
        };
        let Some(state) = state.upgrade() else { return };
        let clock = Arc::clone(&node.clock);
        let taken_at = clock.now();
        let longest = node.options.request_timeout / ENTRIES_PER_TIME_LIMIT;
        let time = (RUN_PER_WAIT * (taken_at - began)).min(longest).max(BATCH_TIME);
        let stopwatch = node.peers.fitness.commands.start();
        let running = spawn_blocking(move || {
            let _stopwatch = stopwatch;
            run_queued(&queue, (most, time), &*clock, |commands| {
                state.evaluate_raw(position, commands)
            })
        });
        // After a panic, the callers notice that their commands were dropped.
        let Some((batch, proposers)) = pipeline.during(running).await else { continue };
        match batch {
            Ok(_) if proposers.is_empty() => {}
            Ok(batch) => pipeline.push(batch.commands(), taken_at, |commit| {
                propose(Arc::clone(&node), permit, Arc::new(batch), proposers, commit, None)
            }),
            Err(error) => {
                let refused = Attempt::Refused(error.to_string());
                proposers.into_iter().for_each(|proposer| proposer.answer(refused.clone()));
            }
        }
    }
}

/// Stops other proposals, and waits until the whole log is applied. Returns the permit for the next
/// entry, with that entry's index and term.
async fn settle(
    node: &RaftNode,
    lock: &WriteLock,
    linearizer: &Linearizer,
) -> Result<(Permit, (LogIndex, Term)), String> {
    let permit = lock.exclusive().await;
    // openraft handles this request after the proposals that were passed to it before.
    let log_end = node.raft.with_raft_state(|state| {
        let last = state.log_ids.last().filter(|_| state.server_state.is_leader())?;
        Some((LogIndex(last.index), Term(state.vote_ref().leader_id.term)))
    });
    let (last, term) = log_end.await.map_err(|error| error.to_string())?.ok_or(DOES_NOT_LEAD)?;
    if !bug("raft-runs-a-raw-command-on-a-stale-state") {
        tokio::select! {
            biased;
            applied = linearizer.wait_applied(last, node.deadline()) => {
                applied.map_err(|error| format!("earlier entries are not applied: {error}"))?;
            }
            () = deposed(&node.raft, term) => return Err(DOES_NOT_LEAD.to_owned()),
        }
    }
    Ok((permit.in_term(term), (LogIndex(last.0 + 1), term)))
}

/// Waits until this member's leadership in a term has ended.
async fn deposed(raft: &Raft, term: Term) {
    let mut metrics = raft.metrics();
    loop {
        let has_ended = {
            let now = metrics.borrow_watched();
            now.current_term >= term.0 && !now.state.is_leader()
        };
        if has_ended || metrics.changed().await.is_err() {
            return;
        }
    }
}
