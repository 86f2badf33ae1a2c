//! Upgrades three members from the previous release to this one, one at a time and under load. While
//! the cluster version is held back, a downgrade stays possible.
//!
//! An ordinary run uses this program for both releases. `make upgrade` builds and uses the previous one.

use crate::process::{Process, Tuning};
use crate::trial::Trial;
use quorate_seams::unused_loopback;
use quorate_test_support::eventually;

/// The cluster version of the previous release.
const VERSION: &str = "6";

/// Options for a member of this release that keeps the way back open.
fn newer() -> Tuning {
    Tuning {
        environment: vec![("QUORATE_CLUSTER_VERSION", VERSION.to_owned())],
        ..Tuning::default()
    }
}

/// Options for a member of the previous release.
fn older() -> Tuning {
    match std::env::var_os("QUORATE_OLDER") {
        Some(program) => Tuning { program: program.into(), ..Tuning::default() },
        None => newer(),
    }
}

/// Number of writes that must be acknowledged between two steps.
const WRITES_PER_STEP: usize = 20;

/// Stops a member and restarts it as `release`, while the others keep serving.
async fn exchange(trial: &Trial, at: usize, release: &Tuning) {
    trial.member(at).stop().await;
    trial.goes_on("two members write", WRITES_PER_STEP).await;
    trial.start(at, release).must("ready").await;
    trial.goes_on("three members write", WRITES_PER_STEP).await;
}

/// Passes leadership from each member to each other one; every member reads under every leader.
async fn hand_around(trial: &Trial) {
    for heir in [0, 1, 2, 0, 2, 1, 0] {
        let id = heir + 1;
        eventually("the heir leads", async || {
            trial.member(trial.leader().await).must(&format!("transfer {id}")).await;
            trial.member(heir).must("status").await.starts_with(&format!("{id} "))
        })
        .await;
        trial.goes_on("the heir writes", WRITES_PER_STEP).await;
        for at in 0..trial.count() {
            trial.member(at).must("ready").await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_upgraded_one_at_a_time_and_may_go_back() {
    let root = tempfile::tempdir().unwrap();
    let older = older();
    let newer = newer();
    let trial = Trial::begin(root.path(), 3, &older).await;
    let writers = trial.write_from(4, 16);
    let leader = trial.leader().await;
    let [first, second, third] = [0, 1, 2].map(|step| (leader + step) % 3);

    exchange(&trial, first, &newer).await;
    hand_around(&trial).await;
    exchange(&trial, second, &newer).await;
    hand_around(&trial).await;
    exchange(&trial, second, &older).await;
    exchange(&trial, second, &newer).await;
    exchange(&trial, third, &newer).await;
    for at in [first, second, third] {
        assert_eq!(trial.member(at).must("version").await, VERSION);
    }

    for at in [first, second] {
        // One member has all entries in its state, the other has to replay its log.
        match at == first {
            true => trial.member(at).stop().await,
            false => trial.member(at).kill().await,
        }
        trial.start(at, &older).must("ready").await;
    }
    for at in [first, second, third] {
        assert_eq!(trial.member(at).must("version").await, VERSION);
        exchange(&trial, at, &Tuning::default()).await;
    }
    eventually("the new version", async || trial.member(first).must("version").await == "7").await;
    trial.rest(writers).await;
    println!("{}", trial.tally());
    trial.verify().await;
}

#[tokio::test]
async fn a_member_that_is_pinned_to_an_unsupported_version_does_not_start() {
    let root = tempfile::tempdir().unwrap();
    let environment = vec![("QUORATE_CLUSTER_VERSION", "5".to_owned())];
    let pinned = Tuning { environment, ..Tuning::default() };
    let member = Process::start(root.path(), 1, &unused_loopback(1).unwrap(), &pinned);
    assert!(!eventually("it ends", async || member.ended().await).await.success());
    let advises = async || member.complaints().contains("unset the variable, or set it to 6");
    eventually("it says what to do", advises).await;
}
