//! Watchers share events, memory and reads of the history.

use super::*;

#[test]
fn watchers_without_previous_keys_share_the_events_too() {
    let mvcc = open(100);
    let mut streams = [0, 1].map(|_| mvcc.watch(WatchRequest::new(KeyRange::all())));
    apply(&mvcc, &[put("a", "1"), put("a", "2")]);
    let [first, second] = streams.each_mut().map(|stream| batches(stream).remove(1).events);
    assert_eq!(first[0].prev_kv, None);
    assert!(Arc::ptr_eq(&first, &second));
}

#[test]
fn watchers_of_the_same_range_share_the_events() {
    let mvcc = open(100);
    let mut streams = [KeyRange::all(), KeyRange::prefix("a"), KeyRange::all()]
        .map(|range| mvcc.watch(WatchRequest::new(range)));
    apply(&mvcc, &[Command::Txn(Txn::ops([Op::put("a", "1"), Op::put("a/1", "2")]))]);
    let [first, second, third] = streams.each_mut().map(|stream| batches(stream).remove(0).events);
    assert!(Arc::ptr_eq(&first, &second) && Arc::ptr_eq(&first, &third));
}

#[test]
fn slow_watchers_hold_few_bytes_and_share_them() {
    for ring in [0, 100] {
        let mvcc = open(ring);
        let mut sets = [mvcc.watch_set(), mvcc.watch_set()];
        sets.iter_mut().for_each(|set| set.add(0, WatchRequest::new(KeyRange::all())));
        apply(&mvcc, &vec![Command::Txn(Txn::put("a", vec![0; 300_000])); 10]);
        for revision in 2..12 {
            let [one, other] = sets.each_mut().map(|set| set.next_alike_now().unwrap().1.unwrap());
            assert_eq!((one.len(), one[0].revision.0), (1, revision));
            assert!(Arc::ptr_eq(&one[0].events, &other[0].events));
        }
    }
}
