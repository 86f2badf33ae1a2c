//! Damaged files of the real database are found, whoever reads them.

use crate::durability::open;
use crate::salvage::{flip, large};
use crate::script::{apply, put};
use quorate_mvcc::{Command, Error, Mvcc, Options, RocksDb, RocksOptions, ScrubPosition};
use quorate_seams::{Random, SeededRandom};
use quorate_store::RangeRequest;
use quorate_test_support::until;
use quorate_types::LogIndex;
use std::path::Path;
use std::sync::Arc;

/// Opens a state of 40 keys, and flips a bit in the middle of its large files.
fn damaged(dir: &Path) -> Arc<Mvcc> {
    let (mvcc, random) = (open(dir), SeededRandom::new(1));
    for key in 10..50 {
        let value: String = (0..512).map(|_| format!("{:x}", random.next_u64())).collect();
        apply(&mvcc, &[put(&key.to_string(), &value)]);
    }
    mvcc.flush().unwrap();
    assert!(scrub(&mvcc).unwrap() > 10, "it is read in steps");
    drop(mvcc);
    assert_eq!(RocksDb::inspect(dir, u64::MAX).unwrap().damage, None);
    let mvcc = open(dir);
    for entry in std::fs::read_dir(dir.join("state-000001")).unwrap() {
        let path = entry.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        if path.extension().is_some_and(|extension| extension == "sst") && bytes.len() > 100_000 {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            std::fs::write(path, bytes).unwrap();
        }
    }
    mvcc
}

/// Scrubs the whole state; returns the number of steps.
pub(crate) fn scrub(mvcc: &Mvcc) -> Result<usize, Error> {
    let (mut position, mut steps) = (Some(ScrubPosition::default()), 0);
    while let Some(from) = position {
        position = mvcc.scrub(from, 16 * 1024)?;
        steps += 1;
    }
    Ok(steps)
}

#[test]
fn damage_that_a_scrub_has_found_makes_the_next_start_read_a_large_state() {
    let dir = tempfile::tempdir().unwrap();
    let mvcc = damaged(dir.path());
    assert_eq!(RocksDb::inspect(dir.path(), 0).unwrap().damage, None, "too large to be read");
    assert!(RocksDb::inspect(dir.path(), u64::MAX).unwrap().damage.is_some());

    mvcc.check().unwrap();
    assert!(matches!(scrub(&mvcc), Err(Error::Corrupt { .. })));
    assert!(matches!(mvcc.check(), Err(Error::Corrupt { .. })));
    drop(mvcc);
    let found = RocksDb::inspect(dir.path(), 0).unwrap();
    assert!(found.damage.unwrap().contains(".sst"));
    assert_eq!(found.applied.index, Some(LogIndex(40)));
    let db = Arc::new(RocksDb::open(dir.path(), RocksOptions::default()).unwrap());
    assert!(matches!(Mvcc::open(db, Options::default()), Err(Error::Corrupt { .. })));
}

#[test]
fn damage_that_a_background_compaction_has_found_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let mvcc = damaged(dir.path());
    // With the eighth file, RocksDB begins to compact. These overlap the damaged one.
    for round in 0..7 {
        apply(&mvcc, &[put(&format!("1{round}"), "v"), put("last", "v")]);
        apply(&mvcc, &[Command::Compact { revision: mvcc.revision() }]);
        // The last flush may already fail.
        assert!(mvcc.flush().is_ok() || round == 6);
    }
    until("it is reported", || mvcc.check().is_err());
    assert!(matches!(mvcc.check(), Err(Error::Corrupt { .. })));
}

#[test]
fn a_scrub_finds_damage_in_a_block_that_is_cached() {
    let dir = tempfile::tempdir().unwrap();
    let mvcc = open(dir.path());
    crate::script::raise_version(&mvcc, 6);
    apply(&mvcc, &[large("a", 1)]);
    mvcc.flush().unwrap();
    drop(mvcc);
    let mvcc = open(dir.path());
    mvcc.range(&RangeRequest::key("a")).unwrap();
    flip(dir.path(), 1);
    assert!(matches!(scrub(&mvcc), Err(Error::Corrupt { .. })));
}
