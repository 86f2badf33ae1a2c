//! Raw machines, on the leader and in the log: commands that panic, and reads that fail.

use crate::script::{apply, entries, put};
use crate::test_db::TestDb;
use bytes::Bytes;
use quorate_mvcc::{
    ApplyEntry, Command, EntryKind, LeaderCommand, Machine, MachineEffects, MachineError,
    MachineView, Machines, Mvcc, Options, Outcome, Reply,
};
use quorate_store::{Error as Refusal, Op, RangeRequest, Txn};
use quorate_types::{LogIndex, Revision, Term};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// A machine that makes the mistake that its command names.
#[derive(Debug)]
struct Careless;

impl Machine for Careless {
    fn name(&self) -> &str {
        "careless"
    }

    fn apply(&self, state: &MachineView<'_>, what: Bytes) -> Result<MachineEffects, MachineError> {
        let found = match &what[..] {
            b"panic" => panic!("division by zero"),
            b"unwrap" => state.get(b"unreadable").unwrap(),
            b"ignore" => state.get(b"unreadable").unwrap_or_default(),
            key => state.get(key)?,
        };
        let value = found.map(|kv| kv.value).unwrap_or_default();
        Ok(MachineEffects::answer(value.clone()).op(Op::put("copy", value)))
    }
}

fn open() -> Arc<Mvcc> {
    let machines = Machines::default().with(Arc::new(Careless));
    Mvcc::open(Arc::new(TestDb::default()), Options { machines, ..Options::default() }).unwrap()
}

/// A state with both faulty values, in the entries 1 and 2.
fn faulty() -> Arc<Mvcc> {
    let mvcc = open();
    apply(&mvcc, &["unreadable", "explosive"].map(|key| put(key, key)));
    mvcc
}

fn careless(what: &'static str) -> Command {
    Command::Custom { machine: "careless".to_owned(), body: what.into() }
}

/// Runs commands as a leader does, and applies their entry to a member without the machine.
fn on_leader(leader: &Mvcc, follower: &Mvcc, commands: &[Bytes]) -> Vec<Outcome> {
    let index = LogIndex(leader.applied().index.unwrap().0 + 1);
    let term = Term(1);
    let batch = leader.evaluate_raw((index, term), &mut commands.iter().map(|it| &it[..])).unwrap();
    let entry = ApplyEntry { index, term, kind: EntryKind::Command(batch.entry().clone()) };
    let Some(Ok(Reply::Batch(applied))) = follower.apply(vec![entry]).unwrap().remove(0) else {
        panic!("the entry is no batch");
    };
    batch.outcomes(applied).collect()
}

#[test]
fn commands_on_the_leader_see_each_other_and_fail_alone() {
    let (leader, follower) =
        (faulty(), Mvcc::open(Arc::new(TestDb::default()), Options::default()).unwrap());
    apply(&follower, &["a", "b"].map(|key| put(key, "")));
    for state in [&leader, &follower] {
        apply(state, &[put("k", "1")]);
    }
    let command = |what: &str| LeaderCommand::encode("careless", what.as_bytes());
    let when_full = LeaderCommand::encode_when_full("careless", b"k");
    let commands = [
        command("k"),
        command("panic"),
        when_full,
        command("copy"),
        command("ignore"),
        command("k"),
    ];
    let done = |revision| Ok(Reply::Custom { revision: Revision(revision), answer: "1".into() });
    let outcomes = on_leader(&leader, &follower, &commands);
    let [first, panicked, full, second, unread] = &outcomes[..] else { panic!("{outcomes:?}") };
    assert_eq!([first, full, second], [&done(5), &Err(Refusal::NoSpace), &done(6)]);
    assert!(matches!(panicked, Err(Refusal::Refused { .. })), "{panicked:?}");
    assert!(matches!(unread, Err(Refusal::Fatal { .. })), "{unread:?}");
    assert_eq!(follower.range(&RangeRequest::key("copy")).unwrap().kvs[0].version, 2);
    assert_eq!(leader.revision(), Revision(4), "running commands changes nothing");
}

#[test]
fn a_command_that_panics_is_refused_and_the_next_one_is_applied() {
    let mvcc = open();
    let outcomes = apply(&mvcc, &[put("k", "1"), careless("panic"), put("k", "2")]);
    let (machine, reason) = ("careless".to_owned(), "it panicked: division by zero".to_owned());
    assert_eq!(outcomes[1], Some(Err(Refusal::Refused { machine, reason })));
    assert_eq!(mvcc.revision(), Revision(3));
}

#[test]
fn a_failed_read_stops_the_member_whatever_the_machine_makes_of_it() {
    let mvcc = faulty();
    for (what, expected) in [("unreadable", "bad sector"), ("ignore", "ignored the failure")] {
        let error = mvcc.apply(entries(3, &[careless(what)])).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
    for what in ["unwrap", "explosive"] {
        let applied = catch_unwind(AssertUnwindSafe(|| mvcc.apply(entries(3, &[careless(what)]))));
        assert!(applied.is_err(), "{what}: a refusal would happen on this member only");
    }
    assert_eq!(mvcc.applied().index, Some(LogIndex(2)));
}

#[test]
fn entries_overlap_after_a_panic() {
    let mvcc = faulty();
    let mistake = entries(3, &[careless("explosive")]);
    assert!(catch_unwind(AssertUnwindSafe(|| mvcc.prepare(mistake))).is_err());
    let first = mvcc.prepare(entries(3, &[put("k", "1")])).unwrap();
    let second = mvcc.prepare(entries(4, &[put("k", "2")])).unwrap();
    for prepared in [first, second] {
        mvcc.announce(mvcc.write(prepared).unwrap().1);
    }
    assert_eq!(mvcc.range(&RangeRequest::key("k")).unwrap().kvs[0].version, 2);
}

#[test]
fn a_key_that_a_machine_has_read_is_never_served_stale() {
    let delete = Command::Txn(Txn::delete("k"));
    let read = || careless("k");
    let commands = [
        put("k", "1"),
        read(),
        put("k", "2"),
        read(),
        read(),
        delete,
        read(),
        put("k", "3"),
        read(),
    ];
    for batch in 1..=commands.len() {
        let mvcc = open();
        let outcomes = commands.chunks(batch).flat_map(|batch| apply(&mvcc, batch));
        let answers: Vec<_> = outcomes
            .filter_map(|outcome| match outcome {
                Some(Ok(Reply::Custom { answer, .. })) => Some(answer),
                _ => None,
            })
            .collect();
        assert_eq!(answers, ["1", "2", "2", "", "3"], "in batches of {batch}");
    }
}
