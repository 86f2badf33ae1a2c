//! Which watchers are woken, and when.

use super::*;

#[test]
fn a_change_wakes_only_the_watchers_of_its_key() {
    let mvcc = open(100);
    let ranges = [
        KeyRange::Key("a/1".into()),
        KeyRange::prefix("a/"),
        KeyRange::all(),
        KeyRange::Span("a/0".into(), "b".into()),
        KeyRange::Key("a/2".into()),
        KeyRange::prefix("a/1/"),
        KeyRange::Span("a/2".into(), "c".into()),
    ];
    let mut watchers =
        ranges.map(|range| (mvcc.watch(WatchRequest::new(range)), Arc::new(Wakes::default())));
    for (stream, wakes) in &mut watchers {
        let waker = Waker::from(Arc::clone(wakes));
        assert!(stream.poll_next_unpin(&mut Context::from_waker(&waker)).is_pending());
    }
    // No watcher is woken twice for changes that it has not read yet.
    apply(&mvcc, &[put("a/1", "1"), put("a/1", "2")]);
    apply(&mvcc, &[put("a/1", "3")]);
    let woken = watchers.each_ref().map(|(_, wakes)| wakes.0.load(Ordering::Relaxed));
    assert_eq!(woken, [1, 1, 1, 1, 0, 0, 0]);
    let told = watchers.each_mut().map(|(stream, _)| batches(stream).len());
    assert_eq!(told, [3, 3, 3, 3, 0, 0, 0]);
}

/// Opens this many watchers of all keys, which wait, and counts how often they are woken.
fn waiting(mvcc: &Arc<Mvcc>, many: usize) -> (Vec<WatchStream>, Arc<Wakes>) {
    let wakes = Arc::new(Wakes::default());
    let waker = Waker::from(Arc::clone(&wakes));
    let wait = |_| {
        let mut stream = mvcc.watch(WatchRequest::new(KeyRange::all()));
        assert!(stream.poll_next_unpin(&mut Context::from_waker(&waker)).is_pending());
        stream
    };
    ((0..many).map(wait).collect(), wakes)
}

#[tokio::test]
async fn watchers_are_woken_in_batches_that_yield_in_between() {
    const MANY: usize = 1000;
    let turns = spawn_detached(async {
        let mvcc = open(100);
        let (_watchers, wakes) = waiting(&mvcc, MANY);
        apply(&mvcc, &[put("a", "1")]);
        let (mut before, mut most) = (0, 0);
        while before < MANY {
            let woken = wakes.0.load(Ordering::Relaxed);
            most = most.max(woken - before);
            before = woken;
            yield_now().await;
        }
        most
    });
    let most = turns.await.unwrap();
    assert!(most < MANY / 5, "{most} at once");
}

#[test]
fn without_a_runtime_all_watchers_are_woken_at_once() {
    let mvcc = open(100);
    let (_watchers, wakes) = waiting(&mvcc, 1000);
    apply(&mvcc, &[put("a", "1")]);
    assert_eq!(wakes.0.load(Ordering::Relaxed), 1000);
}
