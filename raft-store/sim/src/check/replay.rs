//! Linearizability by replay: responses contain revisions, so the order is known and need not be searched.
//!
//! Checks that the observed history is valid in the model, that every change in it was requested, that every response
//! is what the model returns at its revision, and that revisions respect real time.

use crate::clients::writer;
use crate::history::{Change, Findings, LogicalTime, Operation, Recorded, Request, Response};
use crate::model::Model;
use quorate_store::{
    Consistency, Error, Event, EventKind, KeyValue, RangeRequest, RangeResponse, Txn, TxnResponse,
};
use quorate_types::{LeaseId, Revision};
use std::collections::{BTreeMap, BTreeSet};

/// Checks the history and the responses. Returns the model with the whole history.
pub(crate) fn check(recorded: &Recorded, findings: &Findings) -> Model {
    let mut model = Model::default();
    let mut expected = Revision(2);
    for (revision, change) in &recorded.changes {
        if *revision != expected {
            findings.violation(format!("revision {expected} is missing before {revision}"));
            return model;
        }
        if let Err(reason) = model.apply(*revision, &change.events) {
            findings.violation(reason);
            return model;
        }
        expected = revision.next();
    }
    let replay = Replay { recorded, model: &model, findings, last: expected.prev() };
    let confirmed = replay.attribute();
    for (number, operation) in recorded.operations.iter().enumerate() {
        if !confirmed.contains(&number) {
            replay.check_answer(number, operation);
        }
    }
    model
}

struct Replay<'a> {
    recorded: &'a Recorded,
    model: &'a Model,
    findings: &'a Findings,
    last: Revision,
}

fn puts(events: &[Event]) -> impl Iterator<Item = &KeyValue> {
    events.iter().filter(|event| event.kind == EventKind::Put).map(|event| &event.kv)
}

/// The events of a revision in the order of their keys: within a transaction, the order of events does not matter.
fn sorted(events: &[Event]) -> Vec<Event> {
    let mut events = events.to_vec();
    events.sort_by(|a, b| a.kv.key.cmp(&b.kv.key));
    events
}

impl Replay<'_> {
    fn violation(&self, text: String) {
        self.findings.violation(text);
    }

    /// Checks that exactly one operation, or a lease, caused each change. Returns the operations whose responses and
    /// changes match the model.
    fn attribute(&self) -> BTreeSet<usize> {
        let mut acknowledged: BTreeMap<Revision, usize> = BTreeMap::new();
        for (number, operation) in self.recorded.operations.iter().enumerate() {
            if let (Request::Txn(txn), Response::Txn(answer)) =
                (&operation.request, &operation.answer)
                && self.changed(txn, answer)
                && let Some(other) = acknowledged.insert(answer.revision, number)
            {
                let revision = answer.revision;
                self.violation(format!(
                    "operations {other} and {number} both changed revision {revision}"
                ));
            }
        }
        let mut written = BTreeSet::new();
        for (revision, change) in &self.recorded.changes {
            let by_value = puts(&change.events).next().and_then(|kv| writer(&kv.value));
            match by_value.or_else(|| acknowledged.get(revision).copied()) {
                Some(number) => {
                    if !written.insert(number) {
                        self.violation(format!(
                            "operation {number} was applied twice, again at revision {revision}"
                        ));
                    }
                    let is_confirmed = acknowledged.get(revision) == Some(&number);
                    self.check_change(*revision, change, number, is_confirmed);
                }
                None => self.check_deletion(*revision, change),
            }
        }
        acknowledged.into_values().collect()
    }

    /// Whether the response to a transaction shows that it made the change of this revision.
    fn changed(&self, txn: &Txn, answer: &TxnResponse) -> bool {
        let (expected, events) = self.model.run(txn, answer.revision.prev());
        let change = self.recorded.changes.get(&answer.revision);
        !events.is_empty()
            && expected == *answer
            && change.is_some_and(|change| sorted(&change.events) == sorted(&events))
    }

    fn check_change(&self, revision: Revision, change: &Change, number: usize, is_confirmed: bool) {
        let Some(Operation { request: Request::Txn(txn), answer, invoked, .. }) =
            self.recorded.operations.get(number)
        else {
            return self.violation(format!(
                "revision {revision} was written by operation {number}, which no client sent"
            ));
        };
        if let Response::Refused(error) = answer {
            self.violation(format!(
                "operation {number} was refused ({error}) and yet changed revision {revision}"
            ));
        }
        if *invoked > change.seen {
            self.violation(format!(
                "revision {revision} was seen before operation {number} was sent"
            ));
        }
        if is_confirmed {
            return;
        }
        let (_, expected) = self.model.run(txn, revision.prev());
        if sorted(&expected) != sorted(&change.events) {
            self.violation(format!(
                "operation {number} ({txn:?}) should have changed {expected:?} at revision {revision}, it changed {:?}",
                change.events
            ));
        }
    }

    /// Checks a change without an acknowledged operation. Either a lease has ended, or a deletion had an unknown
    /// outcome.
    fn check_deletion(&self, revision: Revision, change: &Change) {
        let leases: BTreeSet<LeaseId> = change
            .events
            .iter()
            .filter_map(|event| event.prev_kv.as_ref())
            .map(|kv| kv.lease)
            .collect();
        if !leases.contains(&LeaseId::NONE) {
            return;
        }
        let explains = |operation: &Operation| match (&operation.request, &operation.answer) {
            (Request::Txn(txn), Response::Unknown) if operation.invoked < change.seen => {
                sorted(&self.model.run(txn, revision.prev()).1) == sorted(&change.events)
            }
            _ => false,
        };
        if !self.recorded.operations.iter().any(explains) {
            self.violation(format!(
                "no client requested the deletions of revision {revision}: {:?}",
                change.events
            ));
        }
    }

    fn check_answer(&self, number: usize, operation: &Operation) {
        match (&operation.request, &operation.answer) {
            (Request::Txn(txn), Response::Txn(answer)) => self.check_txn(number, txn, answer),
            (Request::Range(request), Response::Range(answer)) => {
                self.check_range(number, request, answer);
            }
            (Request::Range(request), Response::Refused(Error::Compacted { .. })) => {
                let asked = self.recorded.compactions_asked.iter().max().copied();
                if request.revision == Revision::NONE
                    || asked.is_none_or(|it| request.revision >= it)
                {
                    self.violation(format!(
                        "operation {number} ({request:?}) was refused as compacted, but the newest \
                         requested compaction is {asked:?}"
                    ));
                }
            }
            _ => {}
        }
    }

    fn check_txn(&self, number: usize, txn: &Txn, answer: &TxnResponse) {
        if answer.revision > self.last {
            return self.violation(format!(
                "operation {number} was acknowledged at revision {}, the history ends at {}",
                answer.revision, self.last
            ));
        }
        let on_before = self.model.run(txn, answer.revision.prev());
        if !on_before.1.is_empty() && on_before.0 == *answer {
            let changed = self.recorded.changes.get(&answer.revision);
            if changed.is_some_and(|change| sorted(&change.events) == sorted(&on_before.1)) {
                return;
            }
        }
        let (unchanged, events) = self.model.run(txn, answer.revision);
        if !events.is_empty() || unchanged != *answer {
            self.violation(format!(
                "operation {number} ({txn:?}) was answered {answer:?}; the history says {:?} or, if nothing changed, {unchanged:?}",
                on_before.0
            ));
        }
    }

    fn check_range(&self, number: usize, request: &RangeRequest, answer: &RangeResponse) {
        if answer.revision > self.last {
            return self.violation(format!(
                "operation {number} read revision {}, the history ends at {}",
                answer.revision, self.last
            ));
        }
        let at = if request.revision > Revision::NONE { request.revision } else { answer.revision };
        let mut expected = self.model.read(request, at);
        expected.revision = answer.revision;
        if expected != *answer {
            self.violation(format!(
                "operation {number} ({request:?}) was answered {answer:?}, the history says \
                 {expected:?}"
            ));
        }
    }
}

/// An event that says something about revisions.
enum Observation {
    /// From now on, this revision is known to exist.
    Committed(Revision),
    /// A member has answered a read with this revision.
    Answered((u64, u64), Revision),
    /// An operation starts.
    Begin(usize),
}

fn observations(recorded: &Recorded) -> Vec<(LogicalTime, Observation)> {
    let mut observations: Vec<(LogicalTime, Observation)> = Vec::new();
    for (number, operation) in recorded.operations.iter().enumerate() {
        observations.push((operation.invoked, Observation::Begin(number)));
        let Some(returned) = operation.returned else { continue };
        match &operation.answer {
            Response::Txn(answer) => {
                observations.push((returned, Observation::Committed(answer.revision)));
            }
            Response::Range(answer) => {
                let member = (operation.member.0, operation.incarnation);
                observations.push((returned, Observation::Committed(answer.revision)));
                observations.push((returned, Observation::Answered(member, answer.revision)));
            }
            _ => {}
        }
    }
    let seen =
        recorded.changes.iter().map(|(revision, it)| (it.seen, Observation::Committed(*revision)));
    observations.extend(seen);
    observations.sort_by_key(|(moment, _)| *moment);
    observations
}

/// Checks that responses respect real time: a later request never sees an older state, and the state of a member never
/// goes back.
pub(crate) fn check_order(recorded: &Recorded, findings: &Findings) {
    let mut known = Revision::NONE;
    let mut applied: BTreeMap<(u64, u64), Revision> = BTreeMap::new();
    for (_, observation) in observations(recorded) {
        match observation {
            Observation::Committed(revision) => known = known.max(revision),
            Observation::Answered(member, revision) => {
                let floor = applied.entry(member).or_default();
                *floor = (*floor).max(revision);
            }
            Observation::Begin(number) => {
                let operation = &recorded.operations[number];
                let member = (operation.member.0, operation.incarnation);
                let own = applied.get(&member).copied().unwrap_or_default();
                check_floor(number, operation, known, own, findings);
            }
        }
    }
}

fn check_floor(
    number: usize,
    operation: &Operation,
    known: Revision,
    own: Revision,
    findings: &Findings,
) {
    let (floor, answered) = match (&operation.request, &operation.answer) {
        (Request::Txn(_), Response::Txn(answer)) => (known, answer.revision),
        (Request::Range(request), Response::Range(answer)) => match request.consistency {
            Consistency::Linearizable => (known, answer.revision),
            Consistency::Serializable => (own, answer.revision),
        },
        _ => return,
    };
    if answered < floor {
        findings.violation(format!(
            "operation {number} began when revision {floor} was known and was answered at {answered}: {:?}",
            operation.request
        ));
    }
}
