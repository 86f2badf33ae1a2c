//! Commands, queries and watches: the same in memory and on a member.

use crate::bank::{Bank, Command, Overdrawn, deposit, only, transfer};
use crate::cluster::Cluster;
use futures::StreamExt;
use quorate_machine::{Client, Error, Event, Machines, RequestId, State, StateMachine};
use quorate_seams::{Seams, spawn};
use quorate_store::{Certainty, Error as StoreError, MemoryStore, RangeRequest, Store, Txn};
use quorate_test_support::soon;
use std::collections::BTreeMap;
use std::sync::Arc;

fn store() -> Arc<MemoryStore> {
    MemoryStore::new(Seams::system().clock)
}

async fn in_memory(store: &Arc<MemoryStore>) -> Client<Bank<1>> {
    let machines = only(Bank::<1>);
    let proposer = machines.in_memory(store.clone()).await.unwrap();
    machines.client(store.clone(), proposer, &Seams::system()).unwrap()
}

async fn on_both(test: impl AsyncFn(Client<Bank<1>>)) {
    test(in_memory(&store()).await).await;
    let cluster = Cluster::start(&[&only(Bank::<1>)]).await;
    test(cluster.client(0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_reads_its_own_writes() {
    on_both(async |bank| {
        for (account, amount) in [("a1", 1), ("a2", 20), ("a3", 300), ("b", 4000)] {
            assert_eq!(bank.execute(deposit(account, amount)).await.unwrap(), Ok(amount));
        }
        assert_eq!(bank.execute(transfer("a2", "a2", 5)).await.unwrap(), Ok(20));
        assert_eq!(bank.execute(Command::Rotate).await.unwrap(), Ok(1020));
        let expected = [("a0", 1000), ("a2", 20), ("a3", 300)].map(|(k, v)| (k.to_owned(), v));
        assert_eq!(bank.list("a").await.unwrap(), BTreeMap::from(expected));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejection_and_a_panic_have_no_effect() {
    on_both(async |bank| {
        assert_eq!(bank.execute(transfer("a", "b", 7)).await.unwrap(), Err(Overdrawn { by: 7 }));
        let error = bank.execute(Command::Panic).await.unwrap_err();
        let expected =
            "the machine \"bank\" panicked, so the command had no effect: division by zero";
        assert_eq!((&*error.to_string(), error.certainty()), (expected, Certainty::DefinitelyNot));
        assert!(bank.list("").await.unwrap().is_empty());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_never_see_half_a_command() {
    on_both(async |bank| {
        bank.execute(deposit("a", 100)).await.unwrap().unwrap();
        let pay = |bank: Client<Bank<1>>| async move { bank.execute(transfer("a", "b", 1)).await };
        let payments: Vec<_> = (0..100).map(|_| spawn(pay(bank.clone()))).collect();
        for payment in payments {
            let balances = bank.get_many(&["a", "b"]).await.unwrap();
            assert_eq!(balances.into_iter().flatten().sum::<u64>(), 100);
            payment.join().await.unwrap().unwrap().unwrap();
        }
        assert_eq!(bank.get("b").await.unwrap(), Some(100));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_reports_only_the_state() {
    on_both(async |bank| {
        let mut watch = bank.watch("");
        assert!(matches!(soon(watch.next()).await, Some(Ok(Event::Synced(_)))));
        for sum in [5, 10] {
            bank.execute_once(bank.request_id(), deposit("a", 5)).await.unwrap().unwrap();
            let Some(Ok(Event::Put(entry))) = soon(watch.next()).await else { panic!("no put") };
            assert_eq!((&*entry.key, entry.value), ("a", sum));
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_gets_its_first_answer() {
    on_both(async |bank| {
        let (rejected, accepted) = (bank.request_id(), bank.request_id());
        let stored = serde_json::to_value(accepted).unwrap();
        let accepted: RequestId = serde_json::from_value(stored).unwrap();
        for _ in 0..2 {
            let answer = bank.execute_once(rejected, transfer("a", "b", 1)).await.unwrap();
            assert_eq!(answer, Err(Overdrawn { by: 1 }));
            assert_eq!(bank.execute_once(accepted, deposit("a", 5)).await.unwrap(), Ok(5));
        }
        assert_eq!(bank.get_many(&["a", "b"]).await.unwrap(), [Some(5), None]);
    })
    .await;
}

#[tokio::test]
async fn a_command_is_applied_once_after_a_lost_response() {
    let store = store();
    let bank = in_memory(&store).await;
    bank.execute(deposit("a", 1)).await.unwrap().unwrap();
    store.fail_next_after_applying(StoreError::Timeout);
    assert_eq!(bank.execute_once(bank.request_id(), deposit("a", 10)).await.unwrap(), Ok(11));
    store.fail_next_after_applying(StoreError::Timeout);
    assert_eq!(bank.execute(deposit("a", 100)).await.unwrap(), Ok(111));
    assert_eq!(bank.execute(deposit("a", 1000)).await.unwrap(), Ok(1111));
}

#[tokio::test]
async fn two_proposers_on_one_store_see_the_commands_of_each_other() {
    let store = store();
    let banks = [in_memory(&store).await, in_memory(&store).await];
    for (sum, bank) in (1..=4).zip(banks.iter().cycle()) {
        assert_eq!(bank.execute(deposit("a", 1)).await.unwrap(), Ok(sum));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_bytes_are_refused_with_a_reason() {
    let cluster = Cluster::start(&[&only(Bank::<1>)]).await;
    let (member, bank) = (cluster.member(0), cluster.client::<Bank<1>>(0));
    member.txn(Txn::put("/quorate/machines/bank/state/a", "text")).await.unwrap();
    for error in
        [bank.execute(deposit("a", 1)).await.unwrap_err(), bank.get("a").await.unwrap_err()]
    {
        assert!(error.to_string().contains("\"/quorate/machines/bank/state/a\""), "{error}");
    }
    let before = member.status().revision;
    for command in [&b""[..], b"deposit", b"\0\0\0\0\x01\0\0\0\x01{", b"\0\0\0\0\x09\0\0\0\x09{}"] {
        assert_eq!(member.execute("bank", command).await.unwrap().revision, before);
    }
    assert_eq!(bank.execute(deposit("b", 1)).await.unwrap(), Ok(1));
}

#[tokio::test]
async fn mistakes_of_set_up_are_errors() {
    struct Misnamed;
    impl StateMachine for Misnamed {
        const NAME: &'static str = "bank/state";
        type Command = ();
        type Response = ();
        type Rejection = ();
        type Value = ();
        fn apply(&self, _: &mut State<'_, ()>, (): ()) -> Result<(), ()> {
            Ok(())
        }
    }
    let mut twice = only(Bank::<1>);
    twice.add(Bank::<2>);
    for (machines, why) in
        [(twice, "same name"), (only(Bank::<0>), "at least 1"), (only(Misnamed), "lower-case")]
    {
        let error = machines.check().unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
    let (none, store) = (Machines::default(), store());
    let proposer = none.in_memory(store.clone()).await.unwrap();
    assert_eq!(store.status().revision.0, 1, "nothing is written without machines");
    let client = none.client::<Bank<1>>(store, proposer, &Seams::system());
    assert!(matches!(client, Err(Error::NotRegistered { machine: "bank" })));
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_with_one_idempotency_key_are_applied_once() {
    on_both(async |bank| {
        for (key, balance) in [("ada/1", 5), ("ada/2", 10), ("ada/1", 5), ("", 15)] {
            let answer = bank.execute_once(bank.idempotency_key(key), deposit("a", 5)).await;
            assert_eq!(answer.unwrap(), Ok(balance));
        }
        // Other releases must derive the same id: it is the beginning of the SHA-256.
        let id = String::from(bank.idempotency_key("abc"));
        assert!(id.starts_with("ba7816bf8f01cfea414140de5dae2223-"), "{id}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn serializable_reads_need_no_majority() {
    let mut cluster = Cluster::start(&[&only(Bank::<1>); 3]).await;
    let bank = cluster.client::<Bank<1>>(0);
    bank.execute_once(bank.request_id(), deposit("a", 5)).await.unwrap().unwrap();
    cluster.agrees().await;
    cluster.stop(1).await;
    cluster.stop(2).await;
    let local = bank.serializable();
    assert_eq!(local.get("a").await.unwrap(), Some(5));
    assert_eq!(local.get_many(&["b", "a"]).await.unwrap(), [None, Some(5)]);
    assert_eq!(local.list("").await.unwrap().len(), 1);
}

/// Stores the square root of its command.
struct Root;

impl StateMachine for Root {
    const NAME: &'static str = "root";
    type Command = f64;
    type Response = ();
    type Rejection = ();
    type Value = f64;

    fn apply(&self, state: &mut State<'_, f64>, square: f64) -> Result<(), ()> {
        state.put("root", &square.sqrt());
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_value_is_refused() {
    let cluster = Cluster::start(&[&only(Root)]).await;
    let root = cluster.client::<Root>(0);
    root.execute(4.0).await.unwrap().unwrap();
    let error = root.execute(-1.0).await.unwrap_err();
    assert!(
        matches!(&error, Error::Refused { reason, .. } if reason.contains("state/root")),
        "{error}"
    );
    assert_eq!(root.get("root").await.unwrap(), Some(2.0));
    assert_eq!(cluster.count("/quorate/machine-versions/active/root").await, 1);
    // Leaders of release 0.5 refuse such values only if every member has published these marks.
    let published = RangeRequest::key("/quorate/machine-versions/members/1");
    let published = cluster.member(0).range(published).await.unwrap().kvs.remove(0).value;
    assert_eq!(published, r#"{"/exact":0,"/read-back":0,"Quorate 0.6 or later":7,"root":1}"#);
}
