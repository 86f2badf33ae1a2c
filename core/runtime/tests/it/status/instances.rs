//! Faults of instances, their disks and their clocks.

use super::alerts::expect_alerts;
use super::{cluster, first_problem, healthy, named, says, status_when};
use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{Command, client, stop};
use futures::future::{BoxFuture, try_join_all};
use quorate_runtime::seams::{
    Clock, Monotonic, Random, Seams, SeededRandom, SharedClock, SystemClock, WallTime, spawn,
};
use quorate_runtime::status::{
    InstanceState, InstanceStatus, Monitor, Phase, Role, Severity, Status,
};
use quorate_runtime::{InstanceBuilder, Secret};
use quorate_test_support::eventually;
use std::sync::Arc;
use std::time::Duration;

fn instance<'a>(status: &'a Status, name: &str) -> &'a InstanceStatus {
    status.instances.iter().find(|it| it.name == name).unwrap_or_else(|| panic!("{status:#?}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_instance_shows_a_healthy_cluster_and_who_leaves_it() {
    let loopback = Loopback::new(3);
    let mut all = cluster(&loopback, 5).await;
    all[4].set_label("release", "7.1").await.unwrap();
    let leads = all[leader(&all).await].name().to_owned();
    for asked in &all {
        let is_complete = |status: &Status| {
            let versions = status.instances.iter().filter(|it| it.quorate_version.is_some());
            versions.count() == 5
                && instance(status, "n4").release.is_some()
                && status.store.is_some()
        };
        let status = status_when(&asked.monitor(), "all versions", is_complete).await;
        assert_eq!((status.instance.as_str(), status.phase), (asked.name(), Phase::Running));
        assert_eq!((status.leader.as_ref(), status.failure_tolerance), (Some(&leads), Some(1)));
        let roles: Vec<_> =
            status.instances.iter().map(|it| (it.state, it.role, it.lag.is_some())).collect();
        assert_eq!(roles[..3], [(InstanceState::Live, Some(Role::Voter), true); 3]);
        assert_eq!(roles[3..], [(InstanceState::Live, None, false); 2]);
        assert_eq!(status.machines[0].supported.len(), 5);
        assert_eq!(serde_json::from_value::<Status>(serde_json::json!(status)).unwrap(), status);
    }
    expect_alerts(&all, &[]).await;

    let monitor = all[0].monitor();
    stop(&all.pop().unwrap()).await;
    let status =
        status_when(&monitor, "a stop", |it| instance(it, "n4").state == InstanceState::Stopped)
            .await;
    assert_eq!(status.problems, []);
    all.pop().unwrap().kill().await;
    first_problem(&monitor, &["Lost", "n3"]).await;
    let events: Vec<_> = monitor.status().await.events.into_iter().map(|it| it.text).collect();
    assert!(events[0].starts_with("instance n3") && events[0].contains("is lost"), "{events:#?}");
    assert!(events.iter().any(|it| *it == format!("{leads} leads")), "{events:#?}");
    expect_alerts(&all[..1], &["QuorateInstanceLost"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_voter_and_a_lost_majority_are_named_first_and_raise_alerts() {
    let loopback = Loopback::new(3);
    let mut all = cluster(&loopback, 4).await;
    let outsider = all.pop().unwrap();
    all.sort_by_key(|it| !it.is_leader());
    let first = all.pop().unwrap();
    first.kill().await;
    for asked in [&all[0], &all[1], &outsider] {
        let problem =
            first_problem(&asked.monitor(), &["The voter", first.name(), "next failure"]).await;
        assert_eq!(problem.severity, Severity::Critical);
        assert_eq!(asked.status().await.failure_tolerance, Some(0));
    }
    for asked in &all {
        status_when(&asked.monitor(), "a loss", |it| {
            instance(it, first.name()).state == InstanceState::Lost
        })
        .await;
    }
    expect_alerts(&all, &["QuorateInstanceLost", "QuorateNoFailureTolerance"]).await;

    let second = all.pop().unwrap();
    second.kill().await;
    for asked in [&all[0], &outsider] {
        let texts = ["majority is lost", "1 of 3 voters", first.name(), second.name()];
        first_problem(&asked.monitor(), &texts).await;
        let status = asked.status().await;
        assert_eq!((status.leader, status.failure_tolerance), (None, None));
    }
    let is_stale = async || !all[0].metrics().await.unwrap().contains("quorate_instances");
    eventually("a stale view", is_stale).await;
    expect_alerts(&all, &["QuorateInstanceHasNoLeader"]).await;

    let number = |name: &str| name[1..].parse().unwrap();
    let restarts = [&first, &second].map(|it| named(&loopback, number(it.name())).start());
    all.extend(try_join_all(restarts).await.unwrap());
    healthy(&outsider.monitor()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_dead_voter_of_five_is_a_warning() {
    let loopback = Loopback::new(5);
    let starts = (0..5).map(|number| named(&loopback, number).voters(5).start());
    let mut all = try_join_all(starts).await.unwrap();
    wait_for_roles(&all, 5, 0).await;
    all.sort_by_key(|it| !it.is_leader());
    let dead = all.pop().unwrap();
    dead.kill().await;
    let monitor = all[0].monitor();
    assert_eq!(
        first_problem(&monitor, &["The voter", dead.name()]).await.severity,
        Severity::Warning
    );
    status_when(&monitor, "a loss", |it| instance(it, dead.name()).state == InstanceState::Lost)
        .await;
    expect_alerts(&all, &["QuorateInstanceLost", "QuorateVoterMissing"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_that_waits_to_start_says_for_whom() {
    let loopback = Loopback::new(3);
    let monitor = Monitor::new();
    let start = spawn(named(&loopback, 0).monitor(&monitor).start());
    let words = ["waits to start", "takes all seeds", loopback.address(1)];
    let problem = first_problem(&monitor, &words).await;
    assert!(problem.advice.contains("Only if its cluster is lost for good"), "{problem:?}");
    let status = monitor.status().await;
    assert_eq!(
        (status.phase, status.instance.as_str(), &status.cluster_id),
        (Phase::Starting, "n0", &None)
    );
    assert_eq!(instance(&status, loopback.address(2)).state, InstanceState::Silent);

    let others = try_join_all([1, 2].map(|number| named(&loopback, number).start())).await.unwrap();
    let first = start.join().await.unwrap().unwrap();
    assert_eq!(healthy(&monitor).await.phase, Phase::Running);
    for instance in others.iter().chain([&first]) {
        instance.kill().await;
    }
    assert_eq!(monitor.status().await.phase, Phase::Stopped);

    // Alone, a voter that returns has no majority.
    let _start = spawn(named(&loopback, 0).monitor(&monitor).start());
    first_problem(&monitor, &["majority is lost", "1 of 3 voters", "n1", "n2"]).await;
    assert_eq!(monitor.status().await.phase, Phase::Starting);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_secret_is_named_on_both_sides() {
    let loopback = Loopback::new(3);
    let mut all = cluster(&loopback, 3).await;
    stop(&all.pop().unwrap()).await;
    let monitor = Monitor::new();
    let _start = spawn(named(&loopback, 2).secret(Secret::generate()).monitor(&monitor).start());
    first_problem(&monitor, &["secret", "n0, n1"]).await;
    let problem = first_problem(&all[0].monitor(), &["The voter n2", "another secret"]).await;
    assert!(problem.advice.contains("QUORATE_SECRET"), "{problem:?}");
}

#[derive(Debug)]
struct HourAhead(SharedClock);

impl Clock for HourAhead {
    fn now(&self) -> Monotonic {
        self.0.now()
    }

    fn wall(&self) -> WallTime {
        WallTime(self.0.wall().0 + Duration::from_hours(1))
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.0.sleep_until(deadline)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_clock_is_named_also_by_its_own_instance() {
    let loopback = Loopback::new(3);
    let wrong = Seams { clock: Arc::new(HourAhead(SystemClock::shared())), ..Seams::system() };
    let builders = [named(&loopback, 0), named(&loopback, 1), named(&loopback, 2).seams(wrong)];
    let all = try_join_all(builders.map(InstanceBuilder::start)).await.unwrap();
    for asked in &all {
        first_problem(&asked.monitor(), &["The clock of n2 is 3600 s ahead"]).await;
    }
    wait_for_roles(&all, 3, 0).await;
    let is_offset =
        |line: &str| line.starts_with("quorate_clock_offset_seconds") && line.contains("} 3");
    let is_measured = async || all[2].metrics().await.unwrap().lines().any(is_offset);
    eventually("the voters have compared their clocks", is_measured).await;
    status_when(&all[0].monitor(), "three voters", |it| it.failure_tolerance == Some(1)).await;
    expect_alerts(&all, &["QuorateInstanceClockWrong"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_store_is_named() {
    let loopback = Loopback::new(1);
    let all = [named(&loopback, 0).voters(1).quota(16 << 20).start().await.unwrap()];
    let monitor = all[0].monitor();
    healthy(&monitor).await;
    let random = SeededRandom::new(1);
    for id in 0..200 {
        let bytes = (0..32 << 10).flat_map(|_| random.next_u64().to_le_bytes());
        let noise = bytes.map(|byte| char::from(byte & 0x7f)).collect();
        if client(&all[0]).execute(Command::Write(id, noise)).await.is_err() {
            break;
        }
    }
    let is_full =
        |it: &Status| it.problems.iter().any(|it| says(it, &["store is full", "of 16 MiB"]));
    assert!(status_when(&monitor, "a full store", is_full).await.store.unwrap().is_full);
    expect_alerts(&all, &["QuorateStoreNearlyFull"]).await;
}

#[tokio::test]
async fn a_start_that_fails_is_in_the_status() {
    let monitor = Monitor::new();
    Loopback::new(1).builder(0).lease(Duration::ZERO).monitor(&monitor).start().await.unwrap_err();
    assert_eq!(monitor.status().await.phase, Phase::Failed);
    first_problem(&monitor, &["has failed", "lease"]).await;
}
