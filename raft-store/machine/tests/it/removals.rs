//! A reconciler hears of every removal.

use crate::bank::only;
use quorate_machine::{Client, Next, OpenTables, Schema, Table};
use quorate_seams::{Seams, Task};
use quorate_store::{MemoryStore, RangeRequest, SharedStore};
use quorate_test_support::{eventually, soon};
use std::future::ready;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

const PAGES: Table<u32, String> = Table::new("pages");

fn named(schema: &mut Schema<OpenTables>) -> &mut Schema<OpenTables> {
    schema.open(PAGES).reconciler(PAGES).named_reconciler("search", PAGES)
}

async fn start(store: &SharedStore, tables: OpenTables) -> Client<OpenTables> {
    let machines = only(tables);
    let leader = machines.in_memory(store.clone()).await.unwrap();
    machines.client(store.clone(), leader, &Seams::system()).unwrap()
}

/// Reports the removed rows that it is called for.
fn reconcile(
    client: &Client<OpenTables>,
    name: &'static str,
    succeeds: bool,
) -> (Task<()>, UnboundedReceiver<u32>) {
    let (report, removed) = unbounded_channel();
    let reconciler = client.table(PAGES).reconcile(move |number, cx| {
        if cx.row().is_none() {
            report.send(number).ok();
        }
        ready(if succeeds { Ok(Next::Done) } else { Err("the web server is down".into()) })
    });
    (reconciler.name(name).start(), removed)
}

async fn tombstones(store: &SharedStore) -> u64 {
    store.range(RangeRequest::prefix("/quorate/machines/open-tables/removed/")).await.unwrap().count
}

async fn insert_and_remove(client: &Client<OpenTables>, number: u32) {
    client.table(PAGES).insert(&number, &String::new()).await.unwrap();
    assert!(client.table(PAGES).remove(&number).await.unwrap());
    assert!(!client.table(PAGES).remove(&(number + 100)).await.unwrap());
}

#[tokio::test]
async fn a_removal_waits_for_each_reconciler_across_restarts() {
    let store: SharedStore = MemoryStore::new(Seams::system().clock);
    let client = start(&store, OpenTables::new(named)).await;
    // One that shares its name with a failing one must not take the tombstone away.
    let (failing, mut failed) = reconcile(&client, "pages", false);
    let (twin, mut seen_by_twin) = reconcile(&client, "pages", true);
    insert_and_remove(&client, 1).await;
    assert_eq!(soon(seen_by_twin.recv()).await, Some(1));
    for _ in 0..3 {
        assert_eq!(soon(failed.recv()).await, Some(1));
    }
    twin.stop().await;
    failing.stop().await;
    assert_eq!(tombstones(&store).await, 2);
    drop(client);

    let client = start(&store, OpenTables::new(named)).await;
    for (name, left) in [("pages", 1), ("search", 0)] {
        let (_task, mut removed) = reconcile(&client, name, true);
        assert_eq!(soon(removed.recv()).await, Some(1));
        eventually("its tombstone is deleted", async || tombstones(&store).await == left).await;
    }
}

#[tokio::test]
async fn a_release_without_the_name_deletes_its_tombstones() {
    let store: SharedStore = MemoryStore::new(Seams::system().clock);
    let client = start(&store, OpenTables::new(named)).await;
    for number in 0..3 {
        insert_and_remove(&client, number).await;
    }
    drop(client);
    for (tables, left) in [
        (OpenTables::new(|schema| schema.named_reconciler("search", PAGES)), 3),
        (OpenTables::new(|schema| schema), 0),
    ] {
        let _client = start(&store, tables).await;
        eventually("the tombstones are deleted", async || tombstones(&store).await == left).await;
    }
}

#[tokio::test]
#[should_panic(expected = "add `schema.reconciler(PAGES);`")]
async fn a_reconciler_that_is_not_named_does_not_start() {
    let store: SharedStore = MemoryStore::new(Seams::system().clock);
    let client = start(&store, OpenTables::new(|schema| schema.open(PAGES))).await;
    let _ignoring = client
        .table(PAGES)
        .reconcile(|_, _| ready(Ok(Next::Done)))
        .name("other")
        .ignore_removals()
        .start();
    drop(reconcile(&client, "pages", true));
}
