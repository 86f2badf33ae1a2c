//! Commands whose answers are lost, or whose first attempts are delayed.

use crate::bank::only;
use bytes::Bytes;
use futures::future::join_all;
use quorate_machine::{
    Client, Error, OpenTables, Proposer, State, StateMachine, Table, TableMachine,
};
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_seams::{RuntimeClock, Seams, timeout};
use quorate_store::{Certainty, Error as StoreError, MemoryStore, RangeRequest, SharedStore, Txn};
use quorate_types::Revision;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

const BALANCE: Table<(), i64> = Table::new("balance");
const CLUSTER_VERSION: &str = "/quorate/machine-versions/active/Quorate 0.6 or later";

/// Adds an amount, unless the balance would become negative.
struct Account;

impl TableMachine for Account {
    const NAME: &'static str = "account";
    const REMEMBERED_REQUESTS: u64 = 10;
    type Command = i64;
    type Response = i64;
    type Rejection = ();

    fn apply(&self, state: &mut State<'_>, amount: i64) -> Result<i64, ()> {
        let balance = state.table(BALANCE).get(&()).unwrap_or(0) + amount;
        state.table(BALANCE).insert(&(), &balance);
        if balance < 0 { Err(()) } else { Ok(balance) }
    }
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    LoseAnswer,
    /// The attempt times out, and is kept for [`Network::release`].
    Delay,
    /// The attempt arrives after this time.
    Slow(Duration),
}

#[derive(Debug)]
struct Network {
    leader: Arc<dyn Proposer>,
    faults: Mutex<VecDeque<Fault>>,
    delayed: Mutex<Vec<(String, Bytes)>>,
}

#[async_impl]
impl Proposer for Network {
    async fn propose(
        &self,
        machine: &str,
        command: Bytes,
    ) -> Result<(Revision, Bytes), StoreError> {
        let fault = self.faults.lock().pop_front();
        match fault {
            None => return self.leader.propose(machine, command).await,
            Some(Fault::LoseAnswer) => drop(self.leader.propose(machine, command).await),
            Some(Fault::Delay) => self.delayed.lock().push((machine.to_owned(), command)),
            Some(Fault::Slow(time)) => {
                RuntimeClock::shared().sleep(time).await;
                return self.leader.propose(machine, command).await;
            }
        }
        Err(StoreError::Timeout)
    }
}

impl Network {
    fn plan(&self, faults: impl IntoIterator<Item = Fault>) {
        *self.faults.lock() = faults.into_iter().collect();
    }

    async fn release(&self) {
        let delayed = std::mem::take(&mut *self.delayed.lock());
        for (machine, command) in delayed {
            self.leader.propose(&machine, command).await.unwrap();
        }
    }
}

async fn start<M: StateMachine>(
    machine: M,
    has_sessions: bool,
) -> (Client<M>, Arc<Network>, SharedStore) {
    let seams = Seams { clock: RuntimeClock::shared(), ..Seams::system() };
    let store: SharedStore = MemoryStore::new(seams.clock.clone());
    let mut machines = only(machine);
    machines.set_clock(seams.clock.clone());
    let leader = machines.in_memory(store.clone()).await.unwrap();
    if !has_sessions {
        store.txn(Txn::delete(CLUSTER_VERSION)).await.unwrap();
    }
    let network = Arc::new(Network { leader, faults: Mutex::default(), delayed: Mutex::default() });
    (machines.client(store.clone(), network.clone(), &seams).unwrap(), network, store)
}

async fn count(store: &SharedStore, records: &str) -> u64 {
    let prefix = format!("/quorate/machines/account/requests/{records}/");
    store.range(RangeRequest::prefix(prefix)).await.unwrap().count
}

#[tokio::test(start_paused = true)]
async fn a_command_is_applied_once_and_answered_before_and_after_cluster_version_7() {
    for has_sessions in [false, true] {
        let (account, network, store) = start(Account, has_sessions).await;
        network.plan([Fault::LoseAnswer, Fault::Delay, Fault::LoseAnswer]);
        assert_eq!(account.execute(5).await.unwrap(), Ok(5));

        network.plan([Fault::Delay]);
        assert_eq!(account.execute(-8).await.unwrap(), Err(()));
        assert_eq!(account.execute(5).await.unwrap(), Ok(10));
        network.release().await;

        network.plan([Fault::LoseAnswer]);
        assert_eq!(account.execute_waiting(-1, Duration::from_secs(1)).await.unwrap(), Ok(9));
        assert_eq!(count(&store, "sessions").await, u64::from(has_sessions));
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_of_an_open_table_is_applied_once() {
    let (tables, network, _) = start(OpenTables::new(|schema| schema.open(BALANCE)), true).await;
    let balance = tables.table(BALANCE);
    network.plan([Fault::LoseAnswer]);
    assert!(balance.compare_and_swap(&(), None, Some(&1)).await.unwrap());
    network.plan([Fault::Delay]);
    assert!(balance.remove(&()).await.unwrap());
    balance.insert(&(), &2).await.unwrap();
    network.release().await;
    assert_eq!(balance.get(&()).await.unwrap(), Some(2));
}

#[tokio::test(start_paused = true)]
async fn an_outcome_that_stays_unknown_is_not_transient() {
    let (account, network, _) = start(Account, true).await;
    network.plan([Fault::Delay; 1000]);
    let errors = [account.execute(1).await, account.execute_once(account.request_id(), 1).await];
    for error in errors.map(Result::unwrap_err) {
        assert!(!error.is_transient() && error.certainty() == Certainty::Unknown, "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_that_is_late_or_dropped_holds_up_no_other() {
    let (account, network, _) = start(Account, true).await;
    let second = Duration::from_secs(1);
    network.plan([Fault::Slow(Duration::from_hours(1)), Fault::Slow(second)]);
    assert!(timeout(&*RuntimeClock::shared(), second, account.execute(100)).await.is_none());
    let answers = join_all([account.execute(1), account.execute(2)]).await;
    assert_eq!(Vec::from_iter(answers.into_iter().map(Result::unwrap)), [Ok(3), Ok(2)]);
}

#[tokio::test(start_paused = true)]
async fn the_records_of_former_sessions_expire_and_their_commands_are_never_run() {
    let (account, network, store) = start(Account, true).await;
    network.plan([Fault::Delay]);
    assert_eq!(account.execute(1).await.unwrap(), Ok(1));
    network.plan([Fault::Slow(Duration::from_secs(1)); 50]);
    join_all((0..50).map(|_| account.execute(1))).await;
    // The 50 senders share two blocks.
    assert_eq!(count(&store, "sessions").await, 2);
    RuntimeClock::shared().sleep(Duration::from_mins(16)).await;
    assert_eq!(account.execute(1).await.unwrap(), Ok(52));
    assert_eq!(count(&store, "sessions").await, 1);
    network.release().await;
    assert_eq!(account.execute(0).await.unwrap(), Ok(52));
}

#[tokio::test(start_paused = true)]
async fn no_first_attempt_of_a_burst_is_forgotten() {
    for has_sessions in [false, true] {
        let (account, network, _) = start(Account, has_sessions).await;
        account.execute(0).await.unwrap().unwrap();
        network.plan([Fault::Slow(Duration::from_secs(1)); 100]);
        let with_id = async |_| match has_sessions {
            true => account.execute_once(account.request_id(), 1).await,
            false => account.execute(1).await,
        };
        for outcome in join_all((0..100).map(with_id)).await {
            outcome.unwrap().unwrap();
        }
        assert_eq!(account.execute(0).await.unwrap(), Ok(100));
    }
}

#[tokio::test(start_paused = true)]
async fn an_idempotency_key_serves_one_command_for_an_hour() {
    let (account, _, store) = start(Account, true).await;
    let pay = async |key: String, amount| {
        account.execute_once(account.idempotency_key(key), amount).await
    };
    assert_eq!(pay("first".into(), 5).await.unwrap(), Ok(5));
    assert!(matches!(pay("first".into(), 500).await, Err(Error::InvalidInput { .. })));
    for minutes in [59, 2] {
        RuntimeClock::shared().sleep(Duration::from_mins(minutes)).await;
        if minutes == 2 {
            assert_eq!(pay("first".into(), 5).await.unwrap(), Ok(5));
        }
        for other in 0..50 {
            pay(format!("{minutes}/{other}"), 0).await.unwrap().unwrap();
        }
    }
    assert_eq!(count(&store, "ids").await, 100);
    assert_eq!(pay("first".into(), 5).await.unwrap(), Ok(10));
}
