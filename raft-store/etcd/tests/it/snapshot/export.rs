//! Export: a real etcd restored from a quorate-etcd snapshot is indistinguishable from the
//! original.

use super::client::{assert_equal, assert_stay_equal};
use super::drive::drive;
use super::upstream::Upstream;
use crate::auth::client::Client;
use crate::support::TestServer;
use quorate_etcd::snapshot::SnapshotFile;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_restores_an_exported_snapshot() {
    let Some(upstream) = Upstream::find() else { return };
    for seed in [1, 2] {
        let root = tempfile::tempdir().unwrap();
        let ours = TestServer::start_in(&root.path().join("ours")).await;
        let client = Client::connect(ours.addr).await;
        drive(&client, seed, 150).await;

        let file = root.path().join("snapshot");
        upstream.save(None, ours.addr, &file);
        let told = SnapshotFile::open(&file).unwrap().status().unwrap();
        let [hash, revision, keys, bytes] = upstream.status(&file);
        assert_eq!(hash, u64::from(told.hash), "we read it as it does");
        assert_eq!(i64::try_from(revision).unwrap(), told.revision.0);
        assert_eq!((keys, bytes), (told.total_keys, told.total_bytes));

        let etcd = upstream.restore(&file).await;
        let real = Client::connect(etcd.addr).await;
        assert_stay_equal(&client, &real, seed + 100).await;
        ours.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_without_a_key_becomes_an_etcd_without_a_key() {
    let Some(upstream) = Upstream::find() else { return };
    let root = tempfile::tempdir().unwrap();
    let ours = TestServer::start_in(&root.path().join("ours")).await;
    let file = root.path().join("snapshot");
    upstream.save(None, ours.addr, &file);
    upstream.status(&file);
    let etcd = upstream.restore(&file).await;
    assert_equal(&Client::connect(ours.addr).await, &Client::connect(etcd.addr).await).await;
    ours.stop().await;
}
