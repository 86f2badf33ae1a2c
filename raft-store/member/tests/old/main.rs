//! Data of the first release can be opened, is unchanged, and can be written to.
//!
//! `first.tar.gz` contains the data directory of a member that was killed while running, and a
//! backup of it. Both were written by a program that used `quorate-member` at commit `c816afe`; the
//! assertions match what it wrote.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use quorate_member::{ClusterMember, Member, MemberOptions, Restore, Role, owner, restore};
use quorate_seams::Seams;
use quorate_store::{KeyRange, RangeRequest, Store, Txn};
use quorate_test_support::eventually;
use quorate_types::{ClusterId, LeaseId, MemberId, Revision};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);
/// The hash of everything up to revision 24.
const HASH: u32 = 3_183_947_864;

fn unpacked() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/old/first.tar.gz");
    let status = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(status.unwrap().success());
    dir
}

fn options(dir: &Path, cluster: ClusterId) -> MemberOptions {
    MemberOptions::new(cluster, MemberId(1), dir, "127.0.0.1:0".parse().unwrap())
}

async fn start(dir: &Path, cluster: ClusterId) -> Member {
    let member = Member::start(options(dir, cluster), Seams::system()).await.unwrap();
    member.wait_ready(LIMIT).await.unwrap();
    member
}

/// Checks the keys, all their revisions, and the lease.
async fn check(member: &Member) {
    for number in 0..20u8 {
        let request = RangeRequest::key(format!("/count/{number:02}"));
        let written = Revision(i64::from(number) + 2);
        let then = member.range(request.clone().at(written)).await.unwrap();
        let (kv, value) = (&then.kvs[0], format!("value {number}"));
        assert_eq!((&*kv.value, kv.mod_revision), (value.as_bytes(), written));
        let now = member.range(request).await.unwrap().kvs;
        match number {
            0 => assert_eq!((&*now[0].value, now[0].version), (&b"changed"[..], 2)),
            19 => assert!(now.is_empty(), "it was deleted"),
            _ => assert_eq!(now, then.kvs),
        }
    }
    let lease = member.lease_time_to_live(LeaseId(77)).await.unwrap();
    assert_eq!(lease.keys, ["/leased"]);
    let leased = member.range(RangeRequest::key("/leased")).await.unwrap();
    assert_eq!((leased.kvs[0].lease, &*leased.kvs[0].value), (LeaseId(77), &b"kept"[..]));
}

#[tokio::test]
async fn the_directory_of_the_first_release_is_read_whole_and_written_on() {
    let dir = unpacked();
    let path = dir.path().join("member");
    let found = owner(&Seams::system().disk, &path).unwrap();
    assert_eq!(found, Some((ClusterId(7), MemberId(1))));
    for round in 0..2 {
        let member = start(&path, ClusterId(7)).await;
        check(&member).await;
        let hash = member.hash_kv(Revision(24)).await.unwrap();
        assert_eq!(hash.hash, HASH, "the history is the same to the last byte");
        let auth = member.core().auth().await.unwrap();
        let users: Vec<&str> = auth.users().map(|(name, _)| name).collect();
        assert_eq!((users, auth.role("reader").is_some()), (vec!["alice", "root"], true));
        let key = format!("/new/{round}");
        member.txn(Txn::put(key, "written on")).await.unwrap();
        let new = member.range(RangeRequest::new(KeyRange::prefix("/new/"))).await.unwrap();
        assert_eq!(new.count, round + 1);
        let upgraded = async || member.core().cluster_version() == 7;
        eventually("the cluster uses the formats of this release", upgraded).await;
        member.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn a_member_of_the_first_release_does_not_start_over_once_it_is_upgraded() {
    let dir = unpacked();
    let path = dir.path().join("member");
    start(&path, ClusterId(7)).await.shutdown().await.unwrap();
    for part in ["log", "state"] {
        std::fs::remove_dir_all(path.join(part)).unwrap();
    }
    let error = Member::start(options(&path, ClusterId(7)), Seams::system()).await.unwrap_err();
    assert!(error.to_string().contains(path.join("log").to_str().unwrap()), "{error}");
}

#[tokio::test]
async fn a_backup_of_the_first_release_is_restored() {
    let dir = unpacked();
    let path = dir.path().join("restored");
    let voter = ClusterMember::new(MemberId(1), "127.0.0.1:1", Role::Voter);
    let to = Restore::new(ClusterId(8), MemberId(1), vec![voter]);
    restore(dir.path().join("backup"), &path, to, Seams::system()).await.unwrap();
    let member = start(&path, ClusterId(8)).await;
    check(&member).await;
    member.shutdown().await.unwrap();
}
