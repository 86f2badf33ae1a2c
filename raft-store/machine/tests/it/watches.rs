//! What a reconciler's watches cost, and which rows they wake.

use crate::doubles::{memory, start};
use quorate_machine::{Index, Next, OpenTables, Table};
use quorate_test_support::soon;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::mpsc::unbounded_channel;

/// The plan of each tenant.
const TENANTS: Table<u64, u64> = Table::new("tenants");
const BY_PLAN: Index<u64, u64, u64> = TENANTS.index("plan", |plan| *plan);
const PLANS: Table<u64, u64> = Table::new("plans");

#[tokio::test]
async fn watches_are_not_asked_at_the_start_and_an_index_follows_its_rows() {
    let shop = start(&memory(), OpenTables::new(|schema| schema.open(TENANTS).open(PLANS))).await;
    for tenant in 0..30 {
        shop.table(TENANTS).insert(&tenant, &(tenant / 3)).await.unwrap();
        shop.table(PLANS).insert(&(tenant / 3), &100).await.unwrap();
    }
    let (called, mut calls) = unbounded_channel();
    let asked = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&asked);
    let _task = shop
        .table(TENANTS)
        .reconcile(move |tenant, _| {
            called.send(tenant).unwrap();
            async { Ok(Next::Done) }
        })
        .watch_by_index(PLANS, BY_PLAN)
        .watch(Table::<u64, u64>::new("plans"), move |_, _, _| {
            counter.fetch_add(1, Ordering::Relaxed);
            Vec::new()
        })
        .ignore_removals()
        .start();
    let mut next = async |count| {
        let mut tenants = BTreeSet::new();
        for _ in 0..count {
            tenants.insert(soon(calls.recv()).await.unwrap());
        }
        tenants.into_iter().collect::<Vec<_>>()
    };
    assert_eq!(next(30).await.len(), 30);
    assert_eq!(asked.load(Ordering::Relaxed), 0);

    shop.table(TENANTS).insert(&3, &2).await.unwrap();
    assert_eq!(next(1).await, [3]);
    shop.table(PLANS).insert(&1, &200).await.unwrap();
    assert_eq!(next(2).await, [4, 5]);
    assert!(asked.load(Ordering::Relaxed) >= 2);
    shop.table(PLANS).remove(&2).await.unwrap();
    assert_eq!(next(4).await, [3, 6, 7, 8]);
}
