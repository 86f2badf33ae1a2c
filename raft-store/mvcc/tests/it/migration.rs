//! From the layout of cluster version 4 to the present one.
//!
//! `0.2.0.tar.gz` has the state that the store of release 0.2.0 made of [`script`]. The two alphas
//! have the same layout; the data of 0.1.0 is in the tests of `quorate-member`.

use crate::overlap::rows;
use crate::script::{apply, put, raise_version};
use crate::twins::events;
use quorate_mvcc::db::Family;
use quorate_mvcc::{Command, Evaluator, MemoryDb, Mvcc, Options, RocksDb, RocksOptions, StateDb};
use quorate_store::{KeyRange, Op, PutOp, RangeRequest, Txn, WatchRequest};
use quorate_types::{LeaseId, Revision};
use std::path::Path;
use std::sync::Arc;

/// What that release answered to `HashKV`.
const HASH: u32 = 2_493_703_602;

fn script() -> Vec<Command> {
    let keys: [&[u8]; 5] = [b"a", b"a\0", b"a\0\x01", b"\xff", b"\xff\xff\xffz"];
    let mut commands = vec![Command::LeaseGrant { id: LeaseId(7), ttl_seconds: 1000 }];
    for (step, key) in (0..60_u32).zip(keys.into_iter().cycle()) {
        let noise = (0..250).flat_map(|at| (step * 250 + at).wrapping_pow(5).to_le_bytes());
        let lease = LeaseId(if step % 3 == 0 { 7 } else { 0 });
        let small = PutOp { key: key.into(), value: "v".into(), lease, ..PutOp::default() };
        let large = Op::put(format!("large/{}", step % 24), noise.collect::<Vec<_>>());
        let first = if step % 7 == 6 { Op::delete(key) } else { Op::Put(small) };
        commands.push(Command::Txn(Txn::ops([first, large])));
    }
    // This revision deletes a key.
    commands.push(Command::Compact { revision: Revision(50) });
    commands
}

fn unpacked() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/0.2.0.tar.gz");
    let mut tar = std::process::Command::new("tar");
    assert!(tar.arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status().unwrap().success());
    dir
}

fn over(db: impl StateDb) -> (Arc<dyn StateDb>, Arc<Mvcc>) {
    let db: Arc<dyn StateDb> = Arc::new(db);
    let options = Options { compaction_step: 0, ..Options::default() };
    (Arc::clone(&db), Mvcc::open(db, options).unwrap())
}

fn open(dir: &Path) -> (Arc<dyn StateDb>, Arc<Mvcc>) {
    over(RocksDb::open(&dir.join("state"), RocksOptions::default()).unwrap())
}

fn replayed() -> (Arc<dyn StateDb>, Arc<Mvcc>) {
    let (db, mvcc) = over(MemoryDb::new());
    raise_version(&mvcc, 4);
    apply(&mvcc, &script());
    while mvcc.sweep(7).unwrap() {}
    (db, mvcc)
}

fn rows_in(db: &dyn StateDb, families: &[Family]) -> Vec<(Family, Vec<u8>, Vec<u8>)> {
    rows(db).into_iter().filter(|(family, ..)| families.contains(family)).collect()
}

/// Everything that a client can read.
fn answers(mvcc: &Arc<Mvcc>) -> impl PartialEq + use<> {
    let read = |at| mvcc.range(&RangeRequest::new(KeyRange::all()).at(Revision(at))).unwrap();
    let ranges: Vec<_> = (mvcc.compacted().0..=mvcc.revision().0).map(read).collect();
    let watch = WatchRequest::new(KeyRange::all()).from(mvcc.compacted()).with_prev_kv();
    let hash = mvcc.hash_kv(Revision::NONE).unwrap();
    (ranges, events(&mut mvcc.watch(watch)), hash, mvcc.lease_keys(LeaseId(7)).unwrap())
}

const COPIES: [Family; 2] = [Family::Cur, Family::Idx];

#[test]
fn the_same_log_gives_the_history_of_the_earlier_release_without_its_copies() {
    let dir = unpacked();
    let theirs = RocksDb::open(&dir.path().join("state"), RocksOptions::default()).unwrap();
    let (ours, mvcc) = replayed();
    for family in [Family::Rev, Family::Lease] {
        let expected = rows_in(&theirs, &[family]);
        assert!(!expected.is_empty() && rows_in(&*ours, &[family]) == expected, "{family:?}");
    }
    assert!(!rows_in(&theirs, &COPIES).is_empty() && rows_in(&*ours, &COPIES).is_empty());
    assert_eq!(mvcc.hash_kv(Revision::NONE).unwrap().hash, HASH);
}

#[test]
fn a_crash_at_any_step_of_the_migration_leaves_one_layout_whole() {
    let expected = answers(&replayed().1);
    let stored = |dir: &Path| {
        let db = RocksDb::open(&dir.join("state"), RocksOptions::default()).unwrap();
        rows_in(&db, &[Family::Cur, Family::Idx, Family::Meta])
    };
    let before = stored(unpacked().path());
    // The flush, and each piece of the defragmentation.
    for steps in 0..5 {
        let dir = unpacked();
        let (db, mvcc) = open(dir.path());
        let left = std::cell::Cell::new(steps);
        let go_on = || left.replace(left.get() - 1) > 0;
        go_on().then(|| mvcc.flush().unwrap());
        db.defragment_while(&go_on).unwrap();
        // Closing does not flush.
        drop((db, mvcc));
        assert_eq!(stored(dir.path()) == before, steps == 0, "the way back, after {steps} steps");

        let (db, mvcc) = open(dir.path());
        assert!(answers(&mvcc) == expected, "after {steps} steps");
        assert_eq!(mvcc.version(), 5);
        assert_eq!(mvcc.has_obsolete_files().unwrap(), steps < 3, "after {steps} steps");
        mvcc.defragment().unwrap();
        assert!(rows_in(&*db, &COPIES).is_empty() && !mvcc.has_obsolete_files().unwrap());
        assert!(answers(&mvcc) == expected);
    }
}

#[test]
fn a_snapshot_with_copies_is_migrated_when_it_is_installed() {
    let (dir, other) = (unpacked(), tempfile::tempdir().unwrap());
    let (db, target) = open(other.path());
    // The cache has other values for the same revisions.
    apply(&target, &(0..70).map(|key| put(&key.to_string(), "stale")).collect::<Vec<_>>());
    target.range(&RangeRequest::new(KeyRange::all())).unwrap();
    let copy = other.path().join("received");
    let source = RocksDb::open(&dir.path().join("state"), RocksOptions::default()).unwrap();
    let expected = answers(&replayed().1);
    for _ in 0..2 {
        source.checkpoint(&copy).unwrap();
        target.install(&copy).unwrap();
        assert!(target.version() == 5 && answers(&target) == expected);
        assert!(rows_in(&*db, &COPIES).is_empty());
    }
}

#[test]
fn a_migrated_state_and_a_replayed_one_reach_version_6_alike() {
    let dir = unpacked();
    let ((theirs, migrated), (ours, replayed)) = (open(dir.path()), replayed());
    for state in [&migrated, &replayed] {
        apply(state, &[put("/quorate/machines/m/k", ""), put("later", "")]);
        raise_version(state, 6);
    }
    // The entry of a batch without commands names the last write that its state knows.
    let base =
        |state: &Mvcc| Evaluator::new(1).evaluate(state, &mut std::iter::empty()).entry().clone();
    assert_eq!((migrated.version(), base(&migrated)), (6, base(&replayed)));
    assert!(rows_in(&*theirs, &[Family::Rev]) == rows_in(&*ours, &[Family::Rev]));
}

#[test]
fn a_crash_during_a_sweep_brings_no_key_back_and_keeps_the_revision() {
    let (db, mvcc) = over(MemoryDb::new());
    apply(&mvcc, &script());
    apply(&mvcc, &["a", "large/3"].map(|key| Command::Txn(Txn::delete(key))));
    apply(&mvcc, &[Command::Compact { revision: mvcc.revision() }]);
    let expected = answers(&mvcc);
    while !mvcc.is_swept() {
        mvcc.sweep(1).unwrap();
        let restarted = Mvcc::open(Arc::clone(&db), Options::default()).unwrap();
        assert!(answers(&restarted) == expected && restarted.is_swept() == mvcc.is_swept());
    }
}

#[test]
fn an_import_stores_each_value_once() {
    let ((from, source), (db, target)) = (replayed(), over(MemoryDb::new()));
    let mut loader = target.load().unwrap();
    loader.lease(source.leases().unwrap()[0]).unwrap();
    let mut bytes = 0;
    for (_, key, value) in rows_in(&*from, &[Family::Rev]) {
        loader.change(&key, &value).unwrap();
        bytes += (key.len() + value.len()) as u64;
    }
    loader.finish(source.compacted(), Revision::NONE).unwrap();
    assert!(answers(&target) == answers(&source));
    assert!(db.size().unwrap() < bytes + 200);
}
