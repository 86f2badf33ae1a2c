//! Data directories on which a member refuses to start, and which it leaves unchanged.

use crate::cluster::{TIMEOUT, free_addresses, lone, options, start_ready};
use quorate_member::{Error, Member, MemberOptions};
use quorate_seams::Seams;
use quorate_store::{RangeRequest, Store, Txn};
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

async fn refused(options: MemberOptions) -> Error {
    Member::start(options, Seams::system()).await.unwrap_err()
}

/// Every file below a directory with its contents.
pub(crate) fn content(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.append(&mut content(&path));
        } else {
            match std::fs::read(&path) {
                // A member that runs deletes the files that it no longer needs.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                read => {
                    found.insert(path.clone(), read.unwrap());
                }
            }
        }
    }
    found
}

/// A data directory in which a member has run.
async fn lived_in() -> (tempfile::TempDir, MemberOptions) {
    let (root, options) = lone();
    let member = start_ready(options.clone()).await;
    member.txn(Txn::put("key", "value")).await.unwrap();
    member.shutdown().await.unwrap();
    (root, options)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_of_another_cluster_or_member_is_refused_untouched() {
    let (_root, options) = lived_in().await;
    let before = content(&options.data_dir);
    let mut other_cluster = options.clone();
    other_cluster.cluster = ClusterId(8);
    let mut other_member = options.clone().peers(BTreeMap::new());
    other_member.id = MemberId(2);
    for wrong in [other_cluster, other_member] {
        let error = refused(wrong).await;
        assert!(matches!(error, Error::Foreign { .. }), "{error}");
        assert!(error.to_string().contains(options.data_dir.to_str().unwrap()), "{error}");
    }
    assert!(content(&options.data_dir) == before, "nothing was written");
    let member = start_ready(options).await;
    assert_eq!(member.range(RangeRequest::key("key")).await.unwrap().kvs[0].value, "value");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_whose_log_and_state_are_gone_does_not_start_over() {
    let (_root, options) = lived_in().await;
    let dir = options.data_dir.clone();
    let log = dir.join("log");
    for part in [&log, &dir.join("state")] {
        std::fs::remove_dir_all(part).unwrap();
    }
    let before = content(&dir);
    let error = refused(options).await;
    assert!(matches!(error, Error::Damaged { .. }), "{error}");
    assert!(error.to_string().contains(log.to_str().unwrap()), "{error}");
    assert!(content(&dir) == before, "nothing was written");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_and_a_directory_in_use_are_refused_by_name() {
    let root = tempfile::tempdir().unwrap();
    let addresses = free_addresses(2);
    let first = options(root.path(), 1, &addresses[..1]);
    let running = start_ready(first.clone()).await;

    let mut same_port = first.clone();
    same_port.data_dir = root.path().join("elsewhere");
    let error = refused(same_port).await;
    assert!(matches!(error, Error::Listen { .. }), "{error}");
    assert!(error.to_string().contains(&addresses[0].to_string()), "{error}");
    assert!(!root.path().join("elsewhere").exists());

    let mut same_dir = first.clone();
    same_dir.listen = addresses[1];
    let error = refused(same_dir).await;
    assert!(matches!(error, Error::InUse { .. }), "{error}");
    running.txn(Txn::put("still", "works")).await.unwrap();
}

#[tokio::test]
async fn options_that_cannot_work_are_refused() {
    let root = tempfile::tempdir().unwrap();
    let mut options = options(root.path(), 1, &free_addresses(3));
    options.peers.remove(&MemberId(1));
    let error = refused(options).await.to_string();
    assert!(error.contains("member 1 itself"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_state_is_refused_or_read_right_and_never_served_wrong() {
    let root = tempfile::tempdir().unwrap();
    let options = options(root.path(), 1, &free_addresses(1)).snapshots(50, 20);
    let member = start_ready(options.clone()).await;
    for number in 0..300 {
        member.txn(Txn::put(format!("{number:04}"), vec![b'v'; 1000])).await.unwrap();
    }
    let revision = member.status().revision;
    let hash = member.hash_kv(revision).await.unwrap();
    member.shutdown().await.unwrap();
    let whole = content(&options.data_dir);
    let put_back = || {
        std::fs::remove_dir_all(&options.data_dir).unwrap();
        for (path, bytes) in &whole {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, bytes).unwrap();
        }
    };
    let kinds = ["CURRENT", "MANIFEST", ".sst", "ACTIVE", "FORMAT"];
    let of_a_kind = |path: &&PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy();
        kinds.iter().any(|kind| name.contains(kind))
    };
    let (mut refused, mut served) = (0, 0);
    for path in whole.keys().filter(of_a_kind) {
        for part in [3, 2] {
            put_back();
            let mut bytes = whole[path].clone();
            let at = bytes.len() * (part - 1) / part;
            bytes[at] ^= 0x20;
            std::fs::write(path, bytes).unwrap();
            let Ok(member) = Member::start(options.clone(), Seams::system()).await else {
                refused += 1;
                continue;
            };
            // It may detect the damage only when it reads; its responses must be correct.
            let ready = member.wait_ready(TIMEOUT).await.is_ok();
            if ready && let Ok(found) = member.hash_kv(revision).await {
                assert_eq!(found.hash, hash.hash, "{} at {at}", path.display());
                served += 1;
            }
            member.kill().await;
        }
    }
    println!("{refused} refused, {served} unharmed");
    assert!(refused >= 4, "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_that_is_gone_while_the_log_goes_on_without_it_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let options = options(root.path(), 1, &free_addresses(1)).snapshots(50, 20);
    let member = start_ready(options.clone()).await;
    for number in 0..300 {
        member.txn(Txn::put(format!("{number:04}"), "v")).await.unwrap();
    }
    member.shutdown().await.unwrap();
    std::fs::remove_dir_all(options.data_dir.join("state")).unwrap();
    let error = refused(options.clone()).await;
    assert!(error.to_string().contains("state"), "{error}");
    let before = content(&options.data_dir.join("log"));
    let again = refused(options.clone()).await;
    assert_eq!(again.to_string(), error.to_string(), "and again");
    assert_eq!(content(&options.data_dir.join("log")).len(), before.len());
}
