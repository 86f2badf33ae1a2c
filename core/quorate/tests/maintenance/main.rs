//! Years of operation in seconds: small quotas, and many writes.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]
#![allow(clippy::print_stdout, reason = "tests report what they measured")]

mod backup;
mod churn;
mod damage;
#[cfg(feature = "server")]
mod full;
#[cfg(feature = "server")]
mod grow;
#[cfg(feature = "server")]
mod indexes;
#[cfg(feature = "server")]
mod join;
mod machines;
mod members;
#[cfg(feature = "server")]
mod peer_tls;
#[cfg(feature = "server")]
mod recovery;
#[cfg(feature = "server")]
mod servers;
#[cfg(feature = "server")]
mod tunnels;

use quorate::store::RangeRequest;
use quorate::{Cluster, ClusterBuilder};
use quorate_seams::{Random, SeededRandom};
use quorate_test_support::eventually;
use quorate_test_support::fake_executor as fake;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(50);
const MIB: u64 = 1024 * 1024;

/// Runs one of these tests at a time: a cluster that restarts needs its former addresses, which another test could take
/// meanwhile. Returns the lock, and a directory for the test.
fn alone() -> (std::fs::File, tempfile::TempDir) {
    let lock = std::env::temp_dir().join("quorate-maintenance-tests.lock");
    // The file may be another user's, and a lock needs no write access.
    let lock = std::fs::File::open(&lock).or_else(|_| std::fs::File::create(&lock)).unwrap();
    lock.lock().unwrap();
    (lock, tempfile::tempdir().unwrap())
}

/// Data that cannot be compressed.
fn noise(bytes: usize) -> bytes::Bytes {
    let random = SeededRandom::new(7);
    (0..bytes / 8).flat_map(|_| random.next_u64().to_le_bytes()).collect()
}

/// The size of all files below a directory.
fn bytes_below(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    // Files may vanish during the count.
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(found) if found.is_dir() => bytes_below(&entry.path()),
            Ok(found) => found.len(),
            Err(_) => 0,
        })
        .sum()
}

/// Members with these names at unused addresses.
fn addresses(names: &[&str]) -> BTreeMap<String, SocketAddr> {
    let unused = quorate_seams::unused_loopback(names.len()).unwrap();
    names.iter().map(ToString::to_string).zip(unused).collect()
}

async fn refusal(builder: ClusterBuilder) -> String {
    builder.start().await.unwrap_err().to_string()
}

async fn shut_down(clusters: impl IntoIterator<Item = Cluster>) {
    for cluster in clusters {
        cluster.shutdown().await.unwrap();
    }
}

async fn read(cluster: &Cluster) -> String {
    let found = cluster.store().range(RangeRequest::key("key")).await.unwrap();
    String::from_utf8_lossy(&found.kvs[0].value).into_owned()
}

/// Checks that the message of an error, or another text, contains a part.
#[track_caller]
fn says(text: impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "{part:?} is not in: {text}");
}
