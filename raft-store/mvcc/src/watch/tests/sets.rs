//! Many watches in one set.

use super::*;

#[test]
fn the_watches_of_a_set_wake_it_once_report_progress_when_asked_and_end_by_themselves() {
    let mvcc = open(100);
    let mut set = mvcc.watch_set();
    let wakes = Arc::new(Wakes::default());
    for number in 0..3 {
        set.add(number, WatchRequest::new(KeyRange::Key("a".into())));
    }
    set.add(7, WatchRequest::new(KeyRange::prefix("b")));
    assert_eq!(mvcc.watchers(), 4);
    let waker = Waker::from(Arc::clone(&wakes));
    let mut waiting = Box::pin(set.next());
    assert!(waiting.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    apply(&mvcc, &[put("c", "1")]);
    assert_eq!(wakes.0.load(Ordering::Relaxed), 0, "nobody watches it");
    apply(&mvcc, &[put("a", "1"), put("a", "2")]);
    assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
    drop(waiting);
    set.ask(7);
    set.remove(1);
    let told = drain_set(&mut set).into_iter().map(|(number, batch)| {
        let batch = batch.unwrap();
        (number, batch.revision.0, batch.events.len())
    });
    let expected = [(0, 3, 1), (0, 4, 1), (2, 3, 1), (2, 4, 1), (7, 4, 0)];
    assert_eq!(told.collect::<Vec<_>>(), expected);
    apply(&mvcc, &[Command::Compact { revision: Revision(4) }]);
    set.add(1, WatchRequest::new(KeyRange::all()).from(Revision(2)));
    let compacted = Refusal::Compacted { requested: Revision(2), compacted: Revision(4) };
    assert_eq!(drain_set(&mut set), [(1, Err(compacted))]);
    mvcc.stop_watching();
    let ended = drain_set(&mut set);
    let unavailable = |told: &WatchItem| matches!(told.1, Err(Refusal::Unavailable { .. }));
    assert!(ended.len() == 3 && ended.iter().all(unavailable), "{ended:?}");
    assert_eq!(mvcc.watchers(), 0);
}

#[test]
fn watches_with_the_same_events_are_delivered_together() {
    let mvcc = open(100);
    let mut set = mvcc.watch_set();
    let of_a = || WatchRequest::new(KeyRange::Key("a".into()));
    apply(&mvcc, &[put("a", "1")]);
    for (number, request) in (0..).zip([of_a(), of_a(), of_a().with_prev_kv(), of_a()]) {
        set.add(number, request);
    }
    let told = |alike: Option<SharedDelivery>| {
        let (numbers, batches) = alike.unwrap();
        let revisions = batches.unwrap().into_iter().map(|batch| batch.revision.0);
        (Vec::from(numbers), revisions.collect::<Vec<_>>())
    };
    apply(&mvcc, &[put("a", "2"), put("a", "3")]);
    assert_eq!(told(set.next_alike_now()), (vec![0, 1], vec![3, 4]));
    assert_eq!(told(set.next_alike_now()), (vec![2], vec![3, 4]), "it wants more");
    assert_eq!(told(set.next_alike_now()), (vec![3], vec![3, 4]));
    apply(&mvcc, &[put("a", "4"), put("a", "5")]);
    // A watch that was served alone at first continues alone.
    assert_eq!(set.next_now().map(|(number, _)| number), Some(0));
    assert_eq!(told(set.next_alike_now()), (vec![0], vec![6]));
    set.remove(1);
    assert_eq!(told(set.next_alike_now()), (vec![2], vec![5, 6]));
    assert_eq!(told(set.next_alike_now()), (vec![3], vec![5, 6]));
    assert_eq!(set.next_alike_now(), None);
}
