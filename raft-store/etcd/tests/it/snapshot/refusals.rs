//! Invalid files: the error names the problem, and nothing is created from them.

use super::drive::drive;
use super::streaming::save;
use super::{crafted, imported, reason};
use crate::auth::client::Client;
use crate::support::TestServer;
use quorate_etcd::snapshot::{Error, SnapshotFile};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_snapshots_are_refused() {
    let root = tempfile::tempdir().unwrap();
    let ours = TestServer::start_in(&root.path().join("ours")).await;
    drive(&Client::connect(ours.addr).await, 7, 60).await;
    let whole = save(&ours).await;
    ours.stop().await;
    let path = root.path().join("snapshot");
    let open = |bytes: &[u8]| {
        std::fs::write(&path, bytes).unwrap();
        SnapshotFile::open(&path).unwrap_err()
    };
    let mut flipped = whole.clone();
    flipped[5000] ^= 1;
    assert!(matches!(open(&flipped), Error::Checksum { .. }));
    assert!(matches!(open(&whole[..whole.len() - 32]), Error::NoChecksum { .. }));
    assert!(matches!(open(&whole[..whole.len() - 512]), Error::Checksum { .. }));
    assert!(matches!(open(b""), Error::NoChecksum { .. }));
    let missing = SnapshotFile::open(root.path().join("missing")).unwrap_err();
    assert!(matches!(missing, Error::Io { .. }));
    std::fs::write(&path, vec![7; 8192]).unwrap();
    let error = SnapshotFile::open_unchecked(&path).unwrap_err();
    assert!(error.to_string().contains("`magic`"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_database_contents_are_named() {
    let cases: [(&str, &[u8], &[u8], &str); 7] = [
        ("key", b"short", b"", "not a valid revision key"),
        ("key", b"\0\0\0\0\0\0\0\0_\0\0\0\0\0\0\0\0", b"", "out of range"),
        ("key", b"\0\0\0\0\0\0\0\x02_\0\0\0\0\0\0\0\0", b"\xff", "not a valid key-value message"),
        ("lease", &[0; 8], b"\xff", "not a valid lease"),
        ("lease", &[0, 0, 0, 0, 0, 0, 0, 1], &[8, 2, 16, 9], "not a valid lease with this id"),
        ("meta", b"consistent_index", b"7", "not a valid number"),
        ("meta", b"finishedCompactRev", b"7", "not a valid revision"),
    ];
    for (bucket, key, value, expected) in cases {
        let root = tempfile::tempdir().unwrap();
        let path = crafted(root.path(), &[(bucket, key, value)]);
        let file = SnapshotFile::open_unchecked(path).unwrap();
        let error = reason(imported(file, &root.path().join("ours")).await.unwrap_err());
        assert!(error.to_string().contains(expected), "{bucket} {key:?}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_non_empty_directory_is_left_alone() {
    let root = tempfile::tempdir().unwrap();
    let path = crafted(root.path(), &[("meta", b"other", b"")]);
    let dir = root.path().join("ours");
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join("other"), "").unwrap();
    let error = imported(SnapshotFile::open_unchecked(path).unwrap(), &dir).await.unwrap_err();
    assert!(matches!(error, quorate_member::Error::Damaged { .. }), "{error}");
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 1);
}
