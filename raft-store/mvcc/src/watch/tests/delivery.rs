//! Where a watch begins, and which events and progress it reports.

use super::*;

#[test]
fn late_events_are_delivered_once_and_never_to_a_newer_watch() {
    let mvcc = open(100);
    let mut before = mvcc.watch(WatchRequest::new(KeyRange::all()));
    let entry = ApplyEntry::of(1, &put("a", "1"));
    let (_, announcement) = mvcc.apply_quietly(vec![entry]).unwrap();
    assert_eq!(mvcc.revision(), Revision(2), "readers see it");
    assert!(drain(&mut before).is_empty());
    let mut after = mvcc.watch(WatchRequest::new(KeyRange::all()));
    let requester = ProgressRequester::new();
    let mut past = mvcc.watch(all_from(1).with_progress_requester(&requester));
    requester.request();
    assert!(drain(&mut past).is_empty(), "no report is older than what a writer has seen");
    mvcc.announce(announcement);
    assert_eq!(batches(&mut before)[0].revision, Revision(2));
    let told = batches(&mut past).into_iter().map(|batch| (batch.revision.0, batch.events.len()));
    assert_eq!(Vec::from_iter(told), [(2, 1), (2, 0)]);
    assert!(drain(&mut after).is_empty(), "its writer had the answer before");
}

#[test]
fn a_watch_opened_before_the_announcement_reads_the_history() {
    let mvcc = open(100);
    apply(&mvcc, &[put("a", "0")]);
    let entry = ApplyEntry::of(2, &put("a", "1"));
    let (_, announcement) = mvcc.apply_quietly(vec![entry]).unwrap();
    let mut past = mvcc.watch(all_from(3));
    let mut now = mvcc.watch(WatchRequest::new(KeyRange::all()));
    mvcc.announce(announcement);
    let told = batches(&mut past);
    assert_eq!((told.len(), told[0].revision, told[0].events.len()), (1, Revision(3), 1));
    assert!(told[0].events[0].prev_kv.is_some());
    assert!(drain(&mut now).is_empty());
    apply(&mvcc, &[put("b", "1")]);
    for stream in [&mut past, &mut now] {
        assert_eq!(batches(stream)[0].revision, Revision(4));
    }
}

#[test]
fn a_progress_request_is_answered_once_after_all_earlier_events() {
    let mvcc = open(2);
    let requester = ProgressRequester::new();
    let mut stream = mvcc.watch(all_from(1).with_progress_requester(&requester));
    let mut deaf = mvcc.watch(all_from(1));
    apply(&mvcc, &[put("a", "1"), put("b", "1"), put("c", "1")]);
    requester.request();
    requester.request();
    let told: Vec<_> =
        batches(&mut stream).iter().map(|batch| (batch.revision.0, batch.events.len())).collect();
    assert_eq!(told, [(2, 1), (3, 1), (4, 1), (4, 0)]);
    assert!(drain(&mut stream).is_empty());
    requester.request();
    assert_eq!(batches(&mut stream), [WatchBatch::progress(Revision(4))]);
    assert!(batches(&mut deaf).iter().all(|batch| !batch.events.is_empty()));
}

#[test]
fn ring_and_history_agree_on_a_key_changed_twice_in_a_revision() {
    let nested = |txn| Op::Txn(txn);
    let ops = [
        nested(Txn::put("new", "2")),
        nested(Txn::put("old", "2")),
        nested(Txn::ops([Op::delete("new"), Op::delete("old")])),
    ];
    for ring in [0, 100] {
        let mvcc = open(ring);
        apply(&mvcc, &[put("old", "1"), Command::Txn(Txn::ops(ops.clone()))]);
        let told = batches(&mut mvcc.watch(all_from(3))).remove(0).events;
        let before: Vec<_> =
            told.iter().map(|event| event.prev_kv.as_ref().map(|kv| kv.value.clone())).collect();
        assert_eq!(before, [None, Some("1".into()), None, Some("1".into())], "ring of {ring}");
    }
}

#[test]
fn a_watch_without_a_revision_begins_with_the_next_one() {
    let mvcc = open(100);
    apply(&mvcc, &[put("a", "1")]);
    let mut stream = mvcc.watch(WatchRequest::new(KeyRange::all()));
    assert!(drain(&mut stream).is_empty());
    apply(&mvcc, &[put("b", "1")]);
    assert_eq!(batches(&mut stream)[0].revision, Revision(3));
}

#[test]
fn a_watch_from_the_revision_of_an_empty_store_reports_progress_and_waits() {
    let mvcc = open(100);
    let request = WatchRequest::new(KeyRange::all()).from(Revision(1));
    let mut silent = mvcc.watch(request.clone());
    assert!(drain(&mut silent).is_empty());
    let mut stream = mvcc.watch(request.with_progress());
    assert_eq!(batches(&mut stream), [WatchBatch::progress(Revision(1))]);
    apply(&mvcc, &[put("a", "1")]);
    assert_eq!(batches(&mut stream)[0].revision, Revision(2));
    assert_eq!(batches(&mut silent)[0].revision, Revision(2));
}

#[test]
fn neither_writes_nor_further_requests_starve_a_progress_request() {
    let mvcc = open(100);
    let mut set = mvcc.watch_set();
    set.add(0, WatchRequest::new(KeyRange::all()));
    let told = [(); 4].map(|()| {
        apply(&mvcc, &[put("a", "1")]);
        set.ask_all();
        let (numbers, batches) = set.next_alike_now().unwrap();
        (numbers.len(), batches.unwrap().back().unwrap().revision.0)
    });
    assert_eq!(told, [(1, 2), (0, 2), (1, 3), (0, 3)]);
}
