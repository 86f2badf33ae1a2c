//! Import: a quorate-etcd created from a real etcd's snapshot or data directory is
//! indistinguishable from the original.

use super::client::{assert_equal, assert_stay_equal};
use super::drive::drive;
use super::upstream::Upstream;
use super::{imported, reason};
use crate::auth::client::Client;
use crate::support::TestServer;
use quorate_etcd::snapshot::{Error, SnapshotFile};
use quorate_types::Revision;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_imported_snapshot_equals_its_etcd() {
    let Some(upstream) = Upstream::find() else { return };
    for seed in [3, 4] {
        let root = tempfile::tempdir().unwrap();
        let etcd = upstream.start(&root.path().join("theirs"), &[]).await;
        let real = Client::connect(etcd.addr).await;
        drive(&real, seed, 150).await;
        let file = root.path().join("snapshot");
        upstream.save(None, etcd.addr, &file);

        let dir = root.path().join("ours");
        let told = imported(SnapshotFile::open(&file).unwrap(), &dir).await.unwrap();
        assert!(told.loaded.revision > Revision(1) && told.loaded.changes > 0);
        let ours = TestServer::start_in(&dir).await;
        let client = Client::connect(ours.addr).await;
        assert_stay_equal(&real, &client, seed + 100).await;
        ours.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_imported_data_directory_equals_its_etcd() {
    let Some(upstream) = Upstream::find() else { return };
    let root = tempfile::tempdir().unwrap();
    let theirs = root.path().join("theirs");
    let mut etcd = upstream.start(&theirs, &[]).await;
    drive(&Client::connect(etcd.addr).await, 5, 100).await;
    let error = SnapshotFile::open_data_dir(&theirs).unwrap_err();
    assert!(matches!(error, Error::InUse { .. }), "{error}");
    etcd.terminate();

    let dir = root.path().join("ours");
    imported(SnapshotFile::open_data_dir(&theirs).unwrap(), &dir).await.unwrap();
    let ours = TestServer::start_in(&dir).await;
    let etcd = upstream.start(&theirs, &[]).await;
    assert_equal(&Client::connect(etcd.addr).await, &Client::connect(ours.addr).await).await;
    ours.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_data_directory_whose_database_lags_is_refused() {
    let Some(upstream) = Upstream::find() else { return };
    let root = tempfile::tempdir().unwrap();
    let theirs = root.path().join("theirs");
    // The database is committed only once an hour.
    let lazily = ["--backend-batch-interval", "1h", "--backend-batch-limit", "1000000"];
    let mut etcd = upstream.start(&theirs, &lazily).await;
    drive(&Client::connect(etcd.addr).await, 6, 50).await;
    etcd.kill();
    let database = SnapshotFile::open_data_dir(&theirs).unwrap();
    let error = imported(database, &root.path().join("ours")).await.unwrap_err();
    let error = reason(error);
    assert!(matches!(error, Error::Lagging { .. }), "{error}");
}
