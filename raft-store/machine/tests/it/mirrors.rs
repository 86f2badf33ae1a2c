//! Local copies of tables.

use crate::bank::{Bank, deposit, only, transfer};
use crate::cluster::Cluster;
use crate::shop::{ORDERS, STOCK, Shop, Write, in_memory, on_both, on_store, order, stock, write};
use futures::{FutureExt, StreamExt};
use quorate_machine::mirror::Updates;
use quorate_machine::{Error, Event, Table};
use quorate_seams::Seams;
use quorate_store::{MemoryStore, Store};
use quorate_test_support::{eventually, soon};
use std::ops::Bound::Excluded;

/// The next update, with each change as `key: old -> new`.
async fn next(updates: &mut Updates<Table<u32, String>>) -> Vec<String> {
    let changes = soon(updates.next()).await.unwrap().unwrap().changes.into_iter();
    changes
        .map(|it| {
            format!("{}: {} -> {}", it.key, it.old.unwrap_or_default(), it.new.unwrap_or_default())
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_update_is_one_whole_command_in_all_tables() {
    on_both(async |shop, _| {
        write(&shop, [order(1, "tea"), stock("tea", 1)]).await;
        let mut updates = shop.mirror((ORDERS, STOCK)).await.unwrap().updates();
        for count in 2..=10 {
            write(&shop, [order(count, "tea"), stock("tea", count)]).await;
        }
        for count in 1..=10 {
            let update = soon(updates.next()).await.unwrap().unwrap();
            let (orders, stock) = update.snapshot;
            assert_eq!((orders.len(), stock.get("tea")), (count as usize, Some(&count)));
            assert_eq!((update.changes.0.len(), update.changes.1.len()), (1, 1));
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_table_is_loaded_and_its_snapshots_have_ranges_and_never_change() {
    on_both(async |shop, _| {
        for start in [0, 700, 1400] {
            write(&shop, (start..start + 700).map(|id| order(2 * id, "tea"))).await;
        }
        let mirror = shop.mirror(ORDERS).await.unwrap();
        let before = mirror.snapshot().unwrap();
        write(&shop, [Write::Cancel(256)]).await;
        let after = soon(mirror.sync()).await.unwrap();
        assert_eq!((before.len(), after.len()), (2100, 2099));
        assert_eq!(before.range(..=257).next_back().unwrap().0, &256);
        assert_eq!(after.range(..=257).next_back().unwrap().0, &254);
        assert_eq!(after.range((Excluded(8), Excluded(8))).count(), 0);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_to_another_table_lets_sync_return_and_is_no_change() {
    on_both(async |shop, _| {
        let mut orders = shop.mirror(ORDERS).await.unwrap();
        write(&shop, [stock("tea", 1)]).await;
        assert!(soon(orders.sync()).await.unwrap().is_empty());
        assert_eq!(orders.changed().now_or_never(), None);
        write(&shop, [order(1, "tea")]).await;
        soon(orders.changed()).await;
        assert!(orders.snapshot().unwrap().contains_key(&1));
    })
    .await;
}

#[tokio::test]
async fn what_a_compaction_has_hidden_is_one_update() {
    let store = MemoryStore::new(Seams::system().clock);
    let shop = on_store(store.clone()).await;
    write(&shop, [order(1, "tea"), order(2, "tea"), order(3, "tea")]).await;
    // Nothing below yields, so the mirror's watch begins after the compaction.
    let mut updates = shop.mirror(ORDERS).await.unwrap().updates();
    write(&shop, [Write::Cancel(1)]).await;
    write(&shop, [order(2, "rice")]).await;
    store.compact(store.status().revision).await.unwrap();
    assert_eq!(next(&mut updates).await.len(), 3);
    assert_eq!(next(&mut updates).await, ["1: tea -> ", "2: tea -> rice"]);
}

#[tokio::test]
async fn a_subscriber_that_lags_gets_the_net_change() {
    let shop = in_memory().await;
    write(&shop, [order(1, "tea"), order(2, "tea")]).await;
    let orders = shop.mirror(ORDERS).await.unwrap();
    let mut updates = orders.updates();
    next(&mut updates).await;
    for count in 0..=1100 {
        shop.execute(vec![Write::Cancel(1), order(3, &count.to_string())]).await.unwrap().unwrap();
    }
    soon(orders.sync()).await.unwrap();
    assert_eq!(next(&mut updates).await, ["1: tea -> ", "3:  -> 1100"]);
    write(&shop, [order(3, "rice")]).await;
    assert_eq!(next(&mut updates).await, ["3: 1100 -> rice"]);
}

#[tokio::test]
async fn a_mirror_is_stale_while_a_row_cannot_be_decoded() {
    let shop = in_memory().await;
    let orders = shop.mirror(ORDERS).await.unwrap();
    let mut updates = orders.updates();
    next(&mut updates).await;
    write(&shop, [Write::Garble(7), order(8, "tea")]).await;
    let stale = soon(updates.next()).await.unwrap().unwrap_err();
    assert!(stale.to_string().contains("row 7 of the table \"orders\""), "{stale}");
    assert!(matches!(orders.sync().await, Err(Error::Stale(_))));
    write(&shop, [Write::Cancel(7)]).await;
    assert_eq!(next(&mut updates).await, ["8:  -> tea"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_is_stale_without_a_majority_and_recovers() {
    let machines = only(Shop);
    let mut cluster = Cluster::start(&[&machines; 2]).await;
    let shop = cluster.client::<Shop>(0);
    write(&shop, [order(1, "tea")]).await;
    let orders = shop.mirror(ORDERS).await.unwrap();

    cluster.stop(1).await;
    let stale = eventually("the mirror is stale", async || orders.snapshot().err()).await;
    assert!(stale.cause().is_transient(), "{stale}");
    assert_eq!(stale.into_snapshot().len(), 1);

    cluster.restart(1, &machines).await.unwrap();
    write(&cluster.client(1), [order(2, "rice")]).await;
    eventually("it recovers", async || orders.snapshot().is_ok_and(|it| it.len() == 2)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_map_can_be_mirrored_and_its_watch_tells_where_a_command_ends() {
    let cluster = Cluster::start(&[&only(Bank::<1>)]).await;
    let bank = cluster.client::<Bank<1>>(0);
    let accounts = bank.mirror(Table::<String, u64>::map()).await.unwrap();
    let mut watch = bank.watch("").map(Result::unwrap);
    assert!(matches!(soon(watch.next()).await, Some(Event::Synced(_))));
    bank.execute(deposit("a", 100)).await.unwrap().unwrap();
    bank.execute(transfer("a", "b", 60)).await.unwrap().unwrap();

    let events: Vec<_> = soon(watch.take(4).collect()).await;
    let is_announced =
        matches!(events[..], [Event::Put(_), Event::Batch(2), Event::Put(_), Event::Put(_)]);
    assert!(is_announced, "{events:?}");
    let accounts = soon(accounts.sync()).await.unwrap();
    assert_eq!([accounts.get("a"), accounts.get("b")], [Some(&40), Some(&60)]);
}
