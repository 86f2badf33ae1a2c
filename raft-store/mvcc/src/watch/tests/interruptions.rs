//! Watches across compaction, snapshots and the end of the member.

use super::*;

#[test]
fn a_watch_from_the_compacted_revision_knows_previous_values_and_an_older_one_ends() {
    let mvcc = open(0);
    apply(&mvcc, &[put("a", "1"), put("a", "2"), put("a", "3")]);
    let mut lagging = mvcc.watch(WatchRequest::new(KeyRange::all()).from(Revision(2)));
    apply(&mvcc, &[Command::Compact { revision: Revision(3) }]);
    apply(&mvcc, &[Command::Compact { revision: Revision(3) }]);

    let mut stream = mvcc.watch(all_from(3));
    let seen = batches(&mut stream);
    let previous: Vec<_> =
        seen.iter().map(|batch| batch.events[0].prev_kv.as_ref().unwrap().value.clone()).collect();
    assert_eq!(previous, ["1", "2"]);

    let compacted = Refusal::Compacted { requested: Revision(2), compacted: Revision(3) };
    let mut old = mvcc.watch(WatchRequest::new(KeyRange::all()).from(Revision(2)));
    assert_eq!(drain(&mut old), [Err(compacted.clone())]);
    assert_eq!(old.next().now_or_never(), Some(None), "ended");
    assert_eq!(drain(&mut lagging), [Err(compacted)]);
}

#[test]
fn a_watch_from_the_compacted_revision_gets_its_deletion() {
    let mvcc = open(0);
    let compact = Command::Compact { revision: Revision(3) };
    apply(&mvcc, &[put("a", "1"), Command::Txn(Txn::delete("a")), compact]);
    while mvcc.sweep(100).unwrap() {}
    for range in [KeyRange::all(), KeyRange::Key("a".into())] {
        let told = batches(&mut mvcc.watch(WatchRequest { range, ..all_from(3) })).remove(0);
        assert!(told.events[0].kind == EventKind::Delete && told.events[0].prev_kv.is_some());
    }
}

#[test]
fn a_watcher_whose_keys_do_not_change_loses_nothing_to_compaction() {
    let mvcc = open(1);
    let requester = ProgressRequester::new();
    let mut stream = mvcc
        .watch(WatchRequest::new(KeyRange::Key("b".into())).with_progress_requester(&requester));
    assert!(drain(&mut stream).is_empty());
    apply(&mvcc, &[put("a", "1"), put("a", "2"), put("a", "3")]);
    apply(&mvcc, &[Command::Compact { revision: Revision(4) }]);
    requester.request();
    assert_eq!(batches(&mut stream), [WatchBatch::progress(Revision(4))]);
    apply(&mvcc, &[put("b", "1"), put("a", "4")]);
    assert_eq!(batches(&mut stream)[0].revision, Revision(5));
}

#[test]
fn watchers_end_with_an_error_when_the_member_stops() {
    let mvcc = open(100);
    let mut stream = mvcc.watch(WatchRequest::new(KeyRange::all()));
    assert!(drain(&mut stream).is_empty());
    drop(mvcc);
    let items = drain(&mut stream);
    assert!(matches!(items.as_slice(), [Err(Refusal::Unavailable { .. })]), "{items:?}");
}

#[test]
fn watchers_go_on_without_a_gap_when_a_snapshot_is_installed() {
    let leader = open(100);
    let behind = open(100);
    for mvcc in [&leader, &behind] {
        apply(mvcc, &[put("a", "1"), put("b", "1")]);
    }
    let mut stream = behind.watch(all_from(2));
    assert_eq!(batches(&mut stream).len(), 2);
    apply(&leader, &[put("a", "2"), put("a", "3"), Command::Txn(Txn::delete("b"))]);
    let dir = tempfile::tempdir().unwrap();
    let received = dir.path().join("received");
    leader.checkpoint(&received).unwrap();
    assert_eq!(behind.install(&received).unwrap(), leader.applied());

    let seen = batches(&mut stream);
    let revisions: Vec<_> = seen.iter().map(|batch| batch.revision.0).collect();
    assert_eq!(revisions, [4, 5, 6]);
    assert!(seen.iter().all(|batch| batch.events[0].prev_kv.is_some()));
    apply(&behind, &[put("c", "1")]);
    assert_eq!(batches(&mut stream)[0].revision, Revision(7));
}

#[test]
fn watchers_end_when_their_future_is_replaced_by_an_older_state() {
    let other = open(100);
    apply(&other, &[put("x", "1")]);
    let dir = tempfile::tempdir().unwrap();
    let received = dir.path().join("received");
    other.checkpoint(&received).unwrap();

    let mvcc = open(100);
    let mut stream = mvcc.watch(WatchRequest::new(KeyRange::all()));
    apply(&mvcc, &[put("a", "1"), put("a", "2")]);
    assert_eq!(batches(&mut stream).len(), 2);
    mvcc.install(&received).unwrap();
    let items = drain(&mut stream);
    assert!(matches!(items.as_slice(), [Err(Refusal::Unavailable { .. })]), "{items:?}");
}
