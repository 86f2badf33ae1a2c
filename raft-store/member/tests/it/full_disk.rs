//! A disk that is really full, on a small tmpfs. Writes fail with the reason, nothing acknowledged
//! is lost, and the member works again once there is space.

use crate::cluster::{free_addresses, lone, options, start_ready};
use crate::damage::failure;
use quorate_member::{Member, MemberOptions};
use quorate_seams::{Random, SeededRandom};
use quorate_store::{RangeRequest, Store, Txn};
use quorate_test_support::{Need, require};
use std::path::Path;
use std::process::Command;

/// A small tmpfs, unmounted when this value is dropped.
struct SmallDisk<'a>(&'a Path);

impl<'a> SmallDisk<'a> {
    /// Mounts it; `None` if this process lacks the permission.
    fn mount(at: &'a Path, mib: u32) -> Option<Self> {
        let disk = Self(at);
        let mounted = disk.run(&["-t", "tmpfs", "-o", &format!("size={mib}m"), "tmpfs"]);
        require(Need::Privilege("root, to mount a tmpfs"), mounted.then_some(disk))
    }

    fn grow(&self, mib: u32) {
        assert!(self.run(&["-o", &format!("remount,size={mib}m")]), "the disk grows");
    }

    fn run(&self, args: &[&str]) -> bool {
        let output = Command::new("mount").args(args).arg(self.0).output();
        output.is_ok_and(|output| output.status.success())
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        // Lazy, because RocksDB's background threads may still hold a file.
        let _ = Command::new("umount").arg("--lazy").arg(self.0).status();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_stops_writes_with_the_reason_and_loses_nothing() {
    let root = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(root.path(), 24) else { return };
    let options = options(root.path(), 1, &free_addresses(1));
    let member = start_ready(options.clone()).await;
    let (acknowledged, error) = fill(&member).await;
    assert!(acknowledged > 0, "{error}");
    assert!(error.contains("disk is full"), "{error}");
    member.kill().await;

    disk.grow(256);
    goes_on(options, acknowledged).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_below_the_state_alone_stops_the_member_with_the_reason() {
    let (root, options) = lone();
    let member = start_ready(options.clone()).await;
    member.kill().await;
    let (state, before) = (options.data_dir.join("state"), root.path().join("before"));
    std::fs::rename(&state, &before).unwrap();
    std::fs::create_dir(&state).unwrap();
    let Some(disk) = SmallDisk::mount(&state, 16) else { return };
    let copied = Command::new("cp").arg("-a").arg(before.join(".")).arg(&state).status();
    assert!(copied.unwrap().success());
    let member = start_ready(options.clone()).await;
    // After a write with an unknown outcome, the next write returns the reason.
    let (acknowledged, _) = fill(&member).await;
    let error = failure(&member).await;
    assert!(acknowledged > 0 && error.contains("disk is full"), "{acknowledged}: {error}");
    member.kill().await;

    disk.grow(256);
    goes_on(options, acknowledged).await;
}

/// A value that cannot be compressed.
fn value(number: usize) -> Vec<u8> {
    let random = SeededRandom::new(number as u64);
    (0..8 << 10).flat_map(|_| random.next_u64().to_le_bytes()).collect()
}

/// Writes until a write fails; returns the number of acknowledged writes and the error.
async fn fill(member: &Member) -> (usize, String) {
    for number in 0..2000 {
        let put = Txn::put(format!("/{number:04}"), value(number));
        if let Err(error) = member.txn(put).await {
            return (number, error.to_string());
        }
    }
    panic!("128 MB fit a small disk");
}

/// Checks that the restarted member has everything it acknowledged, and accepts writes.
async fn goes_on(options: MemberOptions, acknowledged: usize) {
    let member = start_ready(options).await;
    let found = member.range(RangeRequest::prefix("/")).await.unwrap();
    // The failed write may have taken effect; nothing else may differ.
    assert!(found.kvs.len() == acknowledged || found.kvs.len() == acknowledged + 1);
    assert!(found.kvs.iter().enumerate().all(|(number, kv)| kv.value == value(number)));
    member.txn(Txn::put("after", "works")).await.unwrap();
    member.shutdown().await.unwrap();
}
