//! Costs that must not grow with the number of items.

use crate::cluster::{LEASE, SECOND, simulate, sleep};
use quorate_placement::InstanceInfo;
use quorate_store::{Op, PutOp, Txn};
use quorate_types::LeaseId;
use std::sync::atomic::Ordering::Relaxed;

#[test]
fn at_rest_only_leases_are_renewed() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        let b = cluster.join("b").await;
        a.insert(200).await;
        sleep(LEASE).await;
        let revision = cluster.store.status().revision;
        b.insert(200).await;
        a.link.messages.store(0, Relaxed);
        sleep(10 * LEASE).await;
        assert_eq!(cluster.store.status().revision, revision);
        assert_eq!(a.link.messages.load(Relaxed), 10 * 3 * 2);
    });
}

/// One instance runs. The other 499 are only records, since each would keep a copy of all items.
/// `ITEMS=100000` runs it at full size.
#[test]
fn many_items_are_granted_in_batches_and_changes_need_no_new_plan() {
    let items: u32 = std::env::var("ITEMS").map_or(5_000, |items| items.parse().unwrap());
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        let store = &cluster.store;
        for id in 1..500 {
            let lease = store.lease_grant(LeaseId(id), 3600 * SECOND).await.unwrap().id;
            let key = format!("/quorate/placement/control/shards/servers/{id:016x}").into();
            let value = quorate_codec::to_vec(&InstanceInfo::new(id.to_string())).unwrap().into();
            let put = PutOp { key, value, lease, ..PutOp::default() };
            store.txn(Txn::ops([Op::Put(put)])).await.unwrap();
        }
        sleep(SECOND).await;
        let before = store.status().revision;
        a.insert(items).await;
        sleep(30 * SECOND).await;
        assert_eq!(cluster.count("grants").await, u64::from(items));
        assert_eq!(a.owned(), items as usize / 500);
        assert!(store.status().revision.0 - before.0 < (items / 200).into());

        let plans = a.metric("plans");
        for key in items..items + 50 {
            a.shards.insert(&key, &1).await.unwrap();
            a.shards.wait_for_owner(&key).await.unwrap();
        }
        assert_eq!(a.metric("plans"), plans);

        store.lease_revoke(LeaseId(7)).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(cluster.count("grants").await, u64::from(items + 50));
        assert_eq!(cluster.count("moves").await, 0);
    });
}
