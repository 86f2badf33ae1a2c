//! Machines that are not deterministic, and run on every member.

use crate::bank::only;
use crate::cluster::{Cluster, RunsOn};
use futures::StreamExt;
use quorate_machine::{Event, Machines, State, StateMachine};
use quorate_seams::spawn;
use quorate_store::{Store, Txn};
use quorate_test_support::{eventually, soon};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Its limit comes from outside of the state, as from a local file.
struct Limited(u64);

#[derive(Serialize, Deserialize)]
enum Command {
    Add(u64),
    AddLimit,
}

impl StateMachine for Limited {
    const NAME: &'static str = "limited";
    type Command = Command;
    type Response = u64;
    type Rejection = ();
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, command: Command) -> Result<u64, ()> {
        let more = match command {
            Command::Add(more) if more > self.0 => return Err(()),
            Command::Add(more) => more,
            Command::AddLimit => self.0,
        };
        let sum = state.get("sum").unwrap_or(0) + more;
        state.put("sum", &sum);
        Ok(sum)
    }
}

async fn start(limits: [u64; 3]) -> (Cluster, [Machines; 3]) {
    let releases = limits.map(|limit| only(Limited(limit)));
    (Cluster::start_on(RunsOn::EveryMember, &releases.each_ref()).await, releases)
}

async fn execute(cluster: &Cluster, at: usize, command: Command) -> Result<u64, ()> {
    let client = cluster.client::<Limited>(at);
    client.execute_once(client.request_id(), command).await.unwrap()
}

async fn divergences(cluster: &Cluster, at: usize) -> u64 {
    cluster.member(at).core().metrics().await.unwrap().divergences
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_alone_rejects_a_command_shows_only_the_result_of_the_majority() {
    // The first one would win a tie.
    let (cluster, _) = start([10, 100, 100]).await;
    let mut events = cluster.client::<Limited>(0).watch("");
    assert!(matches!(soon(events.next()).await, Some(Ok(Event::Synced(_)))));
    for (sum, leader) in [(50, 1), (100, 0)] {
        eventually("the chosen member leads", async || {
            let now = cluster.leader().await;
            cluster.member(now).transfer_leadership(cluster.member(leader).id()).await;
            now == leader
        })
        .await;
        assert_eq!(execute(&cluster, 0, Command::Add(50)).await, Ok(sum));
        assert_eq!(cluster.client::<Limited>(0).get("sum").await.unwrap(), Some(sum));
        let seen = soon(events.next()).await.unwrap().unwrap();
        assert!(matches!(seen, Event::Put(entry) if entry.value == sum));
        eventually("the store takes writes", async || {
            cluster.member(0).txn(Txn::put("other", "key")).await.is_ok()
        })
        .await;
        cluster.agrees().await;
    }
    assert_eq!([divergences(&cluster, 0).await, divergences(&cluster, 1).await], [2, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_for_any_result_that_of_the_lowest_id_counts() {
    let (mut cluster, _) = start([1, 20, 300]).await;
    for (sum, at) in (1..).zip(0..3) {
        assert_eq!(execute(&cluster, at, Command::AddLimit).await, Ok(sum));
        cluster.agrees().await;
    }
    cluster.stop(0).await;
    assert_eq!(execute(&cluster, 2, Command::AddLimit).await, Ok(23));
    cluster.agrees().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_that_no_other_member_remembers_is_not_trusted() {
    let (mut cluster, releases) = start([10, 100, 100]).await;
    assert_eq!(execute(&cluster, 0, Command::Add(1)).await, Ok(1));
    cluster.stop(0).await;
    assert_eq!(execute(&cluster, 1, Command::Add(50)).await, Ok(51));
    cluster.agrees().await;
    for at in [1, 2] {
        cluster.member(at).shutdown().await.unwrap();
        cluster.launch(at, &releases[at]).await;
    }
    cluster.launch(0, &releases[0]).await;
    cluster.agrees().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_has_replayed_its_log_alone_and_wrongly_ends_and_is_rebuilt() {
    let (mut cluster, releases) = start([100; 3]).await;
    assert_eq!(execute(&cluster, 0, Command::Add(50)).await, Ok(50));
    // The log records with the next entry that the command is committed.
    assert_eq!(execute(&cluster, 0, Command::Add(1)).await, Ok(51));
    for at in 0..3 {
        cluster.agrees().await;
        if at > 0 {
            cluster.member(at).shutdown().await.unwrap();
        }
        cluster.stop(at).await;
    }
    std::fs::remove_dir_all(cluster.dir.path().join("0/state")).unwrap();
    std::fs::remove_file(cluster.dir.path().join("0/digests")).unwrap();
    let changed = only(Limited(10));
    cluster.launch(0, &changed).await;
    for at in [1, 2] {
        cluster.launch(at, &releases[at]).await;
    }
    let _checks = [0, 1, 2].map(|at| {
        let core = cluster.member(at).core().clone();
        spawn(async move { core.check_hashes(Duration::from_millis(50)).await })
    });
    let reason = soon(cluster.member(0).ended()).await.unwrap_err().to_string();
    assert!(reason.contains("differs from that of the other members"), "{reason}");
    cluster.launch(0, &changed).await;
    cluster.agrees().await;
    assert_eq!(execute(&cluster, 0, Command::Add(1)).await, Ok(52));
}
