//! Backups, and clusters that are restored from them.

use crate::noise;
use quorate::Cluster;
use quorate::store::{RangeRequest, Txn};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_becomes_a_cluster_of_another_size() {
    let _alone = crate::alone();
    let dir = tempfile::tempdir().unwrap();
    let old = Cluster::builder().data_dir(dir.path().join("old")).bare().start().await.unwrap();
    let written = old.store().txn(Txn::put("key", noise(100_000))).await.unwrap().revision;
    let file = dir.path().join("backup");
    let bytes = old.maintenance().backup(&file).await.unwrap();
    let found = std::fs::metadata(&file).unwrap();
    assert_eq!(bytes, found.len());
    assert_eq!(found.permissions().mode() & 0o777, 0o600, "it holds Secrets");
    let again = old.maintenance().backup(&file).await.unwrap_err().to_string();
    assert!(again.contains("exists"), "{again}");
    let (copy, bytes) = old.maintenance().backup_to(Vec::new()).await.unwrap();
    assert_eq!(bytes, copy.len() as u64);
    std::fs::File::create(dir.path().join("copy")).unwrap().write_all(&copy).unwrap();
    old.shutdown().await.unwrap();

    for (name, members) in [("backup", 3), ("copy", 1)] {
        let data = dir.path().join(format!("from-{name}"));
        let builder = || Cluster::builder().data_dir(&data).members(members).bare();
        let restored = builder().restore(dir.path().join(name)).await.unwrap();
        let cluster = restored.start().await.unwrap();
        let found = cluster.store().range(RangeRequest::key("key")).await.unwrap();
        assert_eq!((found.kvs[0].mod_revision, &found.kvs[0].value), (written, &noise(100_000)));
        assert!(cluster.store().status().compacted > written, "old watches do not go on");
        assert_eq!(cluster.maintenance().members().await.len() as u64, members);
        cluster.shutdown().await.unwrap();
        let used = builder().restore(dir.path().join(name)).await.unwrap_err().to_string();
        assert!(used.contains("not used yet"), "{used}");
        builder().start().await.unwrap().shutdown().await.unwrap();
    }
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
    let refused = maintenance.remove_member("b").await.unwrap_err().to_string();
    assert!(refused.contains("share one process"), "{refused}");
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn impossible_settings_are_named() {
    let _alone = crate::alone();
    let told = async |builder: quorate::ClusterBuilder| {
        builder.bare().start().await.unwrap_err().to_string()
    };
    let builder = Cluster::builder;
    let short = told(builder().history(std::time::Duration::ZERO)).await;
    assert!(short.contains("history: must be a second"), "{short}");
    assert!(told(builder().history_revisions(0)).await.contains("history_revisions: must be 1"));
    assert!(told(builder().quota(1000)).await.contains("quota: must be 16 MiB"));
}
