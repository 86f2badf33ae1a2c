//! Damage in the files of a running member.

use crate::{LIMIT, addresses, eventually, noise};
use quorate::store::{RangeRequest, Txn};
use quorate::{Cluster, Peers};
use quorate_seams::{SystemClock, timeout};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Writes a value that is large enough to be found in the files of the state.
async fn fill(cluster: Cluster) {
    cluster.store().txn(Txn::put("large", noise(400_000))).await.unwrap();
    eventually("all have it", async || {
        cluster.maintenance().verify().await.is_ok_and(|found| found.is_whole())
    })
    .await;
    cluster.shutdown().await.unwrap();
}

/// Flips a bit in each large table file below a directory.
fn flip(dir: &Path) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            flip(&path);
        } else if path.extension().is_some_and(|extension| extension == "sst") {
            let bytes = std::fs::read(&path).unwrap();
            if let Some(byte) = bytes.get(200_000) {
                let file = std::fs::File::options().write(true).open(path).unwrap();
                file.write_all_at(&[byte ^ 1], 200_000).unwrap();
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corruption_is_reported_with_member_file_and_a_working_remedy() {
    let (_alone, dir) = crate::alone();
    let peers = Peers::new("a", addresses(&["a"]));
    let start = || Cluster::builder().data_dir(dir.path()).peers(peers.clone()).bare().start();
    fill(start().await.unwrap()).await;
    let cluster = start().await.unwrap();
    let id = cluster.maintenance().members().await[0].id;
    flip(dir.path());
    assert!(cluster.maintenance().backup_to(Vec::new()).await.is_err());
    let failed = timeout(&*SystemClock::shared(), LIMIT, cluster.run_until_signal()).await;
    let error = failed.expect("it ends").unwrap_err().to_string();
    assert!(error.starts_with(&format!("member {:x} (a): no longer takes part", id.0)), "{error}");
    assert!(error.contains(".sst") && error.contains("start the member again"), "{error}");

    let cluster = start().await.unwrap();
    let found = cluster.store().range(RangeRequest::key("large")).await.unwrap();
    assert!(found.kvs[0].value == noise(400_000));
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_members_in_one_process_go_on_when_one_is_damaged() {
    let (_alone, dir) = crate::alone();
    let start = || Cluster::builder().data_dir(dir.path()).members(3).bare().start();
    fill(start().await.unwrap()).await;
    let cluster = start().await.unwrap();
    let first = cluster.maintenance().members().await[0].id;
    flip(&dir.path().join("members").join(first.to_string()));
    // The first member makes the backups.
    assert!(cluster.maintenance().backup_to(Vec::new()).await.is_err());
    eventually("it has ended", async || cluster.maintenance().sizes().await.is_err()).await;
    let found = cluster.store().range(RangeRequest::key("large")).await.unwrap();
    assert!(found.kvs[0].value == noise(400_000));
    cluster.maintenance().backup_to(Vec::new()).await.unwrap();

    cluster.kill_member(first).await.unwrap();
    cluster.restart_member(first).await.unwrap();
    assert!(cluster.maintenance().verify().await.unwrap().is_whole());
    cluster.shutdown().await.unwrap();
}
