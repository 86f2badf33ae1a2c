//! Reconcilers over rows.

use crate::bank::only;
use crate::cluster::{Cluster, id};
use crate::shop::{ORDERS, STOCK, Shop, Write, in_memory, on_both, order, stock, write};
use quorate_machine::{Client, Context, Error, Next, Reconciler};
use quorate_seams::{ManualClock, Seams};
use quorate_store::MemoryStore;
use quorate_test_support::{eventually, soon};
use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

type Calls = UnboundedReceiver<(u32, Context<Shop, u32, String>)>;

/// A reconciler that passes the arguments of its calls to the test.
fn forwarding(shop: &Client<Shop>) -> (Reconciler<Shop, u32, String>, Calls) {
    let (sender, calls) = unbounded_channel();
    let reconciler = shop.table(ORDERS).reconcile(move |id, cx| {
        drop(sender.send((id, cx)));
        ready(Ok(Next::Done))
    });
    (reconciler, calls)
}

async fn next_row(calls: &mut Calls) -> (u32, Option<String>) {
    let (id, cx) = soon(calls.recv()).await.unwrap();
    (id, cx.row().cloned())
}

#[tokio::test(flavor = "multi_thread")]
async fn existing_changed_and_removed_rows_are_reconciled() {
    on_both(async |shop, _| {
        write(&shop, [order(1, "tea")]).await;
        let (reconciler, mut calls) = forwarding(&shop);
        let _task = reconciler.start();
        assert_eq!(next_row(&mut calls).await, (1, Some("tea".into())));
        write(&shop, [order(1, "rice")]).await;
        assert_eq!(next_row(&mut calls).await, (1, Some("rice".into())));
        write(&shop, [Write::Cancel(1)]).await;
        assert_eq!(next_row(&mut calls).await, (1, None));
    })
    .await;
}

#[tokio::test]
async fn a_call_sees_the_commands_of_the_calls_before() {
    on_both(async |shop, _| {
        write(&shop, (0..30).map(|id| order(id, "tea")).chain([stock("tea", 100)])).await;
        let ship = shop.table(ORDERS).reconcile(|id, cx| async move {
            let Some(article) = cx.row() else { return Ok(Next::Done) };
            let left = cx.table(STOCK)?.get(article).ok_or("no such article")? - 1;
            cx.execute(vec![Write::Cancel(id), stock(article, left)]).await??;
            Ok(Next::After(Duration::ZERO))
        });
        let _task = ship.watch(STOCK, |_, _, _| Vec::new()).max_concurrent_reconciles(1).start();
        let orders = shop.mirror(ORDERS).await.unwrap();
        eventually("all are shipped", async || orders.snapshot().unwrap().is_empty()).await;
        assert_eq!(shop.table(STOCK).get("tea").await.unwrap(), Some(70));
    })
    .await;
}

#[tokio::test]
async fn a_change_of_a_watched_table_wakes_the_rows_that_it_concerns() {
    let shop = in_memory().await;
    write(&shop, [order(1, "tea"), order(2, "rice")]).await;
    let (reconciler, mut calls) = forwarding(&shop);
    let watching = reconciler.watch(STOCK, |article, _, orders| {
        assert_ne!(article, "poison");
        orders.iter().filter(|(_, ordered)| *ordered == article).map(|(id, _)| *id).collect()
    });
    let _task = watching.start();
    assert_eq!([next_row(&mut calls).await.0, next_row(&mut calls).await.0], [1, 2]);
    write(&shop, [stock("poison", 1), stock("rice", 5)]).await;
    let (id, cx) = soon(calls.recv()).await.unwrap();
    assert_eq!((id, cx.table(STOCK).unwrap().get("rice")), (2, Some(&5)));
}

#[tokio::test]
async fn a_row_that_cannot_be_decoded_is_not_taken_for_removed_and_holds_up_no_other() {
    let shop = in_memory().await;
    write(&shop, [Write::Garble(1), order(2, "tea"), stock("tea", 1)]).await;
    let (reconciler, mut calls) = forwarding(&shop);
    let _task = reconciler.watch(STOCK, |_, _, _| vec![1]).start();
    assert_eq!(next_row(&mut calls).await.0, 2);
    write(&shop, [order(1, "rice")]).await;
    assert_eq!(next_row(&mut calls).await, (1, Some("rice".into())));
}

#[tokio::test]
async fn an_error_a_panic_and_a_timeout_are_retried_after_a_back_off_and_counted() {
    let clock = ManualClock::new();
    let store = MemoryStore::new(clock.clone());
    let machines = only(Shop);
    let proposer = machines.in_memory(store.clone()).await.unwrap();
    let seams = Seams { clock: clock.clone(), ..Seams::system() };
    let shop = machines.client::<Shop>(store, proposer, &seams).unwrap();
    write(&shop, [order(1, "tea")]).await;

    let calls = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&calls);
    let failing = shop.table(ORDERS).reconcile(move |id, cx| {
        let call = counted.fetch_add(1, Ordering::Relaxed);
        async move {
            match call {
                0 => {
                    cx.execute(vec![order(id, "failed")]).await??;
                    Err("out of tea".into())
                }
                1 => panic!("out of cups"),
                2 => pending().await,
                _ => Ok(Next::Done),
            }
        }
    });
    let _task = failing.reconcile_timeout(Duration::from_secs(5)).start();
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert_eq!(calls.load(Ordering::Relaxed), 1, "its own write does not wake it");
    eventually("a call succeeds", async || {
        clock.advance(Duration::from_secs(5));
        calls.load(Ordering::Relaxed) == 4
    })
    .await;
    let page = machines.reconciler_metrics().to_string();
    for (name, count) in [("errors", 3), ("panics", 1), ("timeouts", 1)] {
        assert!(page.contains(&format!("{name}_total{{controller=\"orders\"}} {count}")), "{page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_takes_over_and_the_former_one_is_fenced() {
    let cluster = Cluster::start(&[&only(Shop); 2]).await;
    write(&cluster.client(0), [order(1, "tea")]).await;
    let mut contexts = Vec::new();
    let mut tasks = Vec::new();
    for at in [0, 1] {
        let (reconciler, mut calls) = forwarding(&cluster.client(at));
        tasks.push(reconciler.start());
        let writes = async || {
            cluster.member(cluster.leader().await).transfer_leadership(id(at)).await;
            let (_, cx) = calls.try_recv().ok()?;
            cx.execute(vec![stock("tea", 1)]).await.ok().and(Some(cx))
        };
        contexts.push(eventually("the member reconciles", writes).await);
    }
    assert!(contexts[0].term() < contexts[1].term());
    let former = contexts[0].client();
    let late = former.execute_once(former.request_id(), vec![Write::Cancel(1)]).await;
    assert!(matches!(late, Err(Error::Fenced { .. })), "{late:?}");
    assert!(matches!(contexts[1].table(STOCK), Err(Error::NotWatched { .. })));
}
