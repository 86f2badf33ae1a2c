//! Commands that run on the leader, on top of effects that may never be applied.

use crate::script::{apply, put, raise_version};
use bytes::Bytes;
use quorate_mvcc::{
    Alarm, AlarmKind, ApplyEntry, Command, EntryKind, EvaluatedBatch, Evaluation, Evaluator,
    LeaderCommand, LeaderMachine, LeaderView, Machine, MachineEffects, MachineError, MachineView,
    Machines, MemoryDb, Mvcc, Options, Reply,
};
use quorate_seams::{Random, SeededRandom};
use quorate_store::{Error, Op, PutOp, RangeRequest, Txn};
use quorate_types::{LeaseId, LogIndex, MemberId, Revision};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

const PREFIX: &str = "/quorate/machines/set/";

/// A set of letters. Each command answers with the first three that it finds.
#[derive(Debug)]
struct Set;

impl LeaderMachine for Set {
    fn evaluate(&self, state: &LeaderView<'_>, command: &[u8]) -> Result<Evaluation, Error> {
        let first = state.first(PREFIX.as_bytes(), 3);
        let range = Bytes::from(PREFIX)..Bytes::from("z");
        let last = state.last_in(range.clone(), 3);
        assert!(state.first_in(range, usize::MAX).into_iter().rev().take(3).eq(last));
        let answer = first.into_iter().map(|(key, _)| key[PREFIX.len()]).collect();
        let key = Bytes::from([PREFIX.as_bytes(), &command[1..]].concat());
        let value = match command[0] {
            b'+' => Some(Bytes::new()),
            b'-' => None,
            b'M' => Some(vec![0; 1 << 20].into()),
            b'G' => Some(vec![0; 2 << 20].into()),
            b'/' => state.first(b"/elsewhere", 1).pop().map(|(_, value)| value),
            b'^' => Some(state.create_revision(&key).0.to_string().into()),
            b'=' => state.get(b"/grant"),
            b'!' => return Ok(Evaluation::new(state.get(b"/grant").unwrap(), Vec::new())),
            _ => return Ok(Evaluation::new(answer, Vec::new())),
        };
        Ok(Evaluation::new(answer, vec![(key, value)]))
    }
}

impl Machine for Set {
    fn name(&self) -> &str {
        "set"
    }

    fn apply(&self, _: &MachineView<'_>, _: Bytes) -> Result<MachineEffects, MachineError> {
        unreachable!("the log has only effects")
    }

    fn on_leader(&self) -> Option<&dyn LeaderMachine> {
        Some(self)
    }
}

struct Leader {
    db: Arc<MemoryDb>,
    state: Arc<Mvcc>,
    evaluator: Evaluator,
}

impl Leader {
    fn new() -> Self {
        let db = Arc::new(MemoryDb::new());
        let machines = Machines::default().with(Arc::new(Set));
        let state = Mvcc::open(db.clone(), Options { machines, ..Options::default() }).unwrap();
        raise_version(&state, 6);
        Self { db, state, evaluator: Evaluator::new(7) }
    }

    fn evaluate(&mut self, commands: &[impl AsRef<[u8]>]) -> Arc<EvaluatedBatch> {
        let encoded: Vec<_> =
            commands.iter().map(|it| LeaderCommand::encode("set", it.as_ref())).collect();
        self.evaluator.evaluate(&self.state, &mut encoded.iter().map(|it| &it[..]))
    }

    /// Applies a batch, and returns the answers that may leave.
    fn commit(&self, batch: &EvaluatedBatch) -> Vec<Result<Bytes, Error>> {
        let applied = self.state.applied();
        let index = LogIndex(applied.index.unwrap().0 + 1);
        let kind = EntryKind::Command(batch.entry().clone());
        let mut outcomes =
            self.state.apply(vec![ApplyEntry { index, term: applied.term, kind }]).unwrap();
        let Some(Ok(Reply::Batch(outcomes))) = outcomes.remove(0) else { panic!("no batch") };
        let answer = |reply| match reply {
            Reply::Custom { answer, .. } => answer,
            other => panic!("{other:?}"),
        };
        batch.outcomes(outcomes).map(|outcome| outcome.map(answer)).collect()
    }

    fn letters(&self) -> Vec<u8> {
        let found = self.state.range(&RangeRequest::prefix(PREFIX)).unwrap();
        found.kvs.iter().map(|kv| kv.key[PREFIX.len()]).collect()
    }
}

#[test]
fn effects_in_flight_are_seen_and_apply_after_a_restart_without_the_machine() {
    let mut leader = Leader::new();
    let first = leader.evaluate(&["+b", "+a"]);
    let second = leader.evaluate(&["-a", "?"]);
    assert_eq!(leader.commit(&first), [Ok("".into()), Ok("b".into())]);
    apply(&leader.state, &[put("unrelated", "")]);
    leader.state = Mvcc::open(leader.db.clone(), Options::default()).unwrap();
    assert_eq!(leader.commit(&second), [Ok("ab".into()), Ok("b".into())]);
    assert_eq!(leader.commit(&second), [], "effects apply once");
}

#[test]
fn commands_before_cluster_version_6_raise_it_and_run_again() {
    let mut leader = Leader::new();
    let options = Options { machines: leader.state.machines().clone(), ..Options::default() };
    leader.state = Mvcc::open(Arc::new(MemoryDb::new()), options).unwrap();
    apply(&leader.state, &[put("/quorate/machines/set/a", "")]);
    let early = leader.evaluate(&["?"]);
    assert!(!early.is_read_only());
    assert_eq!((leader.commit(&early), leader.state.version()), (vec![], 6));
    let again = leader.evaluate(&["+b"]);
    assert_eq!(leader.commit(&again), [Ok("a".into())]);
}

#[test]
fn nothing_rests_on_effects_that_a_full_store_has_refused() {
    let mut leader = Leader::new();
    let first = leader.evaluate(&["?", "+a", "?"]);
    let second = leader.evaluate(&["+b"]);
    let alarm = Alarm { member: MemberId(1), kind: AlarmKind::NoSpace };
    apply(&leader.state, &[Command::Alarm { raise: true, alarm }]);
    assert_eq!(leader.commit(&first), [Ok("".into()), Err(Error::NoSpace)]);
    apply(&leader.state, &[Command::Alarm { raise: false, alarm }]);
    assert_eq!(leader.commit(&second), []);
    assert_eq!(leader.letters(), b"");
}

#[test]
fn no_answer_rests_on_a_key_whose_lease_has_ended() {
    let mut leader = Leader::new();
    let lease = LeaseId(5);
    let leased = Op::Put(PutOp { key: format!("{PREFIX}a").into(), lease, ..PutOp::default() });
    let grant = Command::LeaseGrant { id: lease, ttl_seconds: 10 };
    apply(&leader.state, &[grant, Command::Txn(Txn::ops([leased]))]);
    let read = leader.evaluate(&["?"]);
    apply(&leader.state, &[Command::LeaseRevoke { ids: vec![lease] }]);
    assert_eq!(leader.commit(&read), []);
}

#[test]
fn a_change_of_another_key_stops_only_effects_that_rest_on_it() {
    let mut leader = Leader::new();
    for change in [put("/grant", "1"), put("/grant", "2"), Command::Txn(Txn::delete("/grant"))] {
        let first = leader.evaluate(&["+a", "=b", "+c"]);
        let second = leader.evaluate(&["+d"]);
        apply(&leader.state, &[change]);
        assert_eq!(leader.commit(&first).len(), 1);
        assert_eq!(leader.commit(&second), []);
        assert_eq!(leader.letters(), b"a");
    }
    apply(&leader.state, &[put("/grant", "3")]);
    let batch = leader.evaluate(&["=b"]);
    apply(&leader.state, &[put("/another-grant", "")]);
    leader.commit(&batch);
    assert_eq!(leader.letters(), b"ab");
}

#[test]
fn effects_that_rest_on_a_create_revision_outlast_a_change_but_not_a_deletion() {
    let mut leader = Leader::new();
    apply(&leader.state, &[put("/quorate/machines/set/a", "")]);
    let batch = leader.evaluate(&["+a", "^a", "-a", "+a", "^a"]);
    assert_eq!(leader.commit(&batch).len(), 4);
    let again = leader.evaluate(&["^a"]);
    assert_eq!(leader.commit(&again).len(), 1);
}

#[test]
fn a_batch_without_writes_is_valid_only_if_its_state_was_applied_after_it_ran() {
    let mut leader = Leader::new();
    let valid = |leader: &Leader, batch: &EvaluatedBatch| {
        batch.validate(&leader.state, Revision::NONE).unwrap().len()
    };
    let earlier = leader.evaluate(&["+a"]);
    let read = leader.evaluate(&["?"]);
    let later = leader.evaluate(&["+b"]);
    assert!(read.is_read_only() && !later.is_read_only());
    assert_eq!(valid(&leader, &read), 0, "it has seen a write that may still be lost");
    leader.commit(&earlier);
    assert_eq!(valid(&leader, &read), 1);
    assert_eq!(leader.commit(&later).len(), 1, "it does not rest on the read");
    assert_eq!(valid(&leader, &read), 1, "its state was the one before that write");

    let lost = leader.evaluate(&["+c"]);
    let read = leader.evaluate(&["?"]);
    drop(lost);
    let later = leader.evaluate(&["+d"]);
    assert_eq!(leader.commit(&later).len(), 1);
    assert_eq!(valid(&leader, &read), 0, "its state never came about");

    let read = leader.evaluate(&["?"]);
    apply(&leader.state, &[put("/quorate/machines/set/e", "")]);
    assert_eq!(valid(&leader, &read), 0, "that write may have been acknowledged before it ran");
    let later = leader.evaluate(&["+f"]);
    assert_eq!(leader.commit(&later).len(), 1);
    assert_eq!(valid(&leader, &read), 0);
}

#[test]
fn a_command_without_writes_is_not_valid_once_another_key_that_it_read_has_changed() {
    let mut leader = Leader::new();
    apply(&leader.state, &[put("/grant", "1")]);
    let read = leader.evaluate(&["?", "!", "?"]);
    assert_eq!(read.validate(&leader.state, Revision::NONE).unwrap().len(), 3);
    apply(&leader.state, &[put("/grant", "2")]);
    assert_eq!(read.validate(&leader.state, Revision::NONE).unwrap().len(), 1);
}

#[test]
fn an_entry_is_bounded_and_a_command_beyond_the_limits_fails_alone() {
    let mut leader = Leader::new();
    let batch = leader.evaluate(&["Ga", "/b", "Mc", "Md"]);
    assert_eq!(batch.commands(), 3);
    let answers = leader.commit(&batch);
    assert!(matches!(
        answers[..],
        [Err(Error::TooLarge { .. }), Err(Error::Invalid { .. }), Ok(_)]
    ));
    assert_eq!(leader.letters(), b"c");
}

#[test]
fn answers_are_those_of_a_serial_run_whatever_is_lost_reordered_or_written_between() {
    let mut answered = 0;
    for seed in 0..100 {
        let random = SeededRandom::new(seed);
        let pick = |from: &[u8]| from[usize::try_from(random.below(from.len() as u64)).unwrap()];
        let mut leader = Leader::new();
        let mut model = BTreeSet::new();
        let mut in_flight = VecDeque::new();
        for _ in 0..100 {
            match random.below(30) {
                0 => drop(in_flight.pop_front()),
                1 => in_flight.make_contiguous().reverse(),
                2 => {
                    apply(&leader.state, &[put("/quorate/machines/set/a", "")]);
                    model.insert(b'a');
                }
                3..15 => {
                    let commands = [(); 3].map(|()| [pick(b"+-"), pick(b"abcdefg")]);
                    in_flight.push_back((leader.evaluate(&commands), commands));
                }
                _ => {
                    let Some((batch, commands)) = in_flight.pop_front() else { continue };
                    for (answer, [verb, letter]) in leader.commit(&batch).into_iter().zip(commands)
                    {
                        assert_eq!(
                            answer,
                            Ok(model.iter().copied().take(3).collect()),
                            "seed {seed}"
                        );
                        model.remove(&letter);
                        model.extend((verb == b'+').then_some(letter));
                        answered += 1;
                    }
                }
            }
        }
        assert_eq!(leader.letters(), Vec::from_iter(model), "seed {seed}");
    }
    assert!(answered > 3000, "{answered}");
}
