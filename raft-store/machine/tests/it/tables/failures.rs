//! Rows that cannot be read, and commands that cannot succeed.

use super::jobs::{
    Alarm, BARE, BY_NAME, BY_QUEUE, Command, INDEXED, JOBS, Jobs, RUNG, insert, job, named,
};
use crate::bank::only;
use crate::cluster::Cluster;
use quorate_encryption::{EncryptionKey, Keyring};
use quorate_machine::testing::Harness;
use quorate_machine::{Error, Index, Migration, Schema, State, StateMachine, Table};
use quorate_seams::Seams;
use quorate_store::Error as StoreError;
use quorate_test_support::eventually;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The table of jobs, with a type that their rows do not have.
const NUMBERS: Table<i32, u8> = Table::new("jobs");
const BY_NUMBER: Index<i32, u8, String> = NUMBERS.unique_index("name", u8::to_string);

/// Takes over from [`Jobs`], and runs a function for each command.
struct Script(fn(&mut State<'_, u8>));

impl StateMachine for Script {
    const NAME: &'static str = "jobs";
    const VERSION: u32 = 2;
    type Command = ();
    type Response = ();
    type Rejection = ();
    type Value = u8;

    fn schema(schema: &mut Schema<Self>) {
        schema.index(BY_NUMBER);
        schema.migration(2, Migration::new("first", NUMBERS, |_, _, _| {}).online());
        schema.migration(2, Migration::new("second", JOBS, |_, _, _| {}));
    }

    fn since((): &()) -> u32 {
        1
    }

    fn apply(&self, state: &mut State<'_, u8>, (): ()) -> Result<(), ()> {
        (self.0)(state);
        Ok(())
    }
}

/// The rows 1 and 2 of [`NUMBERS`] cannot be decoded.
fn with_bad_rows(script: fn(&mut State<'_, u8>)) -> Harness<Script> {
    let mut jobs = Harness::new(Jobs::<INDEXED>);
    jobs.execute(insert([1], &named("a"))).unwrap().unwrap();
    jobs.execute(insert([2], &named("b"))).unwrap().unwrap();
    jobs.upgrade(Script(script))
}

#[test]
fn a_command_that_has_failed_reads_its_own_writes_and_skips_bad_rows() {
    static HAS_ENDED: AtomicBool = AtomicBool::new(false);
    let mut machine = with_bad_rows(|state| {
        let numbers = state.table(NUMBERS);
        assert_eq!(numbers.get(&1), None);
        state.put("n", &1);
        assert_eq!(state.get("n"), Some(1));
        numbers.insert(&3, &30);
        assert_eq!(numbers.iter().next(), Some((3, 30)));
        state.delete("n");
        assert_eq!(state.list(""), []);
        HAS_ENDED.store(true, Ordering::Relaxed);
    });
    assert!(matches!(machine.execute(()), Err(Error::Refused { .. })));
    assert!(HAS_ENDED.load(Ordering::Relaxed));
}

#[test]
fn a_loop_that_waits_for_an_impossible_insert_is_ended() {
    static HAS_SPUN: AtomicBool = AtomicBool::new(false);
    let mut machine = Harness::new(Script(|state| {
        let key = "k".repeat(4097);
        for _ in 0..2000 {
            state.table(Table::<String, ()>::new("long")).insert(&key, &());
        }
        HAS_SPUN.store(true, Ordering::Relaxed);
    }));
    assert!(machine.execute(()).unwrap_err().to_string().contains("the limit is 4096"));
    assert!(!HAS_SPUN.load(Ordering::Relaxed));
}

#[test]
fn bad_rows_are_replaced_and_deleted_with_their_index_entries() {
    let mut machine = with_bad_rows(|state| {
        state.table(NUMBERS).insert(&1, &10);
        state.table(NUMBERS).delete(&2);
    });
    machine.execute(()).unwrap().unwrap();
    assert_eq!(machine.read(|state| Vec::from_iter(state.index(BY_NUMBER).iter())), [(1, 10)]);
}

#[test]
fn a_blocking_migration_reports_the_stuck_one_that_it_waits_for() {
    let mut machine = with_bad_rows(|_| {});
    machine.activate(2);
    machine.settle().unwrap_err();
    let error = machine.execute(()).unwrap_err();
    assert!(!error.is_transient(), "{error}");
    assert!(error.to_string().contains(r#""first" is stuck at the row 1"#), "{error}");
}

#[test]
fn the_harness_refuses_writes_that_a_member_would_refuse() {
    let mut jobs = Harness::new(Jobs::<BARE>);
    let too_many = i32::try_from(quorate_types::limits::MAX_TXN_OPS).unwrap();
    let outcome = jobs.execute(insert(0..=too_many, &job("a", 0)));
    assert!(matches!(outcome, Err(Error::Store(StoreError::TooManyOps { .. }))));
    let outcome =
        jobs.execute(insert([1], &named(&"n".repeat(quorate_types::limits::MAX_REQUEST_BYTES))));
    assert!(matches!(outcome, Err(Error::Store(StoreError::TooLarge { .. }))));
    assert_eq!(jobs.rows(JOBS), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_cannot_be_decrypted_stops_only_what_reads_it() {
    let mut encrypting = only(Jobs::<BARE>);
    let keys = Keyring::new(EncryptionKey::generate());
    encrypting.encrypt(Arc::new(keys.to_encryption()), &Seams::system());
    let mut cluster = Cluster::start(&[&encrypting]).await;
    cluster.client::<Jobs<BARE>>(0).execute(insert([1], &named("a"))).await.unwrap().unwrap();

    cluster.restart(0, &only(Jobs::<INDEXED>)).await.unwrap();
    let jobs = cluster.client::<Jobs<INDEXED>>(0);
    let alarms = vec![Alarm::PanicsWithoutJobs, Alarm::Plain(1)];
    jobs.execute(Command::Set(alarms, Duration::ZERO)).await.unwrap().unwrap();
    let has_rung = async |place: u64| jobs.table(RUNG).get(&place).await.unwrap().is_some();
    eventually("the timer that reads no job", async || has_rung(0).await).await;
    let error = jobs.index(BY_NAME).get("a").await.unwrap_err();
    assert!(
        matches!(&error, Error::Stuck { reason, .. } if reason.contains("no encryption keys")),
        "{error}"
    );

    jobs.execute(insert([1], &job("a", 0))).await.unwrap().unwrap();
    eventually("the postponed timer", async || has_rung(1).await).await;
    assert!(jobs.index(BY_QUEUE).get(&("a".to_owned(), 0)).await.unwrap().is_some());
}
