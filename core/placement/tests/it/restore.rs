//! A store that is restored while the former owners still run.

use crate::cluster::{Cluster, LEASE, SECOND, simulate, sleep};
use quorate_placement::{Options, Registration};
use quorate_planner::InstanceInfo;
use quorate_seams::Host;
use quorate_store::{KeyValue, MemoryStore, Op, PutOp, RangeRequest, SharedStore, Txn};
use quorate_types::{LeaseId, Revision};
use std::collections::BTreeSet;

/// Replaces the store with one that begins above its revision, as a real restore does.
async fn restore(cluster: &mut Cluster, backup: &[KeyValue]) {
    let store: SharedStore = MemoryStore::new(cluster.control.clock(Host::HARNESS));
    let leases: BTreeSet<_> = backup.iter().map(|kv| kv.lease).collect();
    for lease in leases.into_iter().filter(|lease| *lease != LeaseId::NONE) {
        store.lease_grant(lease, LEASE).await.unwrap();
    }
    let puts = backup.iter().cloned().map(|KeyValue { key, value, lease, .. }| {
        Op::Put(PutOp { key, value, lease, ..PutOp::default() })
    });
    store.txn(Txn::ops(puts)).await.unwrap();
    cluster.restored_at = Revision(cluster.store.status().revision.0 + 10);
    while store.status().revision < cluster.restored_at {
        store.txn(Txn::put("/filler", "")).await.unwrap();
    }
    cluster.store = store;
}

#[test]
fn a_restored_cluster_voids_its_grants_and_makes_none_for_one_lease() {
    simulate(1, async |cluster| {
        let mut nodes = vec![cluster.join("first").await];
        nodes[0].insert(1).await;
        sleep(SECOND).await;
        let backed_up = nodes[0].shards.grant(&0).unwrap();
        let backup = cluster.store.range(RangeRequest::prefix("/")).await.unwrap().kvs;

        for backup in [&backup[..], &backup, &[]] {
            nodes.last().unwrap().link.is_cut.send_replace(true);
            restore(cluster, backup).await;
            let node = cluster.join("restored").await;
            assert!(!cluster.accepts(&backed_up).await);
            node.insert(1).await;
            assert!(node.shards.explain(&0).await.unwrap().to_string().contains("was restored"));
            let waited = cluster.until(|| node.owned() == 1).await;
            assert!(waited.abs_diff(LEASE) < SECOND / 4, "{waited:?}");
            nodes.push(node);
        }
        let later = cluster.join("later").await;
        later.insert(2).await;
        assert!(cluster.until(|| later.owned() == 1).await < SECOND);
    });
}

#[test]
fn a_restore_with_a_clock_that_is_behind_keeps_the_offset_of_epochs() {
    simulate(1, async |cluster| {
        let store = &cluster.store;
        for offset in [5_000_000, 1000] {
            let restored_at = store.txn(Txn::put("restored", "")).await.unwrap().revision;
            let options = Options::new(InstanceInfo::new("a"))
                .clock(cluster.control.clock(Host::HARNESS))
                .restored_at(restored_at)
                .epoch_offset(offset);
            Registration::finish_restore(store, &options).await.unwrap();
        }
        let recorded = store.range(RangeRequest::key("/quorate/placement/restored")).await.unwrap();
        assert_eq!(recorded.kvs[0].value[..], 5_000_000_i64.to_be_bytes());
    });
}
