//! A release whose function for an index gives other entries than the stored ones.

use super::releases::{App, Parts, app, new_store};
use crate::bank::only;
use crate::cluster::{Cluster, TIMEOUT, id};
use quorate_machine::testing::Harness;
use quorate_machine::{
    Client, Error, Index, Machines, Proposer, Schema, State, StateMachine, Table,
};
use quorate_seams::Seams;
use quorate_store::{RangeRequest, SharedStore, Store};
use quorate_test_support::{eventually, soon};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

const USERS: Table<u8, String> = Table::new("users");
const EMAILS: [&str; 4] = ["ada@a", "bob@a", "Eve@a", "eve@a"];
static CALLS: AtomicUsize = AtomicUsize::new(0);

const EXACT: u8 = 0;
const CASELESS: u8 = 1;
/// Another function with the results of [`EXACT`].
const COUNTING: u8 = 2;

/// Adds the user with this number.
struct Users<const FUNCTION: u8>;

impl<const FUNCTION: u8> Users<FUNCTION> {
    const BY_EMAIL: Index<u8, String, String> = match FUNCTION {
        EXACT => USERS.unique_index("email", String::clone),
        CASELESS => USERS.unique_index("email", |email| email.to_lowercase()),
        _ => USERS.unique_index("email", |email| {
            CALLS.fetch_add(1, Ordering::Relaxed);
            email.clone()
        }),
    };
}

impl<const FUNCTION: u8> Parts for Users<FUNCTION> {
    fn schema<M: StateMachine<Value = ()>>(schema: &mut Schema<M>) {
        schema.index(Self::BY_EMAIL);
    }

    fn apply(state: &mut State<'_>, number: u8) {
        state.table(USERS).insert(&number, &EMAILS[usize::from(number)].to_owned());
    }
}

fn client<const FUNCTION: u8>(
    process: &Machines,
    store: &SharedStore,
    leader: &Arc<dyn Proposer>,
) -> Client<App<Users<FUNCTION>>> {
    process
        .client(store.clone(), leader.clone(), &Seams::system())
        .unwrap()
        .activation_timeout(TIMEOUT)
}

async fn find<const FUNCTION: u8>(
    client: &Client<App<Users<FUNCTION>>>,
    email: &str,
) -> Result<Option<u8>, Error> {
    Ok(client.index(Users::<FUNCTION>::BY_EMAIL).get(email).await?.map(|(number, _)| number))
}

async fn add<const FUNCTION: u8>(
    client: &Client<App<Users<FUNCTION>>>,
    numbers: impl IntoIterator<Item = u8>,
) {
    for number in numbers {
        client.execute(number).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn the_index_is_built_again_once_and_a_former_leader_does_not_build_it_back() {
    let store = new_store();
    let old = only(app::<Users<EXACT>>());
    let new = only(app::<Users<CASELESS>>());
    let leader = old.in_memory(store.clone()).await.unwrap();
    add(&client::<EXACT>(&old, &store, &leader), 0..3).await;
    let follower = client::<CASELESS>(&new, &store, &leader).activation_timeout(Duration::ZERO);
    assert!(matches!(find(&follower, "eve@a").await, Err(Error::NotReady { .. })));
    drop((leader, follower));

    let leader = new.in_memory(store.clone()).await.unwrap();
    let users = client::<CASELESS>(&new, &store, &leader);
    assert_eq!(find(&users, "eve@a").await.unwrap(), Some(2));
    assert!(matches!(users.execute(3).await, Err(Error::Duplicate { .. })));
    drop((leader, users));

    let leader = old.in_memory(store.clone()).await.unwrap();
    let former = client::<EXACT>(&old, &store, &leader).activation_timeout(Duration::ZERO);
    let is_refused = async || {
        former.execute(3).await.is_err_and(|it| it.to_string().contains("upgrade the processes"))
    };
    eventually("the former leader refuses", is_refused).await;
    assert_eq!(find(&client::<CASELESS>(&new, &store, &leader), "eve@a").await.unwrap(), Some(2));
    drop((leader, former));

    let rolled_back = only(app::<Users<EXACT>>());
    let leader = rolled_back.in_memory(store.clone()).await.unwrap();
    assert_eq!(
        find(&client::<EXACT>(&rolled_back, &store, &leader), "Eve@a").await.unwrap(),
        Some(2)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_release_hands_the_lead_to_the_one_that_has_built_the_index_again() {
    let old = [(); 3].map(|()| only(app::<Users<EXACT>>()));
    let mut cluster = Cluster::start(&old.each_ref()).await;
    cluster.reaches_version_7().await;
    for at in 0..3 {
        let users = cluster.client::<App<Users<EXACT>>>(at);
        add(&users, [2]).await;
        assert_eq!(find(&users, "Eve@a").await.unwrap(), Some(2));
    }
    cluster.restart(0, &only(app::<Users<CASELESS>>())).await.unwrap();
    let hand_over = async |to| {
        cluster.member(cluster.leader().await).transfer_leadership(id(to)).await;
    };
    eventually("the new release leads", async || {
        hand_over(0).await;
        cluster.leader().await == 0
    })
    .await;
    let users = cluster.client::<App<Users<CASELESS>>>(0);
    assert_eq!(find(&users, "eve@a").await.unwrap(), Some(2));

    let term = cluster.member(0).status().term;
    eventually("another term", async || {
        hand_over(1).await;
        cluster.member(0).status().term > term
    })
    .await;
    add(&users, [0]).await;
    assert_eq!(find(&users, "ada@a").await.unwrap(), Some(0));
}

#[tokio::test]
async fn a_build_that_has_agreed_checks_the_rows_that_another_has_written_since() {
    let store = new_store();
    let old = only(app::<Users<EXACT>>());
    let new = only(app::<Users<CASELESS>>());
    let leader = old.in_memory(store.clone()).await.unwrap();
    add(&client::<EXACT>(&old, &store, &leader), 0..2).await;
    assert_eq!(find(&client::<CASELESS>(&new, &store, &leader), "bob@a").await.unwrap(), Some(1));
    add(&client::<EXACT>(&old, &store, &leader), [2]).await;
    drop(leader);

    let leader = new.in_memory(store.clone()).await.unwrap();
    let users = client::<CASELESS>(&new, &store, &leader);
    eventually("the row is found", async || find(&users, "eve@a").await.unwrap()).await;
}

#[tokio::test]
async fn a_build_that_agrees_compares_once_and_builds_nothing() {
    let store = new_store();
    let old = only(app::<Users<EXACT>>());
    let leader = old.in_memory(store.clone()).await.unwrap();
    add(&client::<EXACT>(&old, &store, &leader), 0..3).await;
    let entries = async || {
        store.range(RangeRequest::prefix("/quorate/machines/app/indexes/")).await.unwrap().kvs
    };
    let before = entries().await;
    for _ in 0..3 {
        let process = only(app::<Users<COUNTING>>());
        assert_eq!(
            find(&client::<COUNTING>(&process, &store, &leader), "Eve@a").await.unwrap(),
            Some(2)
        );
    }
    assert_eq!(CALLS.load(Ordering::Relaxed), 3);
    assert_eq!(entries().await, before);
}

#[tokio::test]
async fn waiting_for_the_schema_compares_the_indexes() {
    let store = new_store();
    let old = only(app::<Users<EXACT>>());
    let new = only(app::<Users<CASELESS>>());
    let leader = old.in_memory(store.clone()).await.unwrap();
    add(&client::<EXACT>(&old, &store, &leader), 0..2).await;
    soon(client::<CASELESS>(&new, &store, &leader).wait_for_schema()).await.unwrap();
}

#[test]
fn the_harness_finds_a_changed_function_too() {
    let mut old = Harness::new(app::<Users<EXACT>>());
    old.execute(2).unwrap().unwrap();
    let mut new = old.upgrade(app::<Users<CASELESS>>());
    new.settle().unwrap();
    assert!(matches!(new.execute(3), Err(Error::Duplicate { .. })));
}
