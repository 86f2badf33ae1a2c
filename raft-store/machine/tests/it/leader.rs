//! Commands run once, on the leader.

use crate::bank::only;
use crate::cluster::Cluster;
use futures::future::join_all;
use quorate_machine::{State, StateMachine};
use quorate_seams::spawn;
use quorate_store::{Store, Txn};
use quorate_test_support::{eventually, soon, until};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// Counts its commands, in its state and outside of it.
#[derive(Clone, Default)]
struct Counter {
    calls: Arc<AtomicU64>,
    is_held: Arc<AtomicBool>,
}

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Command = ();
    type Response = u64;
    type Rejection = ();
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, (): ()) -> Result<u64, ()> {
        let count = state.get("count").unwrap_or(0) + 1;
        state.put("count", &count);
        state.put("not deterministic", &self.calls.fetch_add(1, SeqCst));
        until("the command is released", || !self.is_held.load(SeqCst));
        Ok(count)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_commands_of_all_members_run_once_each() {
    let counter = Counter::default();
    let cluster = Cluster::start(&[&only(counter.clone()); 3]).await;
    let execute = async |at: usize| {
        let client = cluster.client::<Counter>(at % 3);
        client.execute_once(client.request_id(), ()).await.unwrap().unwrap()
    };
    cluster.reaches_version_7().await;
    let term = cluster.member(0).status().term;
    let mut counts = join_all((0..200).map(execute)).await;
    counts.sort_unstable();
    assert_eq!(counts, Vec::from_iter(1..=200));
    cluster.agrees().await;
    // An election on a busy machine makes the commands in flight run again.
    if cluster.member(0).status().term == term {
        assert_eq!(counter.calls.load(SeqCst), 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_command_delays_no_write_and_runs_again_if_its_keys_have_changed() {
    let counter = Counter::default();
    let cluster = Cluster::start(&[&only(counter.clone())]).await;
    counter.is_held.store(true, SeqCst);
    let client = cluster.client::<Counter>(0);
    let command = spawn(async move { client.execute(()).await });
    eventually("the command runs", async || counter.calls.load(SeqCst) == 1).await;
    cluster.member(0).txn(Txn::put("/quorate/machines/counter/state/count", "40")).await.unwrap();
    counter.is_held.store(false, SeqCst);
    assert_eq!(soon(command.join()).await.unwrap().unwrap(), Ok(41));
}
