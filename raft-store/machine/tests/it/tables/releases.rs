//! A second release with other types: its keys, and a trial of its migrations.

use crate::bank::only;
use crate::cluster::{Cluster, TIMEOUT};
use quorate_codec::Key;
use quorate_machine::testing::{Determinism, Harness};
use quorate_machine::{
    Client, Error, Index, Machines, Migration, Schema, State, StateMachine, Table,
};
use quorate_seams::Seams;
use quorate_store::{MemoryStore, RangeRequest, SharedStore, Txn};
use quorate_test_support::soon;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::marker::PhantomData;

/// A release that consists of two functions. Its commands are numbers.
pub(super) trait Parts: Send + Sync + 'static {
    const VERSION: u32 = 1;

    fn schema<M: StateMachine<Value = ()>>(_: &mut Schema<M>) {}

    fn apply(state: &mut State<'_>, number: u8);
}

pub(super) struct App<P>(PhantomData<P>);

pub(super) fn app<P>() -> App<P> {
    App(PhantomData)
}

impl<P: Parts> StateMachine for App<P> {
    const NAME: &'static str = "app";
    const VERSION: u32 = P::VERSION;
    type Command = u8;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        P::schema(schema);
    }

    fn since(_: &u8) -> u32 {
        1
    }

    fn apply(&self, state: &mut State<'_>, number: u8) -> Result<(), ()> {
        P::apply(state, number);
        Ok(())
    }
}

pub(super) async fn start<P: Parts>(store: &SharedStore) -> Result<Client<App<P>>, Error> {
    let machines: Machines = only(app::<P>());
    let proposer = machines.in_memory(store.clone()).await?;
    machines.client(store.clone(), proposer, &Seams::system())
}

pub(super) fn new_store() -> SharedStore {
    MemoryStore::new(Seams::system().clock)
}

/// Deposits into the account 7.
struct Accounts<K, const VERSION: u32, const IS_DECLARED: bool>(PhantomData<K>);

impl<K: Key + From<u8>, const VERSION: u32, const IS_DECLARED: bool> Parts
    for Accounts<K, VERSION, IS_DECLARED>
{
    const VERSION: u32 = VERSION;

    fn schema<M: StateMachine<Value = ()>>(schema: &mut Schema<M>) {
        if IS_DECLARED {
            schema.table(Table::<K, u8>::new("balances"));
        }
    }

    fn apply(state: &mut State<'_>, deposit: u8) {
        let balances = state.table(Table::<K, u8>::new("balances"));
        balances.insert(&K::from(7), &(balances.get(&K::from(7)).unwrap_or(0) + deposit));
    }
}

#[test]
fn a_widened_key_fails_the_command_until_a_migration_has_moved_the_rows() {
    const WIDE: Table<u64, u8> = Table::new("balances-2");
    struct Moved;

    impl Parts for Moved {
        const VERSION: u32 = 2;

        fn schema<M: StateMachine<Value = ()>>(schema: &mut Schema<M>) {
            const NARROW: Table<u32, u8> = Table::new("balances");
            let widen = Migration::new("widen", NARROW, |state, account, balance| {
                state.table(NARROW).delete(&account);
                state.table(WIDE).insert(&u64::from(account), &balance);
            });
            schema.migration(2, widen);
        }

        fn apply(_: &mut State<'_>, _: u8) {}
    }

    let mut old = Harness::new(app::<Accounts<u32, 1, false>>());
    old.execute(100).unwrap().unwrap();
    let mut new = old.upgrade(app::<Accounts<u64, 2, false>>());
    let error = new.execute(1).unwrap_err().to_string();
    assert!(error.contains("stored as u32, but this release has u64"), "{error}");
    assert!(error.contains("`Migration`"), "{error}");
    let mut moved = new.upgrade(app::<Moved>());
    moved.activate(2);
    moved.settle().unwrap();
    assert_eq!(moved.rows(WIDE), [(7, 100)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_declares_other_keys_is_refused_before_it_publishes_its_version() {
    let old = only(app::<Accounts<u32, 1, false>>());
    let mut cluster = Cluster::start(&[&old]).await;
    cluster.client::<App<Accounts<u32, 1, false>>>(0).execute(100).await.unwrap().unwrap();
    let refused = cluster.restart(0, &only(app::<Accounts<i32, 2, true>>())).await;
    assert!(matches!(refused, Err(Error::Incompatible { .. })), "{refused:?}");
    cluster.restart(0, &old).await.unwrap();
    assert_eq!(cluster.client::<App<Accounts<u32, 1, false>>>(0).version().await.unwrap(), 1);
}

macro_rules! statuses {
    ($($name:ident { $($variant:ident),* })*) => { $(
        #[derive(Clone, Debug, PartialEq, Eq, Key, Serialize, Deserialize)]
        #[key(crate = "quorate_codec")]
        enum $name { $($variant),* }
    )* };
}

statuses! {
    Status { Waiting, Done, Running }
    Inserted { Waiting, Failed, Done, Running }
    Appended { Waiting, Done, Running, Failed }
}

/// The job 0 is done, and all others are running.
struct Jobs<S>(PhantomData<S>);

impl<S: Key> Jobs<S> {
    const BY_STATUS: Index<u8, S, S> = Table::new("jobs").index("status", S::clone);

    fn status(job: u8) -> S {
        serde_json::from_value(json!(if job == 0 { "Done" } else { "Running" })).unwrap()
    }
}

impl<S: Key> Parts for Jobs<S> {
    fn schema<M: StateMachine<Value = ()>>(schema: &mut Schema<M>) {
        schema.index(Self::BY_STATUS);
    }

    fn apply(state: &mut State<'_>, job: u8) {
        state.table(Table::<u8, S>::new("jobs")).insert(&job, &Self::status(job));
        state.table(Table::<S, u8>::new("latest")).insert(&Self::status(job), &job);
    }
}

/// The same without a table that has the status as its key.
struct Indexed<S>(PhantomData<S>);

impl<S: Key> Parts for Indexed<S> {
    fn schema<M: StateMachine<Value = ()>>(schema: &mut Schema<M>) {
        Jobs::<S>::schema(schema);
    }

    fn apply(state: &mut State<'_>, job: u8) {
        state.table(Table::<u8, S>::new("jobs")).insert(&job, &Jobs::<S>::status(job));
        assert_eq!(state.index(Jobs::<S>::BY_STATUS).get(&Jobs::<S>::status(job)).unwrap().0, job);
    }
}

#[test]
fn an_index_is_built_again_only_if_a_variant_has_moved() {
    let mut old = Harness::new(app::<Indexed<Status>>());
    old.execute(0).unwrap().unwrap();
    old.execute(1).unwrap().unwrap();
    let mut appended = old.upgrade(app::<Indexed<Appended>>());
    assert!(!appended.step().unwrap());
    let mut inserted = appended.upgrade(app::<Indexed<Inserted>>());
    let error = inserted.execute(0).unwrap_err();
    assert!(error.is_transient() && error.to_string().contains("`Failed` has moved"), "{error}");
    inserted.settle().unwrap();
    let done = inserted
        .read(|state| Vec::from_iter(state.index(Jobs::BY_STATUS).get_all(&Inserted::Done)));
    assert_eq!(done, [(0, Inserted::Done)]);
}

/// The catalog as release 0.4.0 reads and writes it.
#[derive(Serialize, Deserialize)]
struct EarlierCatalog {
    indexes: BTreeMap<String, EarlierIndex>,
    migrations: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
struct EarlierIndex {
    unique: bool,
    phase: String,
}

#[tokio::test]
async fn an_index_without_a_record_is_checked_by_its_rows_and_then_disowned_by_release_0_4() {
    const CATALOG: &str = "/quorate/machines/app/schema";
    let store = new_store();
    let catalog = async || -> EarlierCatalog {
        let stored = store.range(RangeRequest::key(CATALOG)).await.unwrap();
        quorate_codec::from_slice(&stored.kvs[0].value).unwrap()
    };
    let old = start::<Indexed<Status>>(&store).await.unwrap();
    old.execute(0).await.unwrap().unwrap();
    old.execute(1).await.unwrap().unwrap();
    drop(old);
    assert!(!catalog().await.indexes["jobs/status"].unique);
    store.txn(Txn::put(CATALOG, quorate_codec::to_vec(&catalog().await).unwrap())).await.unwrap();

    let new = start::<Indexed<Inserted>>(&store).await.unwrap().activation_timeout(TIMEOUT);
    let done = new.index(Jobs::BY_STATUS).get_all(&Inserted::Done).await.unwrap();
    assert_eq!(done.rows, [(0, Inserted::Done)]);
    // That release drops an index whose record differs from its own in this flag.
    assert!(catalog().await.indexes["jobs/status"].unique);
}

#[test]
fn check_upgrade_passes_a_variant_at_the_end_and_finds_one_that_has_moved() {
    let old = app::<Jobs<Status>>;
    Determinism::new(app::<Jobs<Appended>>).check_upgrade(old(), [0, 1], [2]).unwrap();
    Determinism::new(app::<Jobs<Inserted>>).check_upgrade(old(), [0, 1], [2]).unwrap_err();
}

const PRICES: Table<u16, u8> = Table::new("prices");

/// Gives 600 items a price of 1, but the last one that of the command. Version 2 doubles them.
struct Prices<const VERSION: u32>;

impl<const VERSION: u32> Parts for Prices<VERSION> {
    const VERSION: u32 = VERSION;

    fn schema<M: StateMachine<Value = ()>>(schema: &mut Schema<M>) {
        let double = Migration::new("double", PRICES, |state, item, price| {
            state.table(PRICES).insert(&item, &price.checked_mul(2).expect("too expensive"));
        });
        if VERSION == 2 {
            schema.migration(2, double);
        }
    }

    fn apply(state: &mut State<'_>, price: u8) {
        for item in 0..600 {
            state.table(PRICES).insert(&item, &if item == 599 { price } else { 1 });
        }
    }
}

async fn try_and_activate(new: &Client<App<Prices<2>>>) {
    new.execute(200).await.unwrap().unwrap();
    let error = new.dry_run().await.unwrap_err().to_string();
    assert!(error.contains("at the row 599: it panicked: too expensive"), "{error}");
    new.execute(100).await.unwrap().unwrap();
    new.dry_run().await.unwrap();
    assert_eq!(new.version().await.unwrap(), 1);
    assert_eq!(new.table(PRICES).get(&599).await.unwrap(), Some(100));

    new.activate_version().await.unwrap();
    soon(new.wait_for_schema()).await.unwrap();
    assert_eq!(new.table(PRICES).get(&599).await.unwrap(), Some(200));
}

#[tokio::test]
async fn a_version_is_held_tried_and_activated_in_memory() {
    let store = new_store();
    assert_eq!(start::<Prices<1>>(&store).await.unwrap().hold_version().await.unwrap(), 1);
    try_and_activate(&start(&store).await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_outlasts_a_rollback_and_concerns_only_its_machine() {
    let old = only(app::<Prices<1>>());
    let mut new = only(app::<Prices<2>>());
    let mut cluster = Cluster::start(&[&old]).await;
    assert_eq!(cluster.client::<App<Prices<1>>>(0).hold_version().await.unwrap(), 1);
    cluster.restart(0, &new).await.unwrap();
    cluster.restart(0, &old).await.unwrap();
    new.add(crate::shop::Shop);
    cluster.restart(0, &new).await.unwrap();
    soon(cluster.client::<crate::shop::Shop>(0).wait_for_schema()).await.unwrap();
    try_and_activate(&cluster.client(0)).await;
}
