//! Backups and restores.

use crate::loopback::Loopback;
use crate::notes::{Notes, serve, wait_for_grants, wait_for_text, write};
use quorate_runtime::seams::{Random, SeededRandom};
use quorate_runtime::{BackupSchedule, Error, Instance};
use quorate_test_support::eventually;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_fetched_without_a_vote_restores_with_higher_epochs() {
    let loopback = Loopback::new(1);
    let builder = |number| loopback.builder(number).voters(1).lease(Duration::from_secs(4));
    let voter = builder(0).start().await.unwrap();
    let other = builder(1).start().await.unwrap();
    // Enough for more chunks than a transfer queues.
    let random = SeededRandom::new(1);
    for key in ["a", "b", "c", "d"] {
        let noise: Vec<u8> = (0..60_000).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        other.store().txn(quorate_runtime::store::Txn::put(key, noise)).await.unwrap();
    }
    write(&other, 0, "before").await;
    let file = loopback.path("backup");
    let size = other.backup(&file).await.unwrap();
    assert_eq!(file.metadata().unwrap().len(), size);
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(matches!(other.backup(&file).await, Err(Error::Io { .. })));

    write(&other, 0, "after").await;
    let (placement, _serving) = serve(&other).await;
    let former_epoch = placement.wait_for_owner(&0).await.unwrap().epoch();
    voter.kill().await;
    assert!(other.backup(loopback.path("none")).await.unwrap_err().is_transient());
    assert_eq!(fs::read_dir(loopback.path("")).unwrap().count(), 3);
    fs::remove_dir_all(loopback.path("0")).unwrap();

    let restored = builder(0).offline().restore(&file).await.unwrap().start().await.unwrap();
    assert_ne!(restored.cluster_id(), voter.cluster_id());
    assert!(other.failed().await.to_string().contains("restored"));
    other.shutdown().await.unwrap();
    let other = builder(1).start().await.unwrap();
    wait_for_text(&other, 0, "before").await;
    let (placement, _serving) = serve(&other).await;
    wait_for_grants(&placement, 1).await;
    assert!(placement.wait_for_owner(&0).await.unwrap().epoch() > former_epoch);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_voters_follow_the_schedule() {
    let loopback = Loopback::new(1);
    let schedule = BackupSchedule::default().interval(Duration::from_secs(1));
    let builder = |number| loopback.builder(number).voters(1).backups(schedule.clone());
    let first = builder(0).start().await.unwrap();
    let second = builder(1).start().await.unwrap();
    let age = "quorate_backup_age_seconds";
    eventually("a backup", async || first.metrics().await.unwrap().contains(age)).await;
    assert!(!second.metrics().await.unwrap().contains("quorate_backup"));

    first.leave().await.unwrap();
    eventually("a backup of the new voter", async || second.metrics().await.unwrap().contains(age))
        .await;
    second.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_is_no_backup_leaves_no_directory() {
    let loopback = Loopback::new(1);
    fs::write(loopback.path("junk"), "junk").unwrap();
    loopback.builder(0).offline().restore(loopback.path("junk")).await.unwrap_err();
    assert!(!loopback.path("0").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_without_quorum_takes_a_backup_only_if_asked_by_name() {
    let loopback = Loopback::new(3);
    let all = loopback.start(0..3).await;
    write(&all[0], 0, "before").await;
    all[1].kill().await;
    all[2].kill().await;
    eventually("the loss is noticed", async || !all[0].maintenance().has_majority()).await;
    let file = loopback.path("backup");
    let error = all[0].backup(&file).await.unwrap_err();
    assert!(error.is_transient() && error.to_string().contains("backup_without_quorum"), "{error}");
    assert!(!file.exists());

    all[0].backup_without_quorum(&file).await.unwrap();
    let restored = Instance::builder(loopback.path("restored")).machine(Notes);
    let restored = restored.offline().restore(&file).await.unwrap().start().await.unwrap();
    wait_for_text(&restored, 0, "before").await;
}
