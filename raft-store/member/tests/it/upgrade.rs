//! Upgrades three members from the first release to this one, one at a time and under load. A
//! downgrade is possible until all of them are upgraded.
//!
//! An ordinary run uses this program, restricted to the formats of the first release.
//! `make upgrade FROM=c816afe` builds and uses the real one, or a later release.

use crate::process::Tuning;
use crate::trial::Trial;
use quorate_test_support::eventually;

/// Options for a member of the first release.
fn older() -> Tuning {
    match std::env::var_os("QUORATE_OLDER") {
        Some(program) => Tuning { program: program.into(), ..Tuning::default() },
        None => {
            let held = ("QUORATE_CLUSTER_VERSION", "3".to_owned());
            Tuning { environment: vec![held], ..Tuning::default() }
        }
    }
}

/// The cluster version of the older release.
fn older_version() -> String {
    std::env::var("QUORATE_OLDER_VERSION").unwrap_or_else(|_| "3".to_owned())
}

/// The cluster version of this release.
const NEWER_VERSION: &str = "6";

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
async fn members_are_upgraded_one_at_a_time_and_may_go_back_until_all_are() {
    let root = tempfile::tempdir().unwrap();
    let (older, newer) = (older(), Tuning::default());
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
    // While it is down, nobody knows with which release it will return.
    exchange(&trial, third, &older).await;
    for at in [first, second] {
        assert_eq!(trial.member(at).must("version").await, older_version());
    }
    exchange(&trial, third, &newer).await;
    for at in [first, second, third] {
        let member = trial.member(at);
        let version = async || member.must("version").await == NEWER_VERSION;
        eventually("all members speak the new version", version).await;
    }

    for at in [first, second] {
        // One member has the version in its state, the other may have it only in its log.
        match at == first {
            true => trial.member(at).stop().await,
            false => trial.member(at).kill().await,
        }
        if older_version() == NEWER_VERSION {
            // No format has changed, so a downgrade stays possible.
            trial.start(at, &older).must("ready").await;
            continue;
        }
        let refused = trial.start(at, &older);
        eventually("the older release ends", async || refused.ended().await.is_some()).await;
        let named = async || refused.complaints().contains(" reads ");
        eventually("it says what there is and what it reads", named).await;
        trial.start(at, &newer).must("ready").await;
    }
    trial.rest(writers).await;
    println!("{}", trial.tally());
    trial.verify().await;
}
