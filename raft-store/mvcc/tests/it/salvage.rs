//! A salvage reads all but the damaged blocks, and never hides a loss.

use crate::durability::open;
use crate::script::{apply, put, raise_version};
use quorate_mvcc::{Command, Loss, MemoryDb, Mvcc, Options};
use quorate_seams::{Random, SeededRandom};
use quorate_store::{KeyRange, KeyValue, RangeRequest, Txn};
use quorate_types::{LeaseId, Revision};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Bytes that cannot be compressed.
pub(crate) fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let random = SeededRandom::new(seed);
    (0..bytes / 8).flat_map(|_| random.next_u64().to_le_bytes()).collect()
}

/// A put whose value fills a block.
pub(crate) fn large(key: &str, seed: u64) -> Command {
    Command::Txn(Txn::put(key.to_owned(), noise(seed, 20_000)))
}

fn files(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir.join("state-000001")).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// Where some bytes have the value of [`large`].
pub(crate) fn position(bytes: &[u8], seed: u64) -> Option<usize> {
    let part = noise(seed, 32);
    bytes.windows(part.len()).position(|window| window == part)
}

/// Flips a bit in each copy of the value of [`large`].
pub(crate) fn flip(dir: &Path, seed: u64) {
    for file in files(dir) {
        let mut bytes = fs::read(&file).unwrap();
        if let Some(at) = position(&bytes, seed) {
            bytes[at] ^= 1;
            fs::write(file, bytes).unwrap();
        }
    }
}

fn keys(mvcc: &Mvcc) -> Vec<KeyValue> {
    mvcc.range(&RangeRequest::new(KeyRange::all())).unwrap().kvs
}

/// Writes each list of commands to files of its own, and returns the keys.
fn written(dir: &Path, flushes: &[&[Command]]) -> Vec<KeyValue> {
    let mvcc = open(dir);
    raise_version(&mvcc, 6);
    for commands in flushes {
        apply(&mvcc, commands);
        mvcc.flush().unwrap();
    }
    keys(&mvcc)
}

fn salvaged(dir: &Path) -> (Arc<Mvcc>, Vec<Loss>) {
    let scratch = tempfile::tempdir().unwrap();
    let mvcc = Mvcc::open(Arc::new(MemoryDb::new()), Options::default()).unwrap();
    let losses = mvcc.salvage(dir, scratch.path(), Some(quorate_types::LogIndex(u64::MAX)));
    (mvcc, losses.unwrap())
}

fn history(revision: i64) -> Loss {
    Loss::History { first: Revision(revision), last: Revision(revision) }
}

#[test]
fn bad_blocks_of_outdated_values_cost_only_their_revisions() {
    let dir = tempfile::tempdir().unwrap();
    let first = [large("a", 4), large("old", 1), put("b", "1")];
    let second = [large("old", 2), large("c", 5), large("old", 3), put("old", "new")];
    let expected = written(dir.path(), &[&first, &second]);
    (1..=3).for_each(|seed| flip(dir.path(), seed));
    let (mvcc, losses) = salvaged(dir.path());
    assert_eq!(losses, [3, 5, 7].map(history));
    assert_eq!(keys(&mvcc), expected);
}

#[test]
fn a_key_that_falls_back_to_an_older_value_is_a_loss() {
    let dir = tempfile::tempdir().unwrap();
    written(dir.path(), &[&[large("a", 2), large("a", 1), put("b", "1")]]);
    flip(dir.path(), 1);
    assert_eq!(salvaged(dir.path()).1, [history(3), Loss::Keys { expected: 2, found: 2 }]);
}

#[test]
fn no_damage_to_any_file_changes_current_data_without_a_loss() {
    let dir = tempfile::tempdir().unwrap();
    let grant = Command::LeaseGrant { id: LeaseId(7), ttl_seconds: 100 };
    let first = [grant, large("a", 1), large("gone", 2), put("b", "1")];
    let compact = Command::Compact { revision: Revision(6) };
    let second = [Command::Txn(Txn::delete("gone")), large("c", 3), compact];
    let expected = written(dir.path(), &[&first, &second]);
    assert_eq!(salvaged(dir.path()).1, []);
    for file in files(dir.path()) {
        let name = file.file_name().unwrap().to_str().unwrap();
        if !name.ends_with(".sst") && !name.starts_with("MANIFEST") {
            continue;
        }
        let intact = fs::read(&file).unwrap();
        let flipped = |at: usize| Some([&intact[..at], &[!intact[at]], &intact[at + 1..]].concat());
        let half = intact.len() / 2;
        for damaged in [flipped(9), flipped(half), Some(intact[..half].to_vec()), None] {
            match damaged {
                Some(bytes) => fs::write(&file, bytes).unwrap(),
                None => fs::remove_file(&file).unwrap(),
            }
            let (mvcc, losses) = salvaged(dir.path());
            let is_whole = keys(&mvcc) == expected && mvcc.leases().unwrap().len() == 1;
            assert!(is_whole || !losses.iter().all(Loss::is_history), "{name}: {losses:?}");
            assert!(is_whole || name.ends_with(".sst"), "{name}: {losses:?}");
            assert!(mvcc.key_count() > 0, "{name}: other files are still read");
        }
        fs::write(&file, intact).unwrap();
    }
}
