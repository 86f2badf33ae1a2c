//! The disk of the raft log fails: the member reports it, releases everything, and can start again.
//! Or the disk is slow.

use crate::cluster::{TIMEOUT, free_addresses, leader_first, options};
use quorate_member::{Member, MemberOptions};
use quorate_seams::{Crash, Seams, SimDisk};
use quorate_store::{RangeRequest, Store, Txn};
use quorate_test_support::{eventually, soon};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

async fn start(options: &MemberOptions, disk: &SimDisk) -> Member {
    // The lock file and the state are on the real disk, only the log is simulated.
    std::fs::create_dir_all(&options.data_dir).unwrap();
    let seams = Seams { disk: disk.shared(), ..Seams::system() };
    Member::start(options.clone(), seams).await.unwrap()
}

async fn members(root: &Path, addresses: &[SocketAddr]) -> (Vec<Member>, BTreeMap<u64, SimDisk>) {
    let (mut members, mut disks) = (Vec::new(), BTreeMap::new());
    for id in (1..).take(addresses.len()) {
        let disk = SimDisk::new();
        members.push(start(&options(root, id, addresses), &disk).await);
        disks.insert(id, disk);
    }
    (leader_first(members).await, disks)
}

/// Fails the log of one of three members, the leader or a follower.
async fn fails(victim: usize) {
    let root = tempfile::tempdir().unwrap();
    let addresses = free_addresses(3);
    let (mut members, disks) = members(root.path(), &addresses).await;
    members[0].txn(Txn::put("before", "v")).await.unwrap();
    let victim = members.remove(victim);
    let disk = &disks[&victim.id().0];
    disk.fail_sync_after(0);
    let mut written = 0;
    eventually("the survivors acknowledge", async || {
        let put = members[0].txn(Txn::put(format!("during/{written}"), "v")).await;
        written += 1;
        put.is_ok()
    })
    .await;
    let error = soon(victim.ended()).await.unwrap_err().to_string();
    assert!(error.contains("log accepts no more writes because syncing"), "{error}");
    assert!(victim.txn(Txn::put("late", "v")).await.is_err(), "it acknowledges nothing");
    soon(victim.kill()).await;

    let found = disk.crash(Crash::LoseAll, 0);
    let again = start(&options(root.path(), victim.id().0, &addresses), &found).await;
    again.wait_ready(TIMEOUT).await.unwrap();
    assert_eq!(again.range(RangeRequest::key("before")).await.unwrap().count, 1);
    again.shutdown().await.unwrap();
    assert!(soon(again.ended()).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_log_fails_ends_with_the_reason_and_comes_back() {
    fails(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_log_fails_ends_with_the_reason_and_comes_back() {
    fails(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_disk_is_slow_knows_its_leader() {
    let root = tempfile::tempdir().unwrap();
    let (members, disks) = members(root.path(), &free_addresses(3)).await;
    let (leader, follower) = (&members[0], &members[1]);
    let disk = &disks[&follower.id().0];
    let silent = || {
        let followers = leader.core().consensus().followers();
        followers.iter().find(|it| it.id == follower.id()).and_then(|it| it.silent)
    };
    eventually("it answers heartbeats", async || silent().is_some()).await;
    disk.hold_syncs();
    leader.txn(Txn::put("k", "v")).await.unwrap();
    let long = 3 * leader.timing().election_max;
    eventually("it has not for long", async || silent().is_some_and(|time| time > long)).await;
    let known = follower.status().leader;
    disk.release_syncs();
    assert_eq!(known, Some(leader.id()));
}
