//! Backups, and clusters that are restored from them.

use crate::{eventually, noise, read, refusal, says};
use quorate::store::{RangeRequest, Txn};
use quorate::{BackupSchedule, Cluster};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_becomes_a_cluster_of_another_size() {
    let (_alone, dir) = crate::alone();
    let old = Cluster::builder().data_dir(dir.path().join("old")).bare().start().await.unwrap();
    let written = old.store().txn(Txn::put("key", noise(100_000))).await.unwrap().revision;
    let file = dir.path().join("backup");
    let bytes = old.maintenance().backup(&file).await.unwrap();
    let found = std::fs::metadata(&file).unwrap();
    assert_eq!(bytes, found.len());
    assert_eq!(found.permissions().mode() & 0o777, 0o600, "it holds Secrets");
    says(old.maintenance().backup(&file).await.unwrap_err(), "exists");
    let (copy, bytes) = old.maintenance().backup_to(Vec::new()).await.unwrap();
    assert_eq!(bytes, copy.len() as u64);
    // A pipe can be read only once.
    let pipe = dir.path().join("copy");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    std::thread::spawn(move || std::fs::write(pipe, copy).unwrap());
    old.shutdown().await.unwrap();

    for (name, members) in [("backup", 3), ("copy", 1)] {
        let data = dir.path().join(format!("from-{name}"));
        let builder = || Cluster::builder().data_dir(&data).members(members).bare();
        let restored = builder().offline().restore(dir.path().join(name)).await.unwrap();
        let cluster = restored.start().await.unwrap();
        let found = cluster.store().range(RangeRequest::key("key")).await.unwrap();
        assert_eq!((found.kvs[0].mod_revision, &found.kvs[0].value), (written, &noise(100_000)));
        assert!(cluster.store().status().compacted > written, "old watches do not go on");
        assert_eq!(cluster.maintenance().members().await.len() as u64, members);
        cluster.shutdown().await.unwrap();
        says(builder().offline().restore(&file).await.unwrap_err(), "not used yet");
        builder().start().await.unwrap().shutdown().await.unwrap();
    }
}

fn names(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).unwrap();
    let mut names: Vec<_> =
        entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_restore_changes_nothing_and_one_in_place_keeps_the_old_store() {
    let (_alone, dir) = crate::alone();
    let [data, new, good, cut] = ["data", "new", "good", "cut"].map(|name| dir.path().join(name));
    let at = |data: &Path| Cluster::builder().data_dir(data).bare();
    let value = async |builder: quorate::ClusterBuilder| {
        let cluster = builder.start().await.unwrap();
        let found = read(&cluster).await;
        cluster.shutdown().await.unwrap();
        found
    };
    let cluster = at(&data).start().await.unwrap();
    cluster.store().txn(Txn::put("key", "before")).await.unwrap();
    cluster.maintenance().backup(&good).await.unwrap();
    cluster.store().txn(Txn::put("key", "after")).await.unwrap();
    let bytes = std::fs::read(&good).unwrap();
    std::fs::write(&cut, &bytes[..bytes.len() - 20]).unwrap();
    let objects =
        cluster.store().range(RangeRequest::prefix("/registry/")).await.unwrap().kvs.len();
    assert_eq!(at(&data).offline().check_backup(&good).await.unwrap().objects, objects);
    at(&data).offline().check_backup(&cut).await.unwrap_err();
    cluster.shutdown().await.unwrap();

    let before = names(&data);
    at(&new).offline().restore(&cut).await.unwrap_err();
    at(&data).offline().restore_in_place(&cut).await.unwrap_err();
    assert_eq!((new.exists(), names(&data)), (false, before));
    assert_eq!(
        value(at(&data).members(3).offline().restore_in_place(&good).await.unwrap()).await,
        "before"
    );
    assert_eq!(value(at(&data.join("replaced/1"))).await, "after");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scheduled_backups_replace_only_their_own_and_report_failures() {
    let (_alone, dir) = crate::alone();
    let (folder, foreign) =
        (dir.path().join("backups"), "20260101T000000Z-local-0000000000000007.backup");
    std::fs::write(&folder, "not a directory").unwrap();
    let schedule =
        BackupSchedule::default().dir(&folder).interval(Duration::from_secs(1)).retention(2);
    let cluster = Cluster::builder()
        .data_dir(dir.path().join("data"))
        .bare()
        .store(|store| store.backups(schedule));
    let cluster = cluster.start().await.unwrap();
    let metric = async |name: &str| -> Option<u64> {
        let text = cluster.maintenance().metrics().await.unwrap();
        text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
    };
    eventually("a failure", async || metric("quorate_backup_failures_total").await > Some(0)).await;
    assert_eq!(metric("quorate_backup_age_seconds").await, None);

    std::fs::remove_file(&folder).unwrap();
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join(foreign), "of a lost cluster").unwrap();
    let own = || {
        Vec::from_iter(
            names(&folder).into_iter().filter(|it| it.ends_with(".backup") && it != foreign),
        )
    };
    eventually("a backup", async || !own().is_empty()).await;
    let first = own().remove(0);
    eventually("two later ones", async || !own().contains(&first) && own().len() == 2).await;
    assert!(metric("quorate_backup_age_seconds").await.is_some());
    cluster.shutdown().await.unwrap();
    assert!(folder.join(foreign).exists());
    Cluster::builder().offline().check_backup(folder.join(own().pop().unwrap())).await.unwrap();
}

#[tokio::test]
async fn a_cluster_in_memory_refuses_disk_maintenance() {
    let _alone = crate::alone();
    let cluster = Cluster::builder().bare().start().await.unwrap();
    let maintenance = cluster.maintenance();
    cluster.store().txn(Txn::put("key", "value")).await.unwrap();
    let compacted = maintenance.compact().await.unwrap();
    assert_eq!(cluster.store().status().compacted, compacted);
    maintenance.defragment().await.unwrap();
    assert!(maintenance.sizes().await.unwrap().is_empty());
    assert!(maintenance.members().await.is_empty());
    let refused = maintenance.backup("/nowhere").await.unwrap_err().to_string();
    assert!(refused.contains("in memory") && refused.contains("data_dir"), "{refused}");
    says(maintenance.remove_member("b").await.unwrap_err(), "share one process");
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn impossible_settings_are_named() {
    let _alone = crate::alone();
    let builder = || Cluster::builder().bare();
    says(
        refusal(builder().store(|store| store.history(Duration::ZERO))).await,
        "history: must be a second",
    );
    assert!(
        refusal(builder().store(|store| store.history_revisions(0)))
            .await
            .contains("history_revisions: must be 1")
    );
    assert!(
        refusal(builder().store(|store| store.quota(1000))).await.contains("quota: must be 16 MiB")
    );
}
