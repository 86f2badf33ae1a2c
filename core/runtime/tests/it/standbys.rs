//! Instances that have the data without a vote.

use crate::loopback::{Loopback, leader, wait_for_roles};
use futures::future::try_join_all;
use quorate_runtime::{State, StateMachine};
use quorate_test_support::eventually;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_takes_the_vote_of_a_crashed_voter_which_returns_with_its_data() {
    let loopback = Loopback::new(3);
    let mut all = loopback.start(0..4).await;
    wait_for_roles(&all, 3, 1).await;
    let identity = || std::fs::read(loopback.path("0/member/identity")).unwrap();
    let before = identity();
    all[0].kill().await;
    eventually("the vote", async || {
        all[3].is_voter() && !all[3].voters().iter().any(|it| it == loopback.address(0))
    })
    .await;
    all[0] = loopback.builder(0).start().await.unwrap();
    wait_for_roles(&all, 3, 1).await;
    // After `replace_voter_after`, it would have been removed.
    assert_eq!(identity(), before);
    assert!(!all[0].is_voter());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_that_stays_away_is_removed() {
    let loopback = Loopback::new(3);
    let start = |it| loopback.builder(it).replace_voter_after(Duration::from_secs(8)).start();
    let all = try_join_all((0..4).map(start)).await.unwrap();
    wait_for_roles(&all, 3, 1).await;
    all[3].shutdown().await.unwrap();
    eventually("three members", async || {
        let member = all[leader(&all).await].maintenance().any().unwrap();
        member.durable().unwrap().members().len() == 3
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_that_the_leader_cannot_call_gets_no_data() {
    let loopback = Loopback::new(3);
    let mut all = loopback.start(0..3).await;
    all.push(loopback.builder(3).listen(loopback.address(9)).start().await.unwrap());
    all.push(loopback.builder(4).start().await.unwrap());
    wait_for_roles(&all, 3, 1).await;
    assert!(!loopback.path("3/member").exists());
}

/// The same machine, in two releases.
struct Release<const VERSION: u32>;

impl<const VERSION: u32> StateMachine for Release<VERSION> {
    const NAME: &'static str = "release";
    const VERSION: u32 = VERSION;
    type Command = ();
    type Response = ();
    type Rejection = String;
    type Value = ();

    fn apply(&self, _: &mut State<'_>, (): ()) -> Result<(), String> {
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_holds_a_new_version_back_only_until_it_leaves() {
    let loopback = Loopback::new(1);
    let builder = |it| loopback.builder(it).voters(1).replace_voter_after(Duration::MAX);
    let old = builder(0).machine(Release::<1>).start().await.unwrap();
    let new = builder(1).machine(Release::<2>).start().await.unwrap();
    let client = new.machine::<Release<2>>().unwrap();
    let all = [old, new];
    wait_for_roles(&all, 1, 1).await;
    assert!(client.version().await.unwrap() < 2);
    all[0].leave().await.unwrap();
    eventually("the new version", async || client.version().await.is_ok_and(|it| it == 2)).await;
}
