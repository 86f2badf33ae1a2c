//! Faults of a data directory while its cluster runs: each one is named, and no pod is left without an owner.

use super::support::{Host, TIMEOUT, builder, container, start};
use quorate::Cluster;
use quorate::seams::{Random, SeededRandom, SystemClock, timeout};
use quorate::store::{RangeRequest, Txn};
use quorate_test_support::{Need, eventually, require};
use std::path::Path;
use std::process::Command;

const POD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: sleeper}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: 'file:///bin/sleep', args: ['3600']}]
";

/// The ID of the pod's container, once it runs, and the number of its restarts.
async fn running(cluster: &Cluster) -> (String, i32) {
    let running = cluster.until(TIMEOUT, |snapshot| {
        let status = container(snapshot, "sleeper")?;
        status.state?.running?;
        Some((status.container_id?, status.restart_count))
    });
    running.await.expect("the pod runs")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_locked_directory_is_refused_and_names_its_holder() {
    let dir = tempfile::tempdir().unwrap();
    let other = Host::start(dir.path());
    let error = builder(dir.path()).start().await.unwrap_err().to_string();
    assert!(error.contains(dir.path().to_str().unwrap()), "{error}");
    assert!(error.contains(&format!("is in use by process {}", other.process.0.id())), "{error}");
    drop(other);

    let first = start(builder(dir.path())).await;
    let error = builder(dir.path()).start().await.unwrap_err().to_string();
    assert!(error.contains("is in use by this process"), "{error}");
    first.load("pod.yaml", POD).await.unwrap();
    running(&first).await;
    first.kill_node("node-1").await.unwrap();
    first.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_cluster_starts_again_and_finds_its_pods() {
    let dir = tempfile::tempdir().unwrap();
    let first = start(builder(dir.path())).await;
    first.load("pod.yaml", POD).await.unwrap();
    let before = running(&first).await;
    drop(first);
    let again = start(builder(dir.path())).await;
    assert_eq!(running(&again).await, before);
    again.kill_node("node-1").await.unwrap();
    again.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_directory_ends_the_cluster_and_its_pods() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let cluster = start(builder(&data)).await;
    cluster.load("pod.yaml", POD).await.unwrap();
    let (container, _) = running(&cluster).await;
    std::fs::remove_dir_all(&data).unwrap();
    let error = cluster.run_until_signal().await.unwrap_err().to_string();
    assert!(error.contains(data.to_str().unwrap()), "{error}");
    assert!(error.contains("was moved or removed"), "{error}");
    let process = format!("/proc/{}", container.trim_start_matches("process://"));
    eventually("the pod ends", async || !Path::new(&process).exists()).await;
}

/// A small file system that replaces a directory and contains its files. Dropping it unmounts it.
struct SmallDisk<'a>(&'a Path);

impl<'a> SmallDisk<'a> {
    /// Returns `None` if this process may not mount.
    fn replace(dir: &'a Path, mib: u32) -> Option<Self> {
        let aside = tempfile::tempdir().unwrap();
        let before = aside.path().join("before");
        std::fs::rename(dir, &before).unwrap();
        std::fs::create_dir(dir).unwrap();
        let disk = Self(dir);
        if !disk.mount(&["-t", "tmpfs", "-o", &format!("size={mib}m"), "tmpfs"]) {
            return None;
        }
        let copied = Command::new("cp").arg("-a").arg(before.join(".")).arg(dir).status();
        assert!(copied.unwrap().success());
        Some(disk)
    }

    fn mount(&self, args: &[&str]) -> bool {
        let output = Command::new("mount").args(args).arg(self.0).output();
        output.is_ok_and(|output| output.status.success())
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        // Lazily: threads of the database may still hold a file. Without the right to mount there is nothing to undo.
        let _ = Command::new("umount").arg("--lazy").arg(self.0).output();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_ends_the_cluster_with_the_reason_and_its_next_start_finds_the_pods() {
    let dir = tempfile::tempdir().unwrap();
    start(builder(dir.path())).await.shutdown().await.unwrap();
    let state = dir.path().join("members/1/state");
    let disk = SmallDisk::replace(&state, 16);
    let Some(disk) = require(Need::Privilege("root, to mount a tmpfs"), disk) else { return };
    let cluster = start(builder(dir.path())).await;
    cluster.load("pod.yaml", POD).await.unwrap();
    let before = running(&cluster).await;

    let (store, random) = (cluster.store(), SeededRandom::new(1));
    let mut written = 0;
    loop {
        let value: Vec<u8> = (0..8 << 10).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        if store.txn(Txn::put(format!("/fill/{written}"), value)).await.is_err() {
            break;
        }
        written += 1;
        assert!(written < 4000, "256 MB fit a small disk");
    }
    let clock = SystemClock::shared();
    let ended = timeout(&*clock, TIMEOUT, cluster.run_until_signal()).await;
    let error = ended.expect("the cluster ends").unwrap_err().to_string();
    assert!(error.contains("disk is full"), "{error}");

    assert!(disk.mount(&["-o", "remount,size=1g"]), "the disk grows");
    let again = start(builder(dir.path())).await;
    for number in 0..written {
        let found = again.store().range(RangeRequest::key(format!("/fill/{number}"))).await;
        assert_eq!(found.unwrap().count, 1, "write {number} of {written} was acknowledged");
    }
    assert_eq!(running(&again).await, before);
    again.kill_node("node-1").await.unwrap();
    again.shutdown().await.unwrap();
}
