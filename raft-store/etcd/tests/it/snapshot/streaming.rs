//! The snapshot stream itself, from quorate-etcd to quorate-etcd.

use super::client::assert_stay_equal;
use super::drive::drive;
use super::imported;
use crate::auth::client::Client;
use crate::support::{TestServer, put};
use quorate_etcd::snapshot::SnapshotFile;
use quorate_store::Store;

/// Receives a snapshot, and checks that the remaining bytes count down to zero.
pub(crate) async fn save(ours: &TestServer) -> Vec<u8> {
    let mut stream = Client::connect(ours.addr).await.snapshot().await;
    let mut file = Vec::new();
    let mut whole = None;
    while let Some(piece) = stream.message().await.unwrap() {
        let is_checksum = whole.is_some_and(|whole| file.len() as u64 == whole);
        file.extend_from_slice(&piece.blob);
        let so_far = file.len() as u64 + piece.remaining_bytes;
        if is_checksum {
            assert_eq!((piece.blob.len(), piece.remaining_bytes), (32, 0));
        } else {
            assert_eq!(*whole.get_or_insert(so_far), so_far);
        }
    }
    file
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exported_snapshot_imports_unchanged() {
    let root = tempfile::tempdir().unwrap();
    for seed in [8, 9] {
        let dir = root.path().join(format!("{seed}"));
        let ours = TestServer::start_in(&dir.join("first")).await;
        let client = Client::connect(ours.addr).await;
        drive(&client, seed, 150).await;
        let file = dir.join("snapshot");
        std::fs::write(&file, save(&ours).await).unwrap();
        let copied = dir.join("second");
        imported(SnapshotFile::open(&file).unwrap(), &copied).await.unwrap();
        let copy = TestServer::start_in(&copied).await;
        let other = Client::connect(copy.addr).await;
        assert_stay_equal(&client, &other, seed + 100).await;
        ours.stop().await;
        copy.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_reader_blocks_nothing_and_sees_one_revision() {
    let root = tempfile::tempdir().unwrap();
    let ours = TestServer::start_in(&root.path().join("ours")).await;
    let client = Client::connect(ours.addr).await;
    let put = |key: String| put(&key, vec![b'v'; 64 * 1024]);
    // More data than the flow-control windows of a connection hold.
    for number in 0..500 {
        client.kv().put(put(format!("before/{number}"))).await.unwrap();
    }
    let mut still = Client::connect(ours.addr).await.snapshot().await;
    let mut file = still.message().await.unwrap().unwrap().blob.to_vec();
    for number in 0..50 {
        client.kv().put(put(format!("after/{number}"))).await.unwrap();
    }
    while let Some(piece) = still.message().await.unwrap() {
        file.extend_from_slice(&piece.blob);
    }
    let path = root.path().join("snapshot");
    std::fs::write(&path, &file).unwrap();
    let status = SnapshotFile::open(&path).unwrap().status().unwrap();
    assert_eq!(status.revision.0, 501, "what came later is not in it");

    // A client that disconnects in the middle releases everything: the directory can be used again.
    let mut gone = Client::connect(ours.addr).await.snapshot().await;
    gone.message().await.unwrap().unwrap();
    drop(gone);
    ours.stop().await;
    let again = TestServer::start_in(&root.path().join("ours")).await;
    assert_eq!(again.member.status().revision.0, 551);
    again.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_stalled_readers_block_nothing() {
    let ours = TestServer::start().await;
    let client = Client::connect(ours.addr).await;
    let put = put("k", vec![b'v'; 1024 * 1024]);
    for _ in 0..8 {
        client.kv().put(put.clone()).await.unwrap();
    }
    // More snapshots than there are blocking threads.
    let mut standing = Vec::new();
    for _ in 0..600 {
        standing.push(client.snapshot().await);
    }
    // On another connection, because the windows of this one are full.
    let (.., revision) = Client::connect(ours.addr).await.hash(0).await;
    assert_eq!(revision, 9);
    drop(standing);
    assert!(!save(&ours).await.is_empty(), "those that are gone make room");
    ours.stop().await;
}
