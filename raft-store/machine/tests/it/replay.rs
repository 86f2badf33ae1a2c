//! A crash, and then a start of other code.

use crate::bank::only;
use crate::cluster::{Cluster, RunsOn};
use quorate_coordination::Map;
use quorate_machine::{Error, Machines, State, StateMachine};
use quorate_test_support::eventually;
use serde::{Deserialize, Serialize};

/// The first release panics at zero.
struct Shares<const VERSION: u32>;

impl<const VERSION: u32> StateMachine for Shares<VERSION> {
    const NAME: &'static str = "shares";
    const VERSION: u32 = VERSION;
    type Command = u64;
    type Response = ();
    type Rejection = ();
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, parts: u64) -> Result<(), ()> {
        let divisor = if VERSION == 1 { parts } else { parts.max(1) };
        state.put(&parts.to_string(), &(60 / divisor));
        Ok(())
    }
}

/// A release that cannot decode the commands of the first.
struct Reshaped;

#[derive(Serialize, Deserialize)]
struct Split {
    parts: u64,
}

impl StateMachine for Reshaped {
    const NAME: &'static str = "shares";
    const VERSION: u32 = 2;
    type Command = Split;
    type Response = ();
    type Rejection = ();
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, split: Split) -> Result<(), ()> {
        Shares::<2>.apply(state, split.parts)
    }
}

/// A member that has run two commands, and conditional writes of other keys after them.
async fn used(runs_on: RunsOn) -> Cluster {
    let cluster = Cluster::start_on(runs_on, &[&only(Shares::<1>)]).await;
    let shares = cluster.client::<Shares<1>>(0);
    assert!(matches!(shares.execute(0).await, Err(Error::Panicked { .. })));
    shares.execute(2).await.unwrap().unwrap();
    let other = Map::<u64>::new(cluster.member(0).store(), "/other/");
    for _ in 0..5 {
        other.update("count", |count| Some(count.unwrap_or(0) + 1)).await.unwrap();
    }
    cluster
}

/// Kills the member so that all of its log is replayed.
async fn crash(cluster: &mut Cluster) {
    cluster.stop(0).await;
    std::fs::remove_dir_all(cluster.dir.path().join("0/state")).unwrap();
}

async fn assert_starts_whole(cluster: &mut Cluster, release: &Machines) {
    cluster.restart(0, release).await.unwrap();
    let other = Map::<u64>::new(cluster.member(0).store(), "/other/");
    assert_eq!(other.get("count").await.unwrap().unwrap().value, 5);
    assert_eq!(cluster.count("/quorate/machines/shares/state/0").await, 0);
    assert_eq!(cluster.count("/quorate/machines/shares/state/2").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn other_code_finds_the_history_as_it_was_acknowledged() {
    for release in [only(Shares::<2>), only(Reshaped)] {
        let mut cluster = used(RunsOn::Leader).await;
        crash(&mut cluster).await;
        assert_starts_whole(&mut cluster, &release).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_of_commands_that_differs_stops_the_start_and_changes_nothing() {
    for (release, cause) in [(only(Shares::<2>), "other keys"), (only(Reshaped), "struct Split")] {
        let mut cluster = used(RunsOn::EveryMember).await;
        crash(&mut cluster).await;
        let refusal = cluster.refusal(0, &release).await;
        assert!(refusal.contains("the machine \"shares\"") && refusal.contains(cause), "{refusal}");
        assert_starts_whole(&mut cluster, &only(Shares::<1>)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_member_leaves_no_command_to_replay() {
    let mut cluster = used(RunsOn::EveryMember).await;
    let member = cluster.member(0);
    let (_, applied) = member.log_position();
    eventually("the state is flushed", async || member.core().durable_index() >= Some(applied))
        .await;
    assert_starts_whole(&mut cluster, &only(Reshaped)).await;
}
