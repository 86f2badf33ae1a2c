//! Streams of replies, and the stream of changes of owners.

use crate::callers::{Caller, Callers};
use crate::cluster::SECOND;
use futures::{FutureExt, StreamExt};
use quorate_placement::{CallErrorKind, Handlers, Owner, Policy, Responder, StreamMethod};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The numbers in a range.
const COUNT: StreamMethod<(u64, u64), u64> = StreamMethod::new("count");

/// `sent` gets the last number sent, and the handler holds a clone of it.
fn count(caller: &Caller, sent: &Arc<AtomicU64>) -> Handlers<u32, String> {
    let sent = Arc::downgrade(sent);
    caller.handlers.clone().on_stream(COUNT, move |_, (from, to), responder: Responder<u64>| {
        let sent = sent.upgrade().unwrap();
        async move {
            for number in from..to {
                assert_ne!(number, 1000, "no luck");
                responder.send(number).await?;
                sent.store(number, Relaxed);
            }
            Ok(())
        }
    })
}

#[tokio::test(start_paused = true)]
async fn a_stream_ends_with_its_handler_and_is_no_faster_than_its_reader() {
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let sent = Arc::default();
    let _count = count(&a, &sent);
    for caller in [&a, &b] {
        let to = caller.shards.to(&0);
        assert_eq!(
            to.stream(COUNT, (0, 2)).await.unwrap().collect::<Vec<_>>().await,
            [Ok(0), Ok(1)]
        );
        let failed: Vec<_> = to.stream(COUNT, (999, 1001)).await.unwrap().collect().await;
        assert!(
            matches!(&failed[..], [Ok(999), Err(error)] if error.kind() == CallErrorKind::Failed)
        );

        let mut replies = to.timeout(SECOND).stream(COUNT, (0, 900)).await.unwrap();
        callers.clock.sleep(60 * SECOND).await;
        assert!(sent.load(Relaxed) < 3);
        for number in 0..100 {
            assert_eq!(replies.next().await, Some(Ok(number)));
        }
        drop(replies);
        callers.until(|| Arc::strong_count(&sent) == 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_nobody_reads_holds_up_no_move_and_says_that_its_owner_has_moved() {
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let sent = Arc::default();
    let _counts = [count(&a, &sent), count(&b, &sent)];
    let replies = b.shards.to(&0).stream(COUNT, (0, 900)).await.unwrap();
    let _successor = b.serve();
    let start = callers.clock.now();
    a.instance.drain().await.unwrap();
    assert!(callers.clock.now() - start < SECOND);
    let last = replies.collect::<Vec<_>>().await.pop().unwrap();
    assert_eq!(last.unwrap_err().kind(), CallErrorKind::Moved);
    assert_eq!(a.shards.to(&0).stream(COUNT, (7, 8)).await.unwrap().next().await, Some(Ok(7)));
}

#[tokio::test(start_paused = true)]
async fn changes_of_owners_and_of_their_labels_are_reported_once() {
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let describe =
        |owner: &Owner| format!("{}{}", owner.name(), owner.label("port").unwrap_or_default());
    let mut changes =
        b.shards.owner_changes().map(|(key, owners)| (key, owners.first().map(describe)));
    assert_eq!(changes.next().await, Some((0, Some("a".into()))));
    a.instance
        .update_info(|info| drop(info.labels.insert("port".into(), ":80".into())))
        .await
        .unwrap();
    assert_eq!(changes.next().await, Some((0, Some("a:80".into()))));
    let _successor = b.serve();
    callers.clock.sleep(SECOND).await;
    assert_eq!(changes.next().now_or_never(), None);
    a.instance.drain().await.unwrap();
    assert_eq!(changes.next().await, Some((0, Some("b".into()))));
    b.shards.remove(&0).await.unwrap();
    assert_eq!(changes.next().await, Some((0, None)));
    b.instance.shutdown().await;
    assert_eq!(changes.next().await, None);
}
