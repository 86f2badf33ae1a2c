//! Tasks that fail, panic or return.

use crate::cluster::{LEASE, SECOND, Shard, hold, simulate, sleep};
use quorate_placement::Policy;
use std::sync::Arc;

#[test]
fn a_failing_task_backs_off_and_its_item_goes_elsewhere() {
    simulate(1, async |cluster| {
        let fail = |shard: Shard| async move {
            let _owning = shard.acquire().await;
            assert!(*shard.assignment.key() == 0, "no luck");
            Err("the disk is full".into())
        };
        let a = cluster.join_with("a", fail).await;
        a.insert(2).await;
        sleep(60 * SECOND).await;
        assert!((10..20).contains(&a.metric("task_failures")));
        assert_eq!(a.shards.explain(&0).await.unwrap().failures["a"], "the disk is full");
        assert_eq!(a.shards.explain(&1).await.unwrap().failures["a"], "it panicked: no luck");
        let b = cluster.join("b").await;
        assert_eq!(b.owned(), 2);
    });
}

#[test]
fn a_new_value_ends_the_back_off() {
    simulate(1, async |cluster| {
        let picky = |shard: Shard| async move {
            if *shard.assignment.value() == 1 { Err("bad value".into()) } else { hold(shard).await }
        };
        let a = cluster.join_with("a", picky).await;
        a.insert(1).await;
        cluster.until(|| a.metric("task_failures") == 6).await;
        a.shards.insert(&0, &2).await.unwrap();
        assert!(cluster.until(|| a.owned() == 1).await < SECOND);
    });
}

#[test]
fn a_task_that_returns_keeps_its_grant_and_its_state() {
    simulate(1, async |cluster| {
        let load = |shard: Shard| async move {
            let grant = shard.assignment.acquire().await;
            grant.attach(grant.epoch());
            Ok(())
        };
        let a = cluster.join_with("a", load).await;
        a.insert(1).await;
        sleep(60 * SECOND).await;
        let (grant, state) = a.shards.local::<u64>(&0).unwrap();
        assert_eq!(*state, a.shards.owner(&0).unwrap().epoch());
        assert_eq!(a.metric("grants_total"), 1);

        let b = cluster.join_with("b", |_| async { Ok(()) }).await;
        a.instance.drain().await.unwrap();
        assert!(!grant.is_valid());
        assert_eq!(Arc::strong_count(&state), 1);
        cluster.until(|| b.shards.grant(&0).is_some()).await;
        assert!(b.shards.local::<u64>(&0).is_none());
    });
}

#[test]
fn dropping_the_registration_stops_its_tasks() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        a.insert(1).await;
        let b = cluster.join("b").await;
        drop(a.instance);
        assert!(a.shards.grant(&0).is_none());
        cluster.until(|| b.owned() == 1).await;
    });
}

#[test]
fn failing_items_move_no_healthy_ones() {
    simulate(1, async |cluster| {
        let task = |shard: Shard| async move {
            if *shard.assignment.key() < 8 {
                return hold(shard).await;
            }
            let _owning = shard.acquire().await;
            sleep(SECOND).await;
            Err("no such file".into())
        };
        let mut nodes = Vec::new();
        for name in ["a", "b", "c", "d"] {
            nodes.push(cluster.join_with(name, task).await);
        }
        nodes[0].insert(8).await;
        sleep(LEASE).await;
        let owners = || (0..8).map(|key| nodes[0].shards.owner(&key).unwrap()).collect::<Vec<_>>();
        let before = owners();
        nodes[0].insert(11).await;
        sleep(200 * SECOND).await;
        assert_eq!(owners(), before);
        assert!(nodes[0].shards.explain(&8).await.unwrap().failure_count > 4);
    });
}

#[test]
fn a_change_restarts_the_task_in_place_if_the_policy_says_so() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().restart_on_change();
        let a = cluster.join("a").await;
        a.insert(1).await;
        let _b = cluster.join("b").await;
        let old = a.shards.grant(&0).unwrap();
        a.shards.insert(&0, &2).await.unwrap();
        cluster.until(|| a.shards.grant(&0).is_some_and(|new| new.epoch() > old.epoch())).await;
        assert!(!cluster.accepts(&old).await);
    });
}

#[test]
fn the_release_of_a_removed_item_can_be_awaited_and_a_namesake_ends_its_grace() {
    simulate(1, async |cluster| {
        let flush = |shard: Shard| async move {
            let owning = shard.acquire().await;
            owning.grant.revoked().await;
            sleep(5 * SECOND).await;
            Ok(())
        };
        let a = cluster.join_with("a", flush).await;
        for is_inserted_again in [false, true] {
            a.insert(1).await;
            sleep(SECOND).await;
            let grant = a.shards.grant(&0).unwrap();
            let start = cluster.control.now();
            a.shards.remove(&0).await.unwrap();
            if is_inserted_again {
                a.insert(1).await;
            }
            a.shards.wait_for_release(&0).await.unwrap();
            assert!(!cluster.accepts(&grant).await);
            assert_eq!(cluster.control.now() - start < 5 * SECOND, is_inserted_again);
        }
    });
}
