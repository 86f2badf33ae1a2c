//! Export: a real etcd restored from a quorate-etcd snapshot is indistinguishable from the
//! original.

use super::client::{Client, assert_equal};
use super::drive::drive;
use super::upstream::Upstream;
use crate::support::TestServer;
use quorate_etcd::snapshot::SnapshotFile;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_restores_an_exported_snapshot() {
    let Some(upstream) = Upstream::find() else { return };
    for seed in [1, 2] {
        let root = tempfile::tempdir().unwrap();
        let ours = TestServer::start_in(&root.path().join("ours")).await;
        let mut client = Client::connect(ours.addr).await;
        drive(&mut client, seed, 150).await;

        let file = root.path().join("snapshot");
        upstream.save(ours.addr, &file);
        let told = SnapshotFile::open(&file).unwrap().status().unwrap();
        let [hash, revision, keys, bytes] = upstream.status(&file);
        assert_eq!(hash, u64::from(told.hash), "we read it as it does");
        assert_eq!(i64::try_from(revision).unwrap(), told.revision.0);
        assert_eq!((keys, bytes), (told.total_keys, told.total_bytes));

        let dir = root.path().join("theirs");
        upstream.restore(&file, &dir);
        let etcd = upstream.start(&dir, &[]).await;
        let mut real = Client::connect(etcd.addr).await;
        assert_equal(&mut client, &mut real).await;

        // The same changes to both servers have the same effects.
        let answers = drive(&mut client, seed + 100, 60).await;
        assert_eq!(answers, drive(&mut real, seed + 100, 60).await);
        assert_equal(&mut client, &mut real).await;
        ours.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_without_a_key_becomes_an_etcd_without_a_key() {
    let Some(upstream) = Upstream::find() else { return };
    let root = tempfile::tempdir().unwrap();
    let ours = TestServer::start_in(&root.path().join("ours")).await;
    let file = root.path().join("snapshot");
    upstream.save(ours.addr, &file);
    upstream.status(&file);
    let dir = root.path().join("theirs");
    upstream.restore(&file, &dir);
    let etcd = upstream.start(&dir, &[]).await;
    assert_equal(&mut Client::connect(ours.addr).await, &mut Client::connect(etcd.addr).await)
        .await;
    ours.stop().await;
}
