//! Components that are switched on and off, and settings that contradict each other.

use crate::support::{refusal, says};
use quorate::scheduler::SchedulerProfile;
use quorate::{Cluster, Component, NodeTiming};
use std::time::Duration;

#[tokio::test]
async fn invalid_settings_are_refused_with_the_cause() {
    let timing = NodeTiming { lease: Duration::ZERO, ..NodeTiming::default() };
    let builder = Cluster::builder().nodes(|nodes| nodes.timing(timing));
    says(refusal(builder).await, "lease must be longer");
    says(refusal(Cluster::builder().enable(Component::controller("jobs"))).await, "\"jobs\"");
    says(Cluster::builder().offline().stop_pods().await.unwrap_err(), "is required to stop pods");
}

#[tokio::test]
async fn components_are_switched_on_and_off() {
    let profile = || SchedulerProfile::new("other");
    let without = Cluster::builder().disable(Component::Scheduler).scheduler_profile(profile());
    says(refusal(without).await, "needs the scheduler");
    let with = Cluster::builder().bare().enable(Component::Scheduler);
    let with = with.scheduler_profile(profile()).enable(Component::ServiceProxy);
    let without = Cluster::builder().disable(Component::ServiceProxy);
    for (builder, has_proxy) in [(with, true), (without, false)] {
        let cluster = builder.start().await.unwrap();
        assert_eq!(cluster.proxy_stats().is_some(), has_proxy);
        cluster.shutdown().await.unwrap();
    }
}

#[cfg(feature = "raft")]
#[tokio::test]
async fn settings_of_the_store_are_refused_without_what_they_need() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().join("no-such-keys");
    says(
        refusal(Cluster::builder().store(|store| store.encryption_config(keys))).await,
        "no-such-keys",
    );
    let backups =
        Cluster::builder().store(|store| store.backups(quorate::BackupSchedule::default()));
    says(refusal(backups).await, "require a data_dir");
    let forced = Cluster::builder().data_dir(dir.path()).offline().force_new_cluster().await;
    says(forced.unwrap_err(), "a process of its own");
}
