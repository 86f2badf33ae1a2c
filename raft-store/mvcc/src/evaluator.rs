//! Runs the commands of [`crate::LeaderMachine`]s, each on top of the effects that are still in flight.
//!
//! Invariant: the safety of writes does not rest on anything here. Effects that were computed on a
//! state that never came about are not applied, see [`crate::write_id`], and their answers are never
//! returned. For batches without writes, which need no entry, see [`read_only`]. Other machines
//! take the way of [`raw`].

mod coalescing;
mod raw;
mod read_only;

use crate::codec::{EffectsMessage, ReadMessage, WriteMessage};
use crate::gaps::Gaps;
use crate::leader_machine::Writes;
use crate::machine::refused;
use crate::version::EFFECTS;
use crate::write_id::WriteId;
use crate::{Evaluation, LeaderCommand, LeaderView, Machines, Mvcc, Outcome, Reply};
use bytes::Bytes;
use coalescing::Coalescing;
use quorate_metrics::guard::Call;
use quorate_seams::bug;
use quorate_store::{Error as Refusal, Txn, TxnResponse};
use quorate_types::Revision;
use quorate_types::limits::{MAX_REQUEST_BYTES, MAX_TXN_OPS};
use read_only::{Chain, ReadOnly};
use std::cell::{OnceCell, RefCell};
use std::sync::{Arc, Weak};

/// Once a batch has this many bytes of writes and answers, it takes no more commands.
const BATCH_BYTES: usize = 1024 * 1024;

/// Turns commands into log entries with their effects.
#[derive(Debug)]
pub struct Evaluator {
    /// The id of the last batch.
    last: WriteId,
    in_flight: Vec<Weak<EvaluatedBatch>>,
    chain: Chain,
}

/// Commands that have run. Later ones see their effects for as long as this exists, so keep it until
/// its entry is applied or lost.
#[derive(Debug, Default)]
pub struct EvaluatedBatch {
    base: WriteId,
    id: WriteId,
    entry: Bytes,
    writes: Writes,
    /// How many of the commands certainly make a revision.
    revisions: i64,
    answers: Vec<Result<Bytes, Refusal>>,
    read_only: Option<ReadOnly>,
}

impl Evaluator {
    /// An evaluator that a random number tells apart from all others of the cluster, earlier ones
    /// included.
    #[must_use]
    pub fn new(random: u64) -> Self {
        let last = WriteId { evaluator: random.max(1), sequence: 0 };
        Self { last, in_flight: Vec::new(), chain: Chain::default() }
    }

    /// Runs encoded [`LeaderCommand`]s until they fill a log entry. This calls the application, which
    /// may block.
    pub fn evaluate(
        &mut self,
        state: &Mvcc,
        commands: &mut dyn Iterator<Item = &[u8]>,
    ) -> Arc<EvaluatedBatch> {
        self.in_flight.retain(|batch| batch.strong_count() > 0);
        let earlier: Vec<_> = self.in_flight.iter().filter_map(Weak::upgrade).collect();
        // Read after `earlier`: a batch that is no longer there is included in this, or lost.
        let now = state.now();
        let mut base = now.meta.machine_write;
        let mut revision = now.meta.revision.0;
        let mut in_flight = Vec::new();
        for batch in &earlier {
            if batch.base == base {
                base = batch.id;
                revision += batch.revisions;
                in_flight.push(&batch.writes);
            }
        }
        if bug("mvcc-overlooks-effects-in-flight") {
            in_flight.clear();
        }

        self.last.sequence += 1;
        let mut batch = EvaluatedBatch { base, id: self.last, ..EvaluatedBatch::default() };
        let mut effects = EffectsMessage { base, id: self.last, ..EffectsMessage::default() };
        let mut gaps = Gaps::default();
        let mut coalescing = Coalescing::default();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(command) = commands.next()
        {
            let command = LeaderCommand::decode(command);
            let is_full = command.as_ref().is_some_and(|command| command.is_full);
            let reads = RefCell::default();
            let creations = RefCell::default();
            let view = LeaderView {
                applied: now.keyspace(),
                in_flight: &in_flight,
                batch: &batch.writes,
                gaps: &gaps,
                revision: Revision(revision + batch.revisions),
                is_full,
                exceeds: &|bytes| state.exceeds(bytes),
                failure: OnceCell::new(),
                reads: &reads,
                creations: &creations,
            };
            let evaluated = run(state.machines(), view, command).and_then(|evaluation| {
                // While an alarm is raised, no put can be applied.
                let refuses_puts = now.meta.is_full() || is_full && evaluation.needs_room;
                evaluation.admit(refuses_puts)
            });
            bytes += evaluated.as_ref().map_or(0, |it| it.written_bytes() + it.answer.len());
            if let Ok(evaluation) = &evaluated {
                gaps.fill(&evaluation.writes);
            }
            let command = batch.commands() as u64;
            for (keys, is_creation) in [(reads, false), (creations, true)] {
                for (key, Revision(revision)) in keys.into_inner() {
                    bytes += key.len();
                    let read = ReadMessage { command, key, revision, is_creation };
                    coalescing.note_read(&read);
                    effects.reads.push(read);
                }
            }
            if let Ok(evaluation) = &evaluated {
                coalescing.note_writes(evaluation, &effects);
            }
            batch.push(evaluated, &mut effects);
        }
        coalescing.finish(&mut effects);
        if batch.writes.is_empty() {
            // Later batches must not rest on one that may never enter the log.
            batch.id = base;
            effects.id = base;
        }
        self.chain.add(base, batch.id);
        batch.entry = effects.to_entry();
        // Below that version the state has no id to validate against. The entry raises the version.
        if batch.writes.is_empty() && now.meta.version >= EFFECTS {
            let seen = Revision(revision);
            batch.read_only = Some(ReadOnly::new(self.last, &self.chain, effects.reads, seen));
        }
        let batch = Arc::new(batch);
        self.in_flight.push(Arc::downgrade(&batch));
        batch
    }
}

fn run(
    machines: &Machines,
    view: LeaderView<'_>,
    command: Option<LeaderCommand<'_>>,
) -> Result<Evaluation, Refusal> {
    let Some(LeaderCommand { machine: name, body, .. }) = command else {
        return Err(foreign_command());
    };
    let Some(machine) = machines.get(name).and_then(|machine| machine.on_leader()) else {
        return Err(not_registered(name));
    };
    let evaluated = Call::new("state machine", name, "apply").run(|| machine.evaluate(&view, body));
    if let Some(failure) = view.failure.into_inner() {
        return Err(failure);
    }
    evaluated.map_err(|panic| refused(name, format!("it panicked: {}", panic.message())))?
}

fn foreign_command() -> Refusal {
    Refusal::Invalid { reason: "it is no command for a machine".to_owned() }
}

/// The text must differ from the one by which a leader of release 0.5 asks for a raw machine's
/// command to be logged.
fn not_registered(machine: &str) -> Refusal {
    Refusal::unavailable(format!("the machine {machine:?} is not registered on the leader"))
}

impl Evaluation {
    /// Refuses writes that the store would not take, before later commands rest on them.
    fn admit(self, refuses_puts: bool) -> Result<Self, Refusal> {
        if self.writes.len() > MAX_TXN_OPS {
            return Err(Refusal::TooManyOps { given: self.writes.len(), limit: MAX_TXN_OPS });
        }
        let bytes = self.written_bytes();
        if bytes > MAX_REQUEST_BYTES {
            return Err(Refusal::TooLarge { bytes, limit: MAX_REQUEST_BYTES });
        }
        if refuses_puts && self.has_puts() {
            return Err(Refusal::NoSpace);
        }
        Ok(self)
    }

    /// The size of the writes as [`Txn::payload_bytes`] counts it.
    fn written_bytes(&self) -> usize {
        let sizes =
            self.writes.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len));
        sizes.sum::<usize>() + self.writes.len().saturating_sub(1) * Txn::STEP_BYTES
    }

    fn has_puts(&self) -> bool {
        self.writes.iter().any(|(_, value)| value.is_some())
    }
}

impl EvaluatedBatch {
    /// The content of the log entry to propose.
    #[must_use]
    pub fn entry(&self) -> &Bytes {
        &self.entry
    }

    /// How many commands have run.
    #[must_use]
    pub fn commands(&self) -> usize {
        self.answers.len()
    }

    /// The outcomes of the commands, given the reply to the applied entry. If there are fewer than
    /// commands, the remaining ones had no effect and have to run again.
    pub fn outcomes(&self, applied: Vec<Outcome>) -> impl Iterator<Item = Outcome> {
        applied.into_iter().zip(&self.answers).map(|(applied, answer)| match applied? {
            Reply::Custom { revision, .. } | Reply::Txn(TxnResponse { revision, .. }) => {
                Ok(Reply::Custom { revision, answer: answer.clone()? })
            }
            other => Ok(other),
        })
    }

    fn push(&mut self, evaluated: Result<Evaluation, Refusal>, effects: &mut EffectsMessage) {
        effects.counts.push(evaluated.as_ref().map_or(0, |it| it.writes.len() as u64));
        let evaluation = match evaluated {
            Ok(evaluation) => evaluation,
            Err(refusal) => return self.answers.push(Err(refusal)),
        };
        self.revisions += i64::from(evaluation.has_puts());
        for (key, value) in evaluation.writes {
            self.writes.insert(key.clone(), value.clone());
            effects.writes.push(WriteMessage { key, value });
        }
        self.answers.push(Ok(evaluation.answer));
    }
}
