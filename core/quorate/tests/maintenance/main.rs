//! Years of operation in seconds: small quotas, and many writes.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]
#![allow(clippy::print_stdout, reason = "tests report what they measured")]

mod backup;
mod churn;
mod damage;
#[cfg(feature = "server")]
mod divergence;
mod full;
#[cfg(feature = "server")]
mod grow;
#[cfg(feature = "server")]
mod indexes;
#[cfg(feature = "server")]
mod join;
mod members;
#[cfg(feature = "server")]
mod peer_tls;
#[cfg(feature = "server")]
mod recovery;
#[cfg(feature = "server")]
mod servers;
#[cfg(feature = "server")]
mod tunnels;

use quorate::store::SharedStore;
use quorate_seams::{Random, SeededRandom};
use quorate_test_support::eventually;
use quorate_test_support::fake_executor as fake;
use std::path::Path;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(50);
const MIB: u64 = 1024 * 1024;

/// Runs one of these tests at a time: a cluster that restarts needs its former addresses, which another test could take
/// meanwhile.
fn alone() -> std::fs::File {
    let lock = std::env::temp_dir().join("quorate-maintenance-tests.lock");
    // The file may be another user's, and a lock needs no write access.
    let lock = std::fs::File::open(&lock).or_else(|_| std::fs::File::create(&lock)).unwrap();
    lock.lock().unwrap();
    lock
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

/// The revision that a store has applied.
fn revision(store: &SharedStore) -> i64 {
    store.status().revision.0
}
