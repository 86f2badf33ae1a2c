//! Linearizability without revisions: for each key, is there an order of its operations that respects real time and
//! explains every response? This detects a server whose revisions are consistent but wrong.
//!
//! Operations are reduced to their effect on a single key without a lease. That is sufficient, because linearizability
//! is local: if the store is linearizable, so is each key. The search follows logical time and tracks all possible
//! states: the value, and which pending operations have taken effect (after Wing and Gong 1993, and Lowe 2017).

use crate::clients::writer;
use crate::history::{Findings, LogicalTime, Operation, Recorded, Request, Response};
use bytes::Bytes;
use quorate_store::{
    CompareOp, CompareTarget, Consistency, KeyRange, Op, OpResponse, RangeResponse, Txn,
    TxnResponse,
};
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet};

/// The limit of states in the search for one key.
const STATES: usize = 2000;
/// The limit of pending operations; each has a bit.
const MAX_PENDING: usize = 64;

/// A value, identified by the operation that wrote it; `None` if the key does not exist.
type Value = Option<u64>;

/// The effect of an operation on one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Read(Value),
    Write(Value),
    /// Reads the first value, then writes the second.
    ReadWrite(Value, Value),
    /// Writes the second value if the current one is the first. The outcome is unknown.
    Perhaps(Value, Value),
}

#[derive(Clone, Copy, Debug)]
struct Call {
    invoked: LogicalTime,
    /// `None` if the outcome is unknown: the operation may take effect at any later time, or never.
    returned: Option<LogicalTime>,
    act: Effect,
}

/// Searches for an order for every key. Returns the number of keys for which that was too hard.
pub(crate) fn check(recorded: &Recorded, findings: &Findings) -> u64 {
    let mut undecided = 0;
    for (key, calls) in project(recorded) {
        match search(&calls) {
            Verdict::Ordered => {}
            Verdict::Undecided => undecided += 1,
            Verdict::Impossible(moment) => findings.violation(format!(
                "no order of the operations on {key:?} explains the answer at moment {moment}"
            )),
        }
    }
    undecided
}

fn number(value: &[u8]) -> u64 {
    let part = value.rsplit(|byte| *byte == b'.').next().and_then(|part| part.first()).copied();
    writer(value).map_or(0, |number| number as u64 * 4 + u64::from(part.unwrap_or(b'0') - b'0'))
}

fn project(recorded: &Recorded) -> BTreeMap<Bytes, Vec<Call>> {
    let keys: BTreeSet<Bytes> = recorded
        .changes
        .values()
        .flat_map(|change| &change.events)
        .map(|event| event.kv.key.clone())
        .filter(|key| key.starts_with(b"k"))
        .collect();
    let mut calls: BTreeMap<Bytes, Vec<Call>> = BTreeMap::new();
    for key in keys {
        let mut of_key: Vec<Call> =
            recorded.operations.iter().filter_map(|operation| call(operation, &key)).collect();
        drop_unobserved(&mut of_key);
        calls.insert(key, of_key);
    }
    calls
}

/// The effect of an operation on this key, if it has any or reveals its value.
fn call(operation: &Operation, key: &Bytes) -> Option<Call> {
    let (act, known) = match (&operation.request, &operation.answer) {
        (Request::Range(request), Response::Range(answer)) => {
            let now = request.revision == Revision::NONE
                && request.consistency == Consistency::Linearizable
                && request.limit == 0;
            let inside = now && request.range.contains(key);
            (inside.then(|| Effect::Read(value_in(answer, key)))?, true)
        }
        (Request::Txn(txn), Response::Txn(answer)) => (answered(txn, answer, key)?, true),
        (Request::Txn(txn), Response::Unknown) => (unknown(txn, key)?, false),
        _ => return None,
    };
    let returned = operation.returned.filter(|_| known);
    Some(Call { invoked: operation.invoked, returned, act })
}

fn value_in(answer: &RangeResponse, key: &Bytes) -> Value {
    answer.kvs.iter().find(|kv| kv.key == *key).map(|kv| number(&kv.value))
}

/// The value of the key after these operations, if they change it.
fn effect(ops: &[Op], key: &Bytes) -> Option<Value> {
    let mut effect = None;
    for op in ops {
        match op {
            Op::Put(put) if put.key == *key => effect = Some(Some(number(&put.value))),
            Op::Delete { range, .. } if range.contains(key) => effect = Some(None),
            // Clients only nest transactions whose branches have the same effect on every key.
            Op::Txn(nested) => effect = self::effect(&nested.success, key).or(effect),
            _ => {}
        }
    }
    effect
}

/// The value of the key that a compare requires.
fn demanded(txn: &Txn, key: &Bytes) -> Option<Value> {
    txn.compares.iter().find_map(|compare| match (&compare.range, compare.op, &compare.target) {
        (KeyRange::Key(compared), CompareOp::Equal, CompareTarget::Value(value))
            if compared == key =>
        {
            Some(Some(number(value)))
        }
        _ => None,
    })
}

fn answered(txn: &Txn, answer: &TxnResponse, key: &Bytes) -> Option<Effect> {
    let ops = if answer.succeeded { &txn.success } else { &txn.failure };
    let demanded = demanded(txn, key).filter(|_| answer.succeeded);
    match (effect(ops, key), demanded) {
        (Some(after), Some(before)) => Some(Effect::ReadWrite(before, after)),
        (Some(after), None) => match was(ops, answer, key) {
            Some(before) => Some(Effect::ReadWrite(before, after)),
            None => Some(Effect::Write(after)),
        },
        (None, Some(before)) => Some(Effect::Read(before)),
        (None, None) => ops.iter().zip(&answer.responses).find_map(|pair| match pair {
            (Op::Range(request), OpResponse::Range(range)) if request.range.contains(key) => {
                Some(Effect::Read(value_in(range, key)))
            }
            _ => None,
        }),
    }
}

/// The previous value of the key, if the response contains it.
fn was(ops: &[Op], answer: &TxnResponse, key: &Bytes) -> Option<Value> {
    ops.iter().zip(&answer.responses).find_map(|pair| match pair {
        (Op::Put(put), OpResponse::Put { prev_kv }) if put.key == *key && put.prev_kv => {
            Some(prev_kv.as_ref().map(|kv| number(&kv.value)))
        }
        (Op::Delete { range, prev_kv: true }, OpResponse::Delete { prev_kvs, .. })
            if range.contains(key) =>
        {
            Some(prev_kvs.iter().find(|kv| kv.key == *key).map(|kv| number(&kv.value)))
        }
        _ => None,
    })
}

fn unknown(txn: &Txn, key: &Bytes) -> Option<Effect> {
    let after = effect(&txn.success, key)?;
    Some(match demanded(txn, key) {
        Some(before) => Effect::Perhaps(before, after),
        None => Effect::Write(after),
    })
}

/// Drops writes of unknown outcome whose values were never read: they may not have happened.
fn drop_unobserved(calls: &mut Vec<Call>) {
    let mut seen = BTreeSet::new();
    for call in calls.iter() {
        if let Effect::Read(value) | Effect::ReadWrite(value, _) | Effect::Perhaps(value, _) =
            call.act
        {
            seen.insert(value);
        }
    }
    calls.retain(|call| match call.act {
        Effect::Write(value) | Effect::Perhaps(_, value) if call.returned.is_none() => {
            seen.contains(&value)
        }
        _ => true,
    });
}

enum Verdict {
    Ordered,
    Undecided,
    /// There is an order up to this moment, and none after it.
    Impossible(LogicalTime),
}

/// The value, and a bit for each pending operation that has taken effect.
type RegisterState = (Value, u64);

fn step(value: Value, act: Effect) -> Option<Value> {
    match act {
        Effect::Read(seen) => (seen == value).then_some(value),
        Effect::Write(after) => Some(after),
        Effect::ReadWrite(before, after) | Effect::Perhaps(before, after) => {
            (before == value).then_some(after)
        }
    }
}

fn search(calls: &[Call]) -> Verdict {
    let mut moments: Vec<(LogicalTime, bool, usize)> = Vec::new();
    for (at, call) in calls.iter().enumerate() {
        moments.push((call.invoked, true, at));
        moments.extend(call.returned.map(|returned| (returned, false, at)));
    }
    moments.sort_unstable_by_key(|(moment, ..)| *moment);
    let (mut states, mut open) = (vec![(None, 0)], Open::default());
    for (moment, begins, call) in moments {
        if begins {
            if !open.begin(call, &calls[call]) {
                return Verdict::Undecided;
            }
            continue;
        }
        let Some(bit) = open.bit(call) else { continue };
        let Some(after) = open.returned(&states, bit) else { return Verdict::Undecided };
        if after.is_empty() {
            return Verdict::Impossible(moment);
        }
        // An operation that has taken effect in every state need not be tracked any longer.
        let settled = after.iter().fold(open.optional, |settled, (_, done)| settled & done);
        states = after.into_iter().map(|(value, done)| (value, done & !settled)).collect();
        open.end(bit | settled);
    }
    Verdict::Ordered
}

/// Pending operations, which may still take effect. The bit of each is its index.
///
/// A state is dropped if another one makes it redundant. So there are rarely more than a few states, even after many
/// operations with unknown outcomes.
#[derive(Default)]
struct Open {
    calls: Vec<Option<(usize, Effect)>>,
    /// Operations that only read.
    reads: u64,
    /// Operations with unknown outcomes, which need not take effect.
    optional: u64,
}

impl Open {
    /// Adds an operation; false if there are too many.
    fn begin(&mut self, number: usize, call: &Call) -> bool {
        let free = self.calls.iter().position(Option::is_none).unwrap_or(self.calls.len());
        if free == MAX_PENDING {
            return false;
        }
        if free == self.calls.len() {
            self.calls.push(None);
        }
        self.calls[free] = Some((number, call.act));
        match (call.act, call.returned) {
            (Effect::Read(_), _) => self.reads |= 1 << free,
            (_, None) => self.optional |= 1 << free,
            _ => {}
        }
        true
    }

    fn end(&mut self, bits: u64) {
        (self.reads, self.optional) = (self.reads & !bits, self.optional & !bits);
        for (at, call) in self.calls.iter_mut().enumerate() {
            if bits & (1 << at) != 0 {
                *call = None;
            }
        }
    }

    fn bit(&self, number: usize) -> Option<u64> {
        let is_it = |call: &Option<(usize, Effect)>| call.is_some_and(|(it, _)| it == number);
        self.calls.iter().position(is_it).map(|at| 1 << at)
    }

    /// The operations that have not taken effect, with their bits.
    fn left(&self, done: u64) -> impl Iterator<Item = (u64, Effect)> {
        let calls = self.calls.iter().enumerate();
        let calls = calls.filter_map(|(at, call)| call.map(|(_, act)| (1_u64 << at, act)));
        calls.filter(move |(bit, _)| done & bit == 0)
    }

    /// The possible states after the operation with this bit has returned, with its bit cleared; `None` if there are
    /// too many.
    fn returned(&self, states: &[RegisterState], bit: u64) -> Option<Vec<RegisterState>> {
        let (mut seen, mut after) = (Vec::new(), Vec::new());
        for state in states {
            self.keep(&mut seen, self.with_reads(*state));
        }
        let mut todo = seen.clone();
        while let Some((value, done)) = todo.pop() {
            if done & bit != 0 {
                self.keep(&mut after, (value, done & !bit));
                continue;
            }
            for (other, act) in self.left(done | self.reads) {
                // Of several equal operations with unknown outcomes, trying the first is enough.
                let is_optional = self.optional & other != 0;
                if is_optional && self.left(done).any(|it| it.0 < other && it.1 == act) {
                    continue;
                }
                let Some(next) = step(value, act) else { continue };
                let state = self.with_reads((next, done | other));
                if self.keep(&mut seen, state) {
                    todo.push(state);
                }
            }
            if seen.len() > STATES {
                return None;
            }
        }
        Some(after)
    }

    /// Lets reads take effect as soon as they can, because they change nothing.
    fn with_reads(&self, (value, done): RegisterState) -> RegisterState {
        let fitting = self.left(done).filter(|(_, act)| *act == Effect::Read(value));
        (value, fitting.fold(done, |done, (bit, _)| done | bit))
    }

    /// Adds a state unless another one makes it redundant, and removes those that it makes redundant. Returns whether
    /// it was added.
    fn keep(&self, states: &mut Vec<RegisterState>, state: RegisterState) -> bool {
        if states.iter().any(|other| self.makes_up(*other, state)) {
            return false;
        }
        states.retain(|other| !self.makes_up(state, *other));
        states.push(state);
        true
    }

    /// Whether the first state makes the second one redundant, because everything that may follow the second may also
    /// follow the first: it has no additional pending reads, and at least the same operations with unknown outcomes can
    /// still take effect.
    fn makes_up(&self, (value, done): RegisterState, (other, others): RegisterState) -> bool {
        let (more, less) = (done & !others, others & !done);
        value == other && more & !self.reads == 0 && less & !self.optional == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{Random, SeededRandom};

    fn call(invoked: LogicalTime, returned: LogicalTime, act: Effect) -> Call {
        Call { invoked, returned: Some(returned), act }
    }

    fn is_ordered(calls: &[Call]) -> bool {
        matches!(search(calls), Verdict::Ordered)
    }

    #[test]
    fn a_read_sees_the_last_write_or_a_concurrent_one() {
        let write = call(1, 4, Effect::Write(Some(1)));
        assert!(is_ordered(&[write, call(2, 3, Effect::Read(Some(1)))]));
        assert!(is_ordered(&[write, call(2, 3, Effect::Read(None))]));
        assert!(is_ordered(&[write, call(5, 6, Effect::Read(Some(1)))]));
        assert!(!is_ordered(&[write, call(5, 6, Effect::Read(None))]));
    }

    #[test]
    fn two_reads_never_see_writes_in_different_orders() {
        let first = call(1, 10, Effect::Write(Some(1)));
        let second = call(2, 10, Effect::Write(Some(2)));
        let seen = |a, b| [call(3, 4, Effect::Read(Some(a))), call(5, 6, Effect::Read(Some(b)))];
        assert!(is_ordered(&[&[first, second][..], &seen(1, 2)].concat()));
        assert!(is_ordered(&[&[first, second][..], &seen(2, 1)].concat()));
        let back = [call(7, 8, Effect::Read(Some(1)))];
        assert!(!is_ordered(&[&[first, second][..], &seen(1, 2), &back].concat()));
    }

    #[test]
    fn a_lost_write_may_take_effect_late_and_only_once() {
        let lost = Call { invoked: 1, returned: None, act: Effect::Write(Some(1)) };
        let reads = |values: &[Value]| {
            let read =
                |(at, value): (u64, &Value)| call(10 + 2 * at, 11 + 2 * at, Effect::Read(*value));
            (0..).zip(values).map(read).collect::<Vec<_>>()
        };
        assert!(is_ordered(&[&[lost][..], &reads(&[None, None, Some(1)])].concat()));
        assert!(!is_ordered(&[&[lost][..], &reads(&[None, Some(1), None])].concat()));
        let race = [
            call(2, 3, Effect::ReadWrite(None, Some(5))),
            call(4, 5, Effect::ReadWrite(None, Some(6))),
        ];
        assert!(!is_ordered(&race), "a compare that both win");
    }

    /// Tries the operations in `left` in every order that respects real time.
    fn has_order(calls: &[Call], left: u64, value: Value) -> bool {
        let rest = || calls.iter().enumerate().filter(|(at, _)| left & (1 << at) != 0);
        let may_begin = |call: &Call| {
            rest().all(|(_, other)| other.returned.is_none_or(|returned| returned > call.invoked))
        };
        rest().all(|(_, call)| call.returned.is_none())
            || rest().filter(|(_, call)| may_begin(call)).any(|(at, call)| {
                let next = step(value, call.act);
                next.is_some_and(|next| has_order(calls, left & !(1 << at), next))
            })
    }

    #[test]
    fn an_order_is_found_exactly_if_there_is_one() {
        let random = SeededRandom::new(7);
        let value = || Some(random.below(3)).filter(|value| *value > 0);
        let draw = || {
            let invoked = 2 * random.below(12);
            let returned = (random.below(4) > 0).then(|| invoked + 1 + 2 * random.below(6));
            let act = match random.below(3) {
                0 if returned.is_some() => Effect::Read(value()),
                1 => Effect::ReadWrite(value(), value()),
                _ => Effect::Write(value()),
            };
            Call { invoked, returned, act }
        };
        let mut ordered = 0;
        for _ in 0..2000 {
            let calls: Vec<Call> = (0..6).map(|_| draw()).collect();
            let expected = has_order(&calls, (1 << calls.len()) - 1, None);
            assert_eq!(is_ordered(&calls), expected, "{calls:?}");
            ordered += u32::from(expected);
        }
        assert!((200..1800).contains(&ordered), "{ordered} have an order");
    }

    #[test]
    fn many_lost_calls_are_no_harder_than_a_few() {
        let lost = |at| Call { invoked: at, returned: None, act: Effect::Write(None) };
        let seen = |at| {
            [call(at, at + 1, Effect::Write(Some(at))), call(at + 2, at + 3, Effect::Read(None))]
        };
        let calls: Vec<Call> =
            (1..50).map(lost).chain((25..50).flat_map(|at| seen(4 * at))).collect();
        assert!(is_ordered(&calls));
    }
}
