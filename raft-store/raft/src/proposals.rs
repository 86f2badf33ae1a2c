//! Batches proposals into log entries: many commands per entry, few entries in flight.
//!
//! While one entry is on its way to disk and to the followers, new commands gather for the next
//! one: under load, an entry carries hundreds of commands, which share the cost of consensus.
//! [`crate::proposals::pace`] decides when an entry is proposed and how many commands it takes. If nothing
//! else is in flight, a command skips the queue and goes directly to openraft. While the
//! [`crate::backlog`] is full, writes stay in the queue, and all other commands skip it. Commands
//! for the application's machines go through [`evaluation`] or [`raw`] instead.
//!
//! Invariants: the commands of one [`Flow`] are applied in the order in which they were queued. Every
//! proposal is answered exactly once and by its deadline, normally by the task that applies it. A
//! command that was queued but never passed to openraft may be retried, and is dropped once its
//! caller has given up. (Behind a large command for distant members, a caller waits as long as that
//! one may take.)

mod evaluation;
pub(crate) mod pace;
mod pipeline;
pub(crate) mod queue;
mod raw;
mod read_only;
pub(crate) mod waiting;
mod write_lock;

use crate::backlog::Backlog;
use crate::linearizer::Linearizer;
use crate::node::{Raft, RaftNode};
use crate::overload::gate::Gates;
use crate::overload::{Flow, Load};
use crate::state_handle::WeakStateHandle;
use crate::types::attempt::Attempt;
use crate::types::callback::Callback;
use crate::types::{Proposal, TypeConfig, log_id};
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use pipeline::Pipeline;
use queue::{Answer, Queue, Queued};
use quorate_mvcc::{Command, LeaderCommand, Machines, Outcome};
use quorate_seams::{Monotonic, SharedClock, SharedRandom, TaskSet};
use quorate_store::Unavailability;
use quorate_types::{LogIndex, Term};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use tokio::sync::oneshot;
use tracing::Instrument;
use waiting::Waiting;
use write_lock::{Permit, WriteLock};

/// Limit of commands in one entry.
const BATCH_COMMANDS: usize = 1024;
/// Once an entry has this many bytes of commands, it takes no more.
const BATCH_BYTES: usize = 1024 * 1024;
/// The bytes that leave the queue at once. The other flows wait for them.
const GATHER_BYTES: usize = 4 * BATCH_BYTES;
/// The window of this member's gates while it leads.
const LEADER_WINDOW: usize = 32_768;
/// The same while it forwards. Its connection to the leader has streams for that, for the requests of
/// other instances, and for renewals of leases.
const FORWARD_WINDOW: usize = 4096;

/// Accepts proposals.
#[derive(Debug)]
pub(crate) struct Proposals {
    raft: Raft,
    clock: SharedClock,
    queue: Arc<Queue>,
    /// The queue of [`evaluation`].
    leader_commands: Arc<Queue>,
    /// The queue of [`raw`]; `None` if there is no raw machine.
    raw_commands: Option<Arc<Queue>>,
    machines: Machines,
    lock: WriteLock,
    leader_gates: Gates,
    forward_gates: Gates,
    in_flight: InFlight,
    backlog: Arc<Backlog>,
}

/// Counts the entries that were passed to openraft and have not been applied.
#[derive(Clone, Debug, Default)]
struct InFlight(Arc<AtomicUsize>);

/// Counts as one entry until it is dropped.
struct InFlightEntry(Arc<AtomicUsize>);

impl InFlight {
    fn begin(&self) -> InFlightEntry {
        self.0.fetch_add(1, Ordering::Relaxed);
        InFlightEntry(Arc::clone(&self.0))
    }

    /// Adds one if there is none in flight.
    fn begin_alone(&self) -> Option<InFlightEntry> {
        let begun = self.0.compare_exchange(0, 1, Ordering::Relaxed, Ordering::Relaxed);
        begun.is_ok().then(|| InFlightEntry(Arc::clone(&self.0)))
    }
}

impl Drop for InFlightEntry {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Proposals {
    /// Creates the queues, and the tasks that drain and sweep them.
    pub(crate) fn start(
        tasks: &TaskSet,
        node: &Arc<RaftNode>,
        backlog: &Arc<Backlog>,
        linearizer: Arc<Linearizer>,
        machines: Machines,
        state: WeakStateHandle,
        random: SharedRandom,
    ) -> Self {
        let in_flight = InFlight::default();
        let lock = WriteLock::new();
        let (queue, pipeline) = Pipeline::new(node, backlog, in_flight.clone());
        tasks.spawn(
            drive(Arc::clone(node), pipeline, lock.clone(), in_flight.clone()).in_current_span(),
        );
        let raw_commands = machines.names().any(|name| machines.is_raw(name)).then(|| {
            let (queue, pipeline) = Pipeline::new(node, backlog, InFlight::default());
            let linearizer = Arc::clone(&linearizer);
            let raw =
                raw::drive(Arc::clone(node), pipeline, lock.clone(), linearizer, state.clone());
            tasks.spawn(raw.in_current_span());
            queue
        });
        let (leader_commands, pipeline) = Pipeline::new(node, backlog, InFlight::default());
        let evaluation =
            evaluation::drive(Arc::clone(node), pipeline, lock.clone(), linearizer, state, random);
        tasks.spawn(evaluation.in_current_span());
        for queue in [&queue, &leader_commands].into_iter().chain(&raw_commands) {
            tasks.spawn(Arc::clone(queue).keep_sweeping().in_current_span());
        }
        Self {
            raft: node.raft.clone(),
            clock: Arc::clone(&node.clock),
            queue,
            leader_commands,
            raw_commands,
            machines,
            lock,
            leader_gates: Gates::new(LEADER_WINDOW, &node.clock),
            forward_gates: Gates::new(FORWARD_WINDOW, &node.clock),
            in_flight,
            backlog: Arc::clone(backlog),
        }
    }

    /// The gates of this member's own commands.
    pub(crate) fn gates(&self, is_leading: bool) -> &Gates {
        if is_leading { &self.leader_gates } else { &self.forward_gates }
    }

    pub(crate) fn load(&self) -> Load {
        let queues = self.queue.load().merge(self.leader_commands.load());
        let queues = self.raw_commands.iter().map(|queue| queue.load()).fold(queues, Load::merge);
        queues.merge(self.leader_gates.load()).merge(self.forward_gates.load())
    }

    /// Proposes a command and waits for its outcome, until the deadline at most.
    pub(crate) async fn propose(
        &self,
        command: Bytes,
        flow: Flow,
        deadline: Monotonic,
    ) -> Attempt<Answer> {
        if let Some(queue) = self.machine_queue(&command) {
            return Box::pin(self.evaluate(queue, command, flow, deadline)).await;
        }
        if let Some(entry_in_flight) = self.skip_queue(&command) {
            // Boxed, so that the future of queued proposals stays small.
            return Box::pin(self.propose_alone(command, deadline, entry_in_flight)).await;
        }
        self.queue.push(command, flow, deadline).await.unwrap_or_else(|_| stopped())
    }

    /// The queue of a command for a machine; `None` for any other command.
    fn machine_queue(&self, command: &[u8]) -> Option<&Queue> {
        let command = LeaderCommand::decode(command)?;
        let raw = self.raw_commands.as_deref().filter(|_| command.is_raw(&self.machines));
        Some(raw.unwrap_or(&self.leader_commands))
    }

    /// Queues a command that only the leader runs. The application may hang, so each caller watches
    /// its own deadline.
    async fn evaluate(
        &self,
        queue: &Queue,
        command: Bytes,
        flow: Flow,
        deadline: Monotonic,
    ) -> Attempt<Answer> {
        let mut answered = queue.push(command, flow, deadline);
        tokio::select! {
            biased;
            answer = &mut answered => answer.unwrap_or_else(|_| stopped()),
            () = self.clock.sleep_until(deadline) => {
                // On a busy machine the sweep may be late, and the command may still be queued.
                queue.sweep();
                answered.try_recv().unwrap_or_else(|_| timed_out())
            }
        }
    }

    /// Begins an entry for this command alone, if it need not be queued.
    fn skip_queue(&self, command: &Bytes) -> Option<InFlightEntry> {
        if self.backlog.is_full() {
            let passes = Command::decode(command.clone()).is_ok_and(|command| !is_write(&command));
            return passes.then(|| self.in_flight.begin());
        }
        let is_idle = self.queue.waiting() == 0 && self.lock.is_free();
        if is_idle { self.in_flight.begin_alone() } else { None }
    }

    /// Proposes a command that has skipped the queue.
    async fn propose_alone(
        &self,
        command: Bytes,
        deadline: Monotonic,
        entry_in_flight: InFlightEntry,
    ) -> Attempt<Answer> {
        let (reply, answered) = oneshot::channel();
        let answer = move |attempt| {
            // Before the caller can propose again.
            drop(entry_in_flight);
            // The caller may have given up; the outcome is valid nevertheless.
            let _ = reply.send(attempt);
        };
        let outcome = async {
            let permit = self.lock.shared().await;
            match pass(&self.raft, permit, Proposal::of(&command), None, answer).await {
                Ok(()) => match answered.await {
                    Ok(attempt) => attempt,
                    Err(_) => why_stopped(&self.raft).await,
                },
                Err(refused) => refused,
            }
        };
        tokio::select! {
            biased;
            attempt = outcome => attempt,
            () = self.clock.sleep_until(deadline) => timed_out(),
        }
    }

    /// Proposes a command in an entry of its own, only if this member leads in exactly this term.
    pub(crate) async fn propose_in_term(&self, command: &[u8], term: Term) -> Attempt<Outcome> {
        let (reply, answered) = oneshot::channel();
        // The caller may have given up; the outcome is valid nevertheless.
        let answer = move |attempt| drop(reply.send(attempt));
        let permit = self.lock.shared().await.in_term(term);
        if let Err(refused) = pass(&self.raft, permit, Proposal::of(command), None, answer).await {
            return refused.map(|answer| Attempt::Done(answer.outcome));
        }
        let attempt = answered.await.unwrap_or_else(|_| stopped());
        attempt.map(|answer| Attempt::Done(answer.outcome))
    }
}

/// Whether a command carries data. The others are small, and needed to look after a cluster in
/// trouble: compactions, alarms, leases, users.
fn is_write(command: &Command) -> bool {
    match command {
        Command::OnBehalf { command, .. } => is_write(command),
        other => matches!(other, Command::Txn(_) | Command::Custom { .. }),
    }
}

pub(crate) fn timed_out<T>() -> Attempt<T> {
    Attempt::Unknown("timed out waiting for the outcome".to_owned())
}

/// The result of proposals whose answer was dropped.
fn stopped() -> Attempt<Answer> {
    Attempt::Unknown(Unavailability::Stopped.reason().to_owned())
}

/// As [`stopped`], with the reason, such as a full disk. Waits until openraft reports it.
async fn why_stopped(raft: &Raft) -> Attempt<Answer> {
    let mut metrics = raft.metrics();
    loop {
        if let Err(fatal) = &metrics.borrow_watched().running_state {
            return Attempt::ended(fatal);
        }
        if metrics.changed().await.is_err() {
            return stopped();
        }
    }
}

/// Passes a proposal to openraft, which signals `committed`. The task that applies the entry calls
/// `answer`; it is dropped if consensus stops before that. Fails if openraft no longer accepts
/// proposals: then nothing has happened.
async fn pass(
    raft: &Raft,
    permit: Permit,
    proposal: Proposal,
    committed: Option<oneshot::Sender<()>>,
    answer: impl FnOnce(Attempt<Answer>) + Send + 'static,
) -> Result<(), Attempt<Answer>> {
    let applied = Callback::new(move |result| answer(answer_of(result))).notify_commit(committed);
    let passed = match permit.term {
        None => raft.client_write_ff(proposal, Some(applied)).await,
        Some(term) => {
            let leader = *log_id(term.0, 0).committed_leader_id();
            raft.write(proposal).responder(applied).with_leader(leader).await
        }
    };
    drop(permit);
    passed.map_err(|fatal| Attempt::Refused(fatal.to_string()))
}

async fn drive(node: Arc<RaftNode>, mut pipeline: Pipeline, lock: WriteLock, in_flight: InFlight) {
    loop {
        let (most, _gathering) = pipeline.next_entry().await;
        let permit = pipeline.during(lock.shared()).await;
        let taken_at = node.clock.now();
        let mut gathered = pipeline.queue().take(most, GATHER_BYTES);
        for entry in entries(&mut gathered) {
            pipeline.push(entry.len(), taken_at, |commit| {
                propose(Arc::clone(&node), permit.clone(), entry, in_flight.begin(), commit)
            });
        }
    }
}

/// Lets other ready tasks run.
pub(crate) async fn yield_now() {
    poll_fn(|context| {
        context.waker().wake_by_ref();
        Poll::Ready(())
    })
    .await;
    futures::pending!();
}

/// Splits the gathered commands into entries of bounded size; leaves `gathered` empty.
fn entries(gathered: &mut Vec<Queued>) -> Vec<Vec<Queued>> {
    if gathered.is_empty() {
        return Vec::new();
    }
    let mut entries = vec![Vec::with_capacity(gathered.len())];
    let mut bytes = 0;
    for queued in gathered.drain(..) {
        if bytes >= BATCH_BYTES {
            entries.push(Vec::new());
            bytes = 0;
        }
        bytes += queued.command.len();
        if let Some(entry) = entries.last_mut() {
            entry.push(queued);
        }
    }
    entries
}

/// Proposes an entry and waits until all its callers have been answered, each by its deadline.
async fn propose(
    node: Arc<RaftNode>,
    permit: Permit,
    entry: Vec<Queued>,
    entry_in_flight: InFlightEntry,
    committed: oneshot::Sender<()>,
) {
    let RaftNode { raft, clock, .. } = &*node;
    let (commands, proposers): (Vec<_>, Vec<_>) =
        entry.into_iter().map(|queued| (queued.command, queued.proposer)).unzip();
    let waiting = Arc::new(Waiting::new(proposers));
    let proposal = match &commands[..] {
        [only] => Ok(Proposal::of(only)),
        many => quorate_mvcc::encode_batch(&[Proposal::KIND], many).map(Proposal::from_payload),
    };
    drop(commands);
    let proposal = match proposal {
        Ok(proposal) => proposal,
        Err(error) => return waiting.answer(Attempt::Refused(error.to_string())),
    };
    let (applied, on_applied) = oneshot::channel();
    let told = Arc::clone(&waiting);
    let answer = move |attempt| {
        drop(entry_in_flight);
        told.answer(attempt);
        // The receiver is gone if all callers have timed out.
        let _ = applied.send(());
    };
    let mut over = pin!(async {
        if let Err(refused) = pass(raft, permit, proposal, Some(committed), answer).await {
            return waiting.answer(refused);
        }
        if on_applied.await.is_err() {
            waiting.answer(why_stopped(raft).await);
        }
    });
    while let Some(deadline) = waiting.deadline() {
        tokio::select! {
            biased;
            () = &mut over => return,
            () = clock.sleep_until(deadline) => waiting.expire(deadline),
        }
    }
}

fn answer_of(result: ClientWriteResult<TypeConfig>) -> Attempt<Answer> {
    match result {
        Ok(response) => match response.data.0 {
            Some(outcome) => {
                Attempt::Done(Answer { index: Some(LogIndex(response.log_id.index)), outcome })
            }
            None => Attempt::Unknown("the entry was applied without an outcome".to_owned()),
        },
        Err(error @ ClientWriteError::LogEntryDiscarded(_)) => Attempt::Unknown(error.to_string()),
        Err(error) => Attempt::Refused(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::queue::Proposer;
    use super::*;
    use crate::tests::member::{NoPeers, simulate};
    use futures::future::join_all;
    use quorate_mvcc::Reply;
    use quorate_store::Txn;
    use quorate_types::MemberId;

    fn put(value: String) -> Bytes {
        Command::Txn(Txn::put("k", value)).encode().unwrap()
    }

    fn revision(outcome: Outcome) -> i64 {
        match outcome {
            Ok(Reply::Txn(response)) => response.revision.0,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_caller_gets_its_own_outcome_whether_alone_or_among_many() {
        simulate(7, async |stage| {
            let consensus = stage.first_of(1, NoPeers).await;
            for alone in 2..12 {
                let outcome = consensus.propose(put(alone.to_string())).await;
                assert_eq!(revision(outcome), alone);
            }
            // The first one skips the queue; the others are queued.
            let many = (0..50).map(|number| consensus.propose(put(number.to_string())));
            let revisions: Vec<_> = join_all(many).await.into_iter().map(revision).collect();
            assert_eq!(revisions, (12..62).collect::<Vec<_>>());
            for no_heir in [1, 2] {
                consensus.transfer_leadership(MemberId(no_heir)).await;
            }
            assert_eq!(revision(consensus.propose(put("still leads".into())).await), 62);
        });
    }

    fn queued(bytes: usize) -> Queued {
        let proposer = Proposer { deadline: Monotonic::default(), reply: oneshot::channel().0 };
        Queued { command: vec![0; bytes].into(), proposer }
    }

    #[test]
    fn entries_keep_order_and_are_closed_once_they_are_large() {
        let mut gathered: Vec<_> =
            [BATCH_BYTES - 1, 7, 3, BATCH_BYTES, 5].into_iter().map(queued).collect();
        let sizes: Vec<Vec<usize>> = entries(&mut gathered)
            .iter()
            .map(|entry| entry.iter().map(|queued| queued.command.len()).collect())
            .collect();
        assert!(entries(&mut gathered).is_empty(), "nothing is left behind");
        assert_eq!(sizes, [vec![BATCH_BYTES - 1, 7], vec![3, BATCH_BYTES], vec![5]]);
        assert!(gathered.is_empty());
    }
}
