//! Instances whose settings differ, or cannot work.

use crate::loopback::Loopback;
use crate::notes::write;
use quorate_runtime::{BackupSchedule, Instance, InstanceBuilder, MemberTiming, Policy};
use quorate_test_support::{eventually, soon};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tempfile::NamedTempFile;
use tracing::Dispatch;
use tracing::subscriber::{DefaultGuard, NoSubscriber};

/// The warnings of this thread, on which all tasks of these tests run.
struct Log {
    file: NamedTempFile,
    _default: DefaultGuard,
    /// With a single dispatcher, `tracing` would let the thread of another test disable an event for all.
    _second: Dispatch,
}

impl Log {
    fn capture() -> Self {
        let file = NamedTempFile::new().unwrap();
        let second = Dispatch::new(NoSubscriber::new());
        let writer = Arc::new(file.reopen().unwrap());
        let warnings = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN);
        let default = tracing::subscriber::set_default(warnings.with_writer(writer).finish());
        Self { file, _default: default, _second: second }
    }

    fn count(&self, text: &str) -> usize {
        std::fs::read_to_string(self.file.path()).unwrap().matches(text).count()
    }
}

async fn wait_for_differences(instance: &Instance, expected: &[&str]) {
    eventually("the metric has the differences", async || {
        let page = instance.metrics().await.unwrap();
        let lines = page.lines().filter(|line| !line.ends_with(" 0"));
        let found: BTreeSet<_> = lines
            .filter_map(|it| {
                it.strip_prefix("quorate_setting_differences{setting=\"")?.split('"').next()
            })
            .collect();
        if found == expected.iter().copied().collect() { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

fn changed(builder: InstanceBuilder) -> InstanceBuilder {
    builder
        .voters(5)
        .standbys(1)
        .replace_voter_after(Duration::from_secs(60))
        .timing(MemberTiming { election: Duration::from_secs(2), ..MemberTiming::default() })
        .lease(Duration::from_secs(20))
        .quota(1 << 30)
        .history(Duration::from_secs(60))
}

#[tokio::test]
async fn a_difference_is_reported_once_and_ends_with_the_rollout() {
    let log = Log::capture();
    let loopback = Loopback::new(1);
    let first = soon(loopback.builder(0).name("first").start()).await.unwrap();
    let second = changed(loopback.builder(1)).name("second").may_vote(false);
    let running = soon(second.clone().start()).await.unwrap();
    let mut expected =
        vec!["history", "lease", "quota", "replace_voter_after", "standbys", "timing", "voters"];
    wait_for_differences(&first, &expected).await;
    running.shutdown().await.unwrap();
    wait_for_differences(&first, &[]).await;

    let second = second.may_vote(true).backups(BackupSchedule::default());
    let second = soon(second.start()).await.unwrap();
    first.placement::<u32, ()>("shards", Policy::new()).await.unwrap();
    second.placement::<u32, ()>("shards", Policy::new().replicas(2)).await.unwrap();
    second.placement::<u32, ()>("only-here", Policy::new()).await.unwrap();
    expected.extend(["backups", "placement shards"]);
    wait_for_differences(&first, &expected).await;
    wait_for_differences(&second, &expected).await;
    assert_eq!(log.count(r#"`voters` differs: first has "3", and second has "5""#), 1);
    assert_eq!(log.count(r#"`placement shards` differs: second has "replicas 2"#), 1);

    first.kill().await;
    let first = changed(loopback.builder(0)).name("first").backups(BackupSchedule::default());
    let first = soon(first.start()).await.unwrap();
    wait_for_differences(&second, &[]).await;
    write(&first, 0, "it works").await;
    assert_eq!(log.count("too short to survive an election"), 0);
}

#[tokio::test]
async fn the_instances_in_a_backup_are_not_compared() {
    let log = Log::capture();
    let loopback = Loopback::new(1);
    let former = loopback.builder(0).name("former").lease(Duration::from_secs(600));
    let former = soon(former.start()).await.unwrap();
    let other = soon(loopback.builder(1).name("other").may_vote(false).start()).await.unwrap();
    wait_for_differences(&other, &["lease"]).await;
    other.shutdown().await.unwrap();
    former.backup(loopback.path("backup")).await.unwrap();
    former.kill().await;

    let builder = loopback.builder(0).name("restored").data_dir(loopback.path("restored"));
    let builder = builder.offline().restore(loopback.path("backup")).await.unwrap();
    let restored = soon(builder.start()).await.unwrap();
    let _joined = soon(loopback.builder(2).quota(1 << 30).may_vote(false).start()).await.unwrap();
    wait_for_differences(&restored, &["quota"]).await;
    assert_eq!(log.count("`lease` differs: restored has"), 0);
}

#[tokio::test]
async fn a_lease_that_an_election_outlasts_draws_a_warning() {
    let log = Log::capture();
    let loopback = Loopback::new(1);
    let timing = MemberTiming { election: Duration::from_secs(5), ..MemberTiming::default() };
    let _instance = soon(loopback.builder(0).timing(timing).start()).await.unwrap();
    assert_eq!(log.count("the lease of 10s is too short to survive an election"), 1);
}
