//! Index builds and migrations, step by step.

use super::jobs::{
    Alarm, BARE, BY_NAME, BY_QUEUE, BY_TAG, Command, INDEXED, JOBS, Jobs, MIGRATED, ONLINE, RUNG,
    insert, job, named, remove,
};
use quorate_machine::testing::Harness;
use quorate_machine::{Error, Index, Machines, Migration, Schema, State, StateMachine, Table};
use std::time::Duration;

fn with<const RELEASE: u8>(commands: impl IntoIterator<Item = Command>) -> Harness<Jobs<RELEASE>> {
    let mut jobs = Harness::new(Jobs);
    for command in commands {
        jobs.execute(command).unwrap().unwrap();
    }
    jobs
}

fn take() -> Command {
    Command::Take("a".into())
}

#[test]
fn a_loop_that_moves_rows_ahead_in_its_index_visits_each_once() {
    let jobs = with::<INDEXED>([insert(0..3, &job("a", 0)), Command::Boost("a".into())]);
    assert_eq!(jobs.rows(JOBS), [0, 1, 2].map(|id| (id, job("a", 1))));
}

#[test]
fn an_undeclared_index_is_refused_with_the_cause() {
    let error = with::<BARE>([]).execute(take()).unwrap_err().to_string();
    assert!(error.contains(r#"the index "queue" of the table "jobs" is not declared"#), "{error}");
}

#[test]
fn long_index_keys_do_not_stop_a_build_and_stay_distinct() {
    let long = |end| "n".repeat(5000) + end;
    let rows = [insert([1], &named(&long("a"))), insert([2], &named(&long("b")))];
    let mut jobs = with::<BARE>(rows).upgrade(Jobs::<INDEXED>);
    jobs.settle().unwrap();
    for (end, id) in [("a", Some(1)), ("b", Some(2)), ("c", None)] {
        assert_eq!(jobs.read(|state| state.index(BY_NAME).get(&long(end))).map(|row| row.0), id);
    }
    assert!(matches!(jobs.execute(insert([3], &named(&long("a")))), Err(Error::Duplicate { .. })));
    assert!(jobs.execute(Command::Take(long("a"))).unwrap_err().is_invalid_input());
    jobs.execute(remove(1)).unwrap().unwrap();
    assert_eq!(jobs.read(|state| state.index(BY_NAME).prefix("nn").count()), 1);
}

#[test]
fn a_unique_build_names_two_equal_rows_and_goes_on_once_either_is_gone() {
    for (removed, kept) in [(3, 8), (8, 3)] {
        let mut jobs = with::<BARE>([insert([3, 8], &named("twin"))]).upgrade(Jobs::<INDEXED>);
        let Err(Error::Stuck { reason, .. }) = jobs.settle() else { panic!("it was built") };
        assert!(reason.contains("the row 8: the index is unique, but the row 3"), "{reason}");
        assert!(jobs.read(|state| state.has_index(BY_TAG) && !state.has_index(BY_NAME)));
        jobs.execute(remove(removed)).unwrap().unwrap();
        jobs.settle().unwrap();
        assert_eq!(
            jobs.read(|state| state.index(BY_NAME).get("twin")),
            Some((kept, named("twin")))
        );
    }
}

#[test]
fn a_unique_index_takes_no_duplicate_while_it_is_built() {
    let rows = [insert(0..600, &job("a", 0)), insert([600], &named("last"))];
    let mut jobs = with::<BARE>(rows).upgrade(Jobs::<INDEXED>);
    for id in [0, 599, 700] {
        let refused = jobs.execute(insert([id], &named("last")));
        assert!(matches!(refused, Err(Error::NotReady { .. })), "{id}: {refused:?}");
    }
    // These add no key to the index.
    jobs.execute(insert([600], &named("last"))).unwrap().unwrap();
    jobs.execute(insert([701], &job("a", 0))).unwrap().unwrap();
    jobs.settle().unwrap();
    assert!(matches!(jobs.execute(insert([700], &named("last"))), Err(Error::Duplicate { .. })));
}

#[test]
fn a_stuck_unique_build_admits_only_the_writes_that_mend_it() {
    let mut jobs = with::<BARE>([insert([3, 8], &named("twin"))]).upgrade(Jobs::<INDEXED>);
    jobs.settle().unwrap_err();
    assert!(matches!(jobs.execute(insert([9], &named("new"))), Err(Error::Stuck { .. })));
    jobs.execute(insert([8], &named("renamed"))).unwrap().unwrap();
    jobs.settle().unwrap();
    jobs.execute(insert([9], &named("new"))).unwrap().unwrap();
}

#[test]
fn a_build_ends_although_rows_are_appended_faster_than_it_runs() {
    let mut jobs = with::<BARE>([insert(0..300, &job("a", 0))]).upgrade(Jobs::<INDEXED>);
    for first in [300, 600] {
        assert!(matches!(jobs.execute(take()), Err(Error::NotReady { .. })));
        jobs.execute(insert(first..first + 300, &job("a", 0))).unwrap().unwrap();
        jobs.step().unwrap();
    }
    assert_eq!(jobs.read(|state| state.index(BY_QUEUE).iter().count()), 900);
}

#[test]
fn a_migration_waits_for_its_version_and_holds_back_commands_and_timers() {
    let set = Command::Set(vec![Alarm::Plain(1)], Duration::ZERO);
    let mut jobs = with::<INDEXED>([insert(0..300, &job("a", 0)), set]).upgrade(Jobs::<MIGRATED>);
    jobs.settle().unwrap();
    assert_eq!(jobs.row(JOBS, &0), Some(job("a", 0)));
    assert!(jobs.read(|state| state.has_index(BY_TAG) && !state.has_index(BY_QUEUE)));

    jobs.activate(2);
    jobs.step().unwrap();
    assert_eq!([0, 299].map(|id| jobs.row(JOBS, &id).unwrap().priority), [1, 0]);
    assert!(matches!(jobs.execute(remove(0)), Err(Error::NotReady { .. })));
    jobs.advance(Duration::ZERO).unwrap();
    assert_eq!(jobs.rows(RUNG), []);

    jobs.settle().unwrap();
    jobs.advance(Duration::ZERO).unwrap();
    assert_eq!(jobs.rows(RUNG).len(), 1);
    assert_eq!(jobs.read(|state| state.index(BY_QUEUE).get_all(&("a".to_owned(), 1)).count()), 300);
    assert!(!jobs.read(|state| state.has_index(BY_TAG)));
}

#[test]
fn a_new_cluster_has_nothing_to_migrate() {
    let mut jobs = with::<MIGRATED>([insert([1], &job("a", 0))]);
    assert!(!jobs.step().unwrap());
    assert_eq!(jobs.row(JOBS, &1), Some(job("a", 0)));
}

#[test]
fn an_online_migration_stops_at_a_panic_until_a_command_mends_the_row() {
    let rows = [insert(0..3, &job("a", 0)), insert([1], &job("a", 255))];
    let mut jobs = with::<BARE>(rows).upgrade(Jobs::<ONLINE>);
    jobs.activate(2);
    let error = jobs.settle().unwrap_err().to_string();
    assert!(error.contains("at the row 1: it panicked: the priority is too high"), "{error}");
    assert!(!jobs.read(|state| state.has_migrated("raise")));
    jobs.execute(insert([1], &job("a", 0))).unwrap().unwrap();
    jobs.settle().unwrap();
    assert!(jobs.read(|state| state.has_migrated("raise")));
    assert_eq!(jobs.rows(JOBS), [0, 1, 2].map(|id| (id, job("a", 1))));
}

/// Takes over the map of [`Jobs`], and ranks its keys by an index that does not exist yet.
struct Ranks<const VERSION: u32>;

const BY_LENGTH: Index<String, usize, usize> = Table::map().index("length", |length| *length);
const RANKS: Table<(usize, String, bool), ()> = Table::new("ranks");

impl<const VERSION: u32> StateMachine for Ranks<VERSION> {
    const NAME: &'static str = "jobs";
    const VERSION: u32 = VERSION;
    type Command = ();
    type Response = ();
    type Rejection = ();
    type Value = usize;

    fn schema(schema: &mut Schema<Self>) {
        let rank = Migration::new("rank", Table::map(), |state, key, length: usize| {
            let shorter = state.index(BY_LENGTH).range(..length).count();
            state.table(RANKS).insert(&(shorter, key, false), &());
        });
        let mark = Migration::new("mark", RANKS, |state, (rank, key, _), ()| {
            state.table(RANKS).insert(&(rank, key, true), &());
        });
        schema.index(BY_LENGTH).migration(3, mark).migration(2, rank);
    }

    fn apply(&self, _: &mut State<'_, usize>, (): ()) -> Result<(), ()> {
        Ok(())
    }
}

#[test]
fn the_map_has_ranges_indexes_and_migrations_that_run_in_order() {
    let jobs = with::<BARE>(["b", "a", "ab"].map(|key| Command::Put(key.into())));
    assert_eq!(jobs.read(|state| state.range(..="a").next_back()), Some(("a".into(), 1)));
    let mut ranks = jobs.upgrade(Ranks::<3>);
    ranks.activate(3);
    ranks.settle().unwrap();
    assert_eq!(ranks.read(|state| state.table(RANKS).prefix(&0).count()), 4);
    assert_eq!(ranks.read(|state| state.table(RANKS).prefix(&(2, "ab".to_owned())).count()), 2);
}

#[test]
fn a_migration_beyond_the_machines_version_is_refused_at_the_start() {
    let mut machines = Machines::default();
    machines.add(Ranks::<2>);
    assert!(machines.check().unwrap_err().to_string().contains("raise VERSION"));
}
