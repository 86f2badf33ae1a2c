//! The files of a cluster: only their owner can read them, and the cluster does not start if its
//! log is lost.

use super::harness::{MiniKube, below, mini_kube, text};
use quorate_test_support::installed;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

#[test]
fn data_is_private_and_a_missing_raft_log_is_reported() {
    let Some(kubectl) = installed("kubectl") else { return };
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let kube = MiniKube::start(dir.path(), &kubectl, &["--tls", "--agents", "0"]);
    kube.ok("create secret generic keys --from-literal key=value", "");
    kube.stop();
    let open = |path: &&PathBuf| {
        let mode = path.symlink_metadata().unwrap().permissions().mode();
        !path.is_symlink() && mode & 0o077 != 0
    };
    let all = below(&data);
    assert!(all.len() > 10, "{all:?}");
    assert_eq!(all.iter().find(open), None, "others can read it");

    let log = data.join("members/1/log");
    fs::remove_dir_all(&log).unwrap();
    let ended = mini_kube(&format!("dev --port 0 --tls --agents 0 --data-dir {}", data.display()));
    let told = text(&ended.stderr);
    assert!(!ended.status.success(), "{told}");
    assert!(told.contains(log.to_str().unwrap()) && told.contains("missing"), "{told}");
}
