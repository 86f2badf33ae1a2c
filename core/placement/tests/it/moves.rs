//! Planned moves, drains and shutdowns.

use crate::cluster::{SECOND, Shard, hold, simulate, sleep};
use crate::link::ROUND_TRIP;
use quorate_placement::{Error, InstanceInfo, Policy, TaskError};
use std::future::pending;

async fn prepare_slowly(shard: Shard) -> Result<(), TaskError> {
    sleep(10 * SECOND).await;
    hold(shard).await
}

#[test]
fn successors_prepare_first_and_only_so_many_at_once() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().max_moves(2);
        let a = cluster.join("a").await;
        a.insert(12).await;
        cluster.until(|| a.owned() == 12).await;
        let b = cluster.join_with("b", prepare_slowly).await;
        sleep(9 * SECOND).await;
        assert_eq!(a.owned(), 12);
        assert_eq!(cluster.count("moves").await, 2);
        assert_eq!(a.metric("moves"), 2);
        assert!(cluster.until(|| b.owned() == 6).await > 20 * SECOND);
        sleep(30 * SECOND).await;
        assert_eq!(cluster.ledger.lock().gaps.len(), 6);
        assert!(cluster.longest_gap() <= 3 * ROUND_TRIP);
    });
}

#[test]
fn a_successor_that_hangs_leaves_the_owner_alone_and_blocks_a_drain() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().prepare_timeout(3 * SECOND);
        let a = cluster.join("a").await;
        a.insert(1).await;
        cluster.until(|| a.owned() == 1).await;
        let grant = a.shards.grant(&0).unwrap();
        let _b = cluster.join_with("b", |_| pending()).await;
        let error = a.instance.drain().await.unwrap_err().to_string();
        assert!(error.contains("1 had recently failed to run it"), "{error}");
        assert!(grant.is_valid());
        let c = cluster.join("c").await;
        a.instance.drain().await.unwrap();
        cluster.until(|| c.owned() == 1).await;
    });
}

#[test]
fn an_owner_that_does_not_let_go_is_dropped_after_its_grace_period() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().grace_period(4 * SECOND);
        let linger = |shard: Shard| async move {
            let owning = shard.acquire().await;
            owning.grant.revoked().await;
            pending().await
        };
        let a = cluster.join_with("a", linger).await;
        a.insert(1).await;
        cluster.until(|| a.owned() == 1).await;
        let grant = a.shards.grant(&0).unwrap();
        let b = cluster.join("b").await;
        let (drained, ()) = futures::join!(a.instance.drain(), async {
            sleep(3 * SECOND).await;
            assert!(a.shards.grant(&0).is_none());
            assert!(grant.is_valid() && cluster.accepts(&grant).await);
            assert_eq!(b.shards.explain(&0).await.unwrap().moving_to.unwrap(), "b");
            assert!(cluster.until(|| b.owned() == 1).await < 2 * SECOND);
        });
        drained.unwrap();
        assert!(!cluster.accepts(&grant).await);
    });
}

#[test]
fn a_drain_moves_what_it_can_and_says_why_the_rest_stays() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        a.insert(8).await;
        let mut b = cluster.open(InstanceInfo::new("b").with_capacity(6)).await;
        b.serve(hold);
        let error = a.instance.drain().await.unwrap_err();
        assert!(matches!(error, Error::DrainBlocked { items: 2, .. }), "{error}");
        assert!(error.to_string().ends_with("1 had begun to drain, 1 had too little capacity."));
        assert_eq!([a.owned(), b.owned()], [2, 6]);
        assert!(b.instance.instances().unwrap()[0].draining);
        a.instance.undrain();
        cluster.until(|| a.owned() == 4).await;
    });
}

#[test]
fn a_shutdown_or_the_end_of_serving_releases_at_once() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        let mut b = cluster.join("b").await;
        let c = cluster.join("c").await;
        a.insert(12).await;
        cluster.until(|| a.owned() == 4).await;
        a.instance.shutdown().await;
        assert!(matches!(a.shards.wait_for_owner(&0).await, Err(Error::Stopped)));
        cluster.until(|| b.owned() == 6).await;
        b.serving = None;
        cluster.until(|| c.owned() == 12).await;
        assert!(cluster.longest_gap() < SECOND / 10);
        assert_eq!(b.shards.owner(&0).unwrap().name(), "c");
        assert_eq!(b.instance.instances().unwrap().len(), 2);
    });
}

#[test]
fn a_preparing_successor_takes_over_from_an_owner_that_dies() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        a.insert(2).await;
        let b = cluster.join_with("b", prepare_slowly).await;
        cluster.control.crash(a.host);
        assert!(cluster.until(|| b.owned() == 1).await < 11 * SECOND);
        cluster.until(|| b.owned() == 2).await;
    });
}

#[test]
fn an_item_waits_until_the_former_holder_of_its_room_has_ended() {
    simulate(1, async |cluster| {
        let mut a = cluster.open(InstanceInfo::new("a").with_capacity(1)).await;
        a.serve(|shard| async move {
            let owning = shard.acquire().await;
            owning.grant.revoked().await;
            sleep(5 * SECOND).await;
            Ok(())
        });
        a.insert(1).await;
        cluster.until(|| a.owned() == 1).await;
        a.shards.remove(&0).await.unwrap();
        a.shards.insert(&1, &1).await.unwrap();
        assert!(cluster.until(|| a.shards.grant(&1).is_some()).await > 4 * SECOND);
    });
}

#[test]
fn replicas_are_on_different_instances_and_follow_a_new_policy() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().replicas(3);
        let a = cluster.join("a").await;
        a.insert(6).await;
        cluster.policy = Policy::new();
        let b = cluster.join("b").await;
        let explanation = a.shards.explain(&0).await.unwrap();
        assert!(explanation.to_string().ends_with("2 had another replica."), "{explanation}");
        let c = cluster.join("c").await;
        let owners = a.shards.owners(&0).unwrap();
        let owners: Vec<_> = owners.iter().map(|owner| (owner.replica(), owner.name())).collect();
        assert_eq!(owners, [(0, "a"), (1, "b"), (2, "c")]);
        a.instance.shutdown().await;
        cluster
            .until(|| b.instance.unsettled().is_empty() && [b.owned(), c.owned()] == [3, 3])
            .await;
        assert_eq!(b.shards.owner(&0).unwrap().replica(), 0);
    });
}

#[test]
fn late_duplicates_of_all_writes_change_no_owner() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        a.insert(4).await;
        let b = cluster.join("b").await;
        cluster.until(|| b.owned() == 2).await;
        let owners = || [0, 1, 2, 3].map(|key| a.shards.owner(&key).unwrap());
        let before = owners();
        for txn in [&a, &b].map(|node| node.link.txns.lock().clone()).concat() {
            cluster.store.txn(txn).await.unwrap();
            sleep(SECOND).await;
            assert_eq!(owners(), before);
        }
    });
}
