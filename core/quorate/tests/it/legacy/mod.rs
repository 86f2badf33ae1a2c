//! Released forms that have been replaced still compile, and do what they did.

#![allow(deprecated, reason = "released programs know no other names")]

#[cfg(feature = "server")]
mod ingress;
#[cfg(all(feature = "process", feature = "raft", feature = "server"))]
mod nodes;

use crate::support::{LIMIT, refusal, says};
use quorate::kinds::ConfigMap;
use quorate::resources::{Action, Object, manifest};
use quorate::scheduler::{NodeInfo, PodInfo, PreFilter, Score};
use quorate::{Cluster, NodeTiming, json};
use std::time::Duration;

const MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: map, namespace: default}}";

#[tokio::test]
async fn apply_is_still_client_side() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("map.yaml");
    std::fs::write(&file, MAP).unwrap();
    let cluster = Cluster::builder().bare().start().await.unwrap();
    let objects = Cluster::objects(&cluster);
    assert_eq!(cluster.apply("map.yaml", MAP).await.unwrap()[0].action, Action::Created);
    let again = [
        cluster.apply_file(&file).await.unwrap(),
        manifest::apply(objects, "map.yaml", MAP).await.unwrap(),
        manifest::apply_in(objects, "default", "map.yaml", MAP).await.unwrap(),
        manifest::apply_path(objects, "default", &file).await.unwrap(),
    ];
    assert_eq!(again.map(|applied| applied[0].action == Action::Unchanged), [true; 4]);
    let metadata = json!({ "name": "map", "namespace": "default", "labels": { "a": "b" } });
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata });
    objects.apply(Object::from_value(map).unwrap()).await.unwrap();
    // They all share the last applied manifest, so the label is removed.
    assert!(cluster.apply("map.yaml", MAP).await.unwrap()[0].object.metadata.labels.is_empty());
    Cluster::until(&cluster, LIMIT, |all| all.list::<ConfigMap>().next()).await.unwrap();
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn settings_reach_their_groups() {
    says(refusal(Cluster::builder().history(Duration::ZERO)).await, "history: must be a second");
    says(refusal(Cluster::builder().history_revisions(0)).await, "history_revisions: must be 1");
    says(refusal(Cluster::builder().quota(1000)).await, "quota: must be 16 MiB");
    let timing = NodeTiming { lease: Duration::ZERO, ..NodeTiming::default() };
    says(refusal(Cluster::builder().node_timing(timing)).await, "lease must be longer");
    says(refusal(Cluster::builder().controllers(["*", "-jobs"])).await, "\"-jobs\"");
    says(refusal(Cluster::builder().controllers(["jobs"])).await, "\"jobs\"");
    says(Cluster::builder().stop_pods().await.unwrap_err(), "is required to stop pods");
}

#[tokio::test]
async fn options_switch_parts_on_and_off() {
    let profile = || quorate::scheduler::SchedulerProfile::new("other");
    let without = Cluster::builder().scheduler(None).scheduler_profile(profile());
    says(refusal(without).await, "needs the scheduler");
    let with = Cluster::builder().bare().scheduler(Some(Default::default()));
    let with = with.scheduler_profile(profile()).proxy(Some(Default::default()));
    for (builder, has_proxy) in [(with, true), (Cluster::builder().proxy(None), false)] {
        let cluster = builder.start().await.unwrap();
        assert_eq!(cluster.proxy_stats().is_some(), has_proxy);
        cluster.shutdown().await.unwrap();
    }
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_builder_still_restores() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let at = |name: &str| Cluster::builder().data_dir(dir.path().join(name)).bare();
    let cluster = at("old").start().await.unwrap();
    cluster.apply("map.yaml", MAP).await.unwrap();
    Cluster::maintenance(&cluster).backup(&backup).await.unwrap();
    cluster.shutdown().await.unwrap();
    assert!(at("new").check_backup(&backup).await.unwrap().objects > 0);
    says(at("old").restore(&backup).await.unwrap_err(), "not used yet");
    says(at("old").force_new_cluster().await.unwrap_err(), "a process of its own");
    let cluster = at("old").restore_in_place(&backup).await.unwrap().start().await.unwrap();
    assert_eq!(Cluster::snapshot(&cluster).list::<ConfigMap>().count(), 1);
    cluster.shutdown().await.unwrap();
}

#[cfg(feature = "raft")]
#[tokio::test]
async fn keys_and_backups_reach_the_store() {
    let dir = tempfile::tempdir().unwrap();
    let keys = Cluster::builder().encryption_config(dir.path().join("no-such-keys"));
    says(refusal(keys).await, "no-such-keys");
    let builder = Cluster::builder().member_timing(quorate::MemberTiming::default());
    #[cfg(feature = "s3")]
    let builder = builder.s3(quorate::S3Options::default());
    says(refusal(builder.backups(quorate::BackupSchedule::default())).await, "require a data_dir");
}

#[derive(Debug)]
struct Indifferent;

impl PreFilter for Indifferent {
    fn name(&self) -> &'static str {
        "Indifferent"
    }
}

impl Score for Indifferent {
    fn name(&self) -> &'static str {
        "Indifferent"
    }

    fn score(&self, _: &PodInfo, _: &NodeInfo, _: &[&NodeInfo]) -> i64 {
        0
    }
}

#[tokio::test]
async fn plugins_of_the_first_form_reach_the_scheduler() {
    let without = || Cluster::builder().scheduler(None);
    says(refusal(without().pre_filter(Indifferent)).await, "needs the scheduler");
    says(refusal(without().score(Indifferent, 1)).await, "needs the scheduler");
}
