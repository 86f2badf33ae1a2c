//! The cost of a request follows its answer: counted in rows of the database and steps in the index.

use crate::script::{apply, put, raise_version};
use crate::test_db::TestDb;
use crate::twins::events;
use futures::StreamExt;
use quorate_mvcc::{Command, Mvcc, Options};
use quorate_store::{Compare, KeyRange, Op, RangeRequest, Sort, SortTarget, Txn, WatchRequest};
use quorate_types::{LeaseId, Revision};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

fn key(number: usize) -> String {
    format!("k/{number:05}")
}

fn open(db: &Arc<TestDb>) -> Arc<Mvcc> {
    Mvcc::open(Arc::clone(db) as _, Options { compaction_step: 0, ..Options::default() }).unwrap()
}

/// A database with this many changes of this many keys.
fn filled(keys: usize, changes: usize) -> Arc<TestDb> {
    let db = Arc::default();
    let mvcc = open(&db);
    raise_version(&mvcc, 6);
    apply(&mvcc, &(0..keys * changes).map(|at| put(&key(at % keys), "v")).collect::<Vec<_>>());
    db
}

/// The rows that `work` reads and writes, beginning with an empty cache.
fn rows<T>(db: &Arc<TestDb>, work: impl FnOnce(&Arc<Mvcc>) -> T) -> [usize; 2] {
    let (mvcc, take) = (open(db), || [db.read.swap(0, Relaxed), db.written.swap(0, Relaxed)]);
    take();
    work(&mvcc);
    take()
}

fn steps(mvcc: &Mvcc, request: &RangeRequest) -> usize {
    (0..).find(|most| mvcc.range_cost(request, *most).is_some()).unwrap()
}

fn all() -> RangeRequest {
    RangeRequest::prefix("k/")
}

fn last_by(target: SortTarget) -> RangeRequest {
    RangeRequest { sort: Some(Sort { target, descending: true }), ..all().limit(1) }
}

fn changed_from(revision: Revision) -> RangeRequest {
    let mut request = all();
    request.filter.min_mod = revision;
    request
}

#[test]
fn a_read_asks_the_database_only_for_the_values_that_it_returns() {
    let db = filled(100, 5);
    for at in [301, 501] {
        for (request, values) in [
            (RangeRequest::key(key(7)), 1),
            (RangeRequest::key("missing"), 0),
            (all().limit(10), 10),
            (RangeRequest { count_only: true, ..all() }, 0),
            (RangeRequest { keys_only: true, ..all() }, 0),
            (last_by(SortTarget::Key), 1),
            (last_by(SortTarget::CreateRevision), 1),
            (last_by(SortTarget::ModRevision), 1),
            (last_by(SortTarget::Version), 1),
            (changed_from(Revision(at - 2)), 3),
        ] {
            let request = request.at(Revision(at));
            let twice = |mvcc: &Arc<Mvcc>| [(); 2].map(|()| mvcc.range(&request).unwrap());
            assert_eq!(rows(&db, twice), [values, 0], "{request:?}");
            let txn = Command::Txn(Txn::ops([Op::Range(request.clone())]));
            assert_eq!(rows(&db, |mvcc| apply(mvcc, &[txn])), [values, 0], "{request:?}");
        }
    }
    let further = RangeRequest::new(KeyRange::From("k/\0".into())).limit(10);
    let twice = |mvcc: &Arc<Mvcc>| [(); 2].map(|()| mvcc.page(&further).unwrap());
    assert_eq!(rows(&db, twice), [20, 0], "later pages of a list displace nothing");
}

#[test]
fn pages_and_counts_pass_over_other_keys_and_versions() {
    for (keys, changes) in [(300, 2), (3000, 2), (300, 20)] {
        let mvcc = open(&filled(keys, changes));
        let count = RangeRequest { count_only: true, ..all() };
        for request in [all().limit(10), count, last_by(SortTarget::Key)] {
            // Now, and before the last change of each key.
            for at in [0, mvcc.revision().0 / 2 + 1] {
                assert!(steps(&mvcc, &request.clone().at(Revision(at))) < 30, "{request:?}");
            }
        }
        assert!(steps(&mvcc, &changed_from(mvcc.revision())) < 50);
        assert!(steps(&mvcc, &all()) > keys);
    }
}

#[test]
fn the_head_of_a_queue_passes_over_deleted_keys() {
    for keys in [300, 3000] {
        let mvcc = open(&filled(keys, 1));
        let deletions = (0..keys - 10).map(|at| Command::Txn(Txn::delete(key(at))));
        apply(&mvcc, &deletions.collect::<Vec<_>>());
        for request in [all().limit(1), last_by(SortTarget::ModRevision)] {
            for at in [0, 10, mvcc.revision().0 - 5] {
                assert!(steps(&mvcc, &request.clone().at(Revision(at))) < 60, "{request:?}");
            }
        }
    }
}

#[test]
fn writes_compares_leases_and_compactions_read_nothing() {
    let db = filled(100, 5);
    let run = |command| rows(&db, |mvcc| apply(mvcc, &[command]).remove(0).unwrap().unwrap());
    let each = Compare { range: all().range, ..Compare::present("k") };
    assert_eq!(run(Command::Txn(Txn::put(key(1), "w").when(each))), [0, 1]);
    assert_eq!(run(Command::LeaseGrant { id: LeaseId(1), ttl_seconds: 9 }), [0, 1]);
    assert_eq!(run(Command::LeaseRevoke { ids: vec![LeaseId(1)] }), [0, 1]);
    assert_eq!(rows(&db, |mvcc| mvcc.leases().unwrap()), [0, 0]);
    assert_eq!(run(Command::Compact { revision: Revision(502) }), [0, 0]);
    assert_eq!(rows(&db, |mvcc| while mvcc.sweep(64).unwrap() {}), [0, 400]);
    assert_eq!(rows(&db, |mvcc| mvcc.hash_kv(Revision::NONE).unwrap()), [1 + 101, 0], "one scan");
    let delete = Txn::ops([Op::Delete { range: all().range, prev_kv: false }]);
    assert_eq!(rows(&db, |mvcc| mvcc.growth(delete.clone()).unwrap()), [0, 0]);
    assert_eq!(run(Command::Txn(delete)), [0, 100]);
}

#[test]
fn a_watcher_does_not_make_a_large_deletion_read_its_values() {
    let (db, value) = (filled(0, 0), "v".repeat(1 << 20));
    apply(&open(&db), &(0..17).map(|at| put(&key(at), &value)).collect::<Vec<_>>());
    rows(&db, |mvcc| {
        let mut watch = mvcc.watch(WatchRequest::new(KeyRange::Key(key(3).into())).with_prev_kv());
        assert!(events(&mut watch).is_empty());
        apply(mvcc, &[Command::Txn(Txn::ops([Op::Delete { range: all().range, prev_kv: false }]))]);
        assert_eq!(db.read.load(Relaxed), 0);
        assert!(events(&mut watch)[0].prev_kv.as_ref().unwrap().value == value);
    });
}

#[test]
fn the_small_values_of_machines_need_no_database_even_after_a_start() {
    let db = filled(0, 0);
    let key = "/quorate/machines/users/tables/users/1";
    for (bytes, expected) in [(1024, 0), (1025, 1), (7, 0)] {
        let value = "v".repeat(bytes);
        apply(&open(&db), &[put(key, &value)]);
        let [read, _] = rows(&db, |mvcc| {
            assert_eq!(mvcc.range(&RangeRequest::key(key)).unwrap().kvs[0].value, value);
        });
        assert_eq!(read, expected, "{bytes} bytes");
    }
    let first = open(&db).range(&RangeRequest::key(key).at(Revision(2))).unwrap();
    assert_eq!(first.kvs[0].value.len(), 1024, "an earlier value comes from the history");
}

#[test]
fn only_values_that_are_in_use_stay_cached() {
    let db = filled(100, 1);
    let mvcc = open(&db);
    let rows_of = |request: &RangeRequest| {
        db.read.store(0, Relaxed);
        mvcc.range(request).unwrap();
        db.read.load(Relaxed)
    };
    assert_eq!(rows_of(&all()), 100);
    for _ in 0..3 {
        mvcc.release_memory().unwrap();
        assert_eq!(rows_of(&all().limit(10)), 0);
    }
    assert_eq!(rows_of(&all()), 90);
}

#[test]
fn old_changes_leave_the_ring_and_are_watched_from_the_history() {
    let db = filled(0, 0);
    let mvcc = open(&db);
    let request = WatchRequest::new(KeyRange::prefix("k/")).from(mvcc.revision().next());
    let _open = mvcc.watch(request.clone());
    apply(&mvcc, &(0..1000).map(|at| put(&key(at), "v")).collect::<Vec<_>>());
    let watch_after_release = || {
        mvcc.release_memory().unwrap();
        db.read.store(0, Relaxed);
        (events(&mut mvcc.watch(request.clone())), db.read.load(Relaxed))
    };
    let (from_ring, rows) = watch_after_release();
    assert_eq!((from_ring.len(), rows), (1000, 0));
    let (from_history, rows) = watch_after_release();
    assert_eq!(from_history, from_ring);
    assert_ne!(rows, 0);
}

#[tokio::test]
async fn watchers_that_resume_share_one_pass_and_read_nothing_themselves() {
    let db = Arc::new(TestDb::default());
    let mvcc = Mvcc::open(Arc::clone(&db) as _, Options::default()).unwrap();
    let txn = Command::Txn(Txn::ops((0..100).map(|key| Op::put(format!("{key}/k"), "v"))));
    apply(&mvcc, &vec![txn; 90]);
    db.read.store(0, Relaxed);
    db.scans.store(0, Relaxed);
    let serving = mvcc.serve_watchers(quorate_seams::ManualClock::new());
    let mut watchers = Vec::from_iter((2..62).rev().map(|from| {
        let range = KeyRange::prefix(format!("{}/", from % 3));
        (from, mvcc.watch(WatchRequest::new(range).from(Revision(from))))
    }));
    assert!(watchers.iter_mut().all(|(_, stream)| events(stream).is_empty()));
    assert_eq!(db.read.load(Relaxed), 0);
    let _serving = quorate_seams::spawn(serving);
    for (from, mut stream) in watchers {
        for revision in from..92 {
            let batch = stream.next().await.unwrap().unwrap();
            assert_eq!((batch.revision.0, batch.events.len()), (revision, 1));
        }
    }
    let read = db.read.load(Relaxed) - db.scans.load(Relaxed);
    assert!(read < 9000 + 3 * 90 + 10, "{read} reads");
}
