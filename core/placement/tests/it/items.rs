//! Items and their values.

use crate::cluster::{SECOND, Shard, simulate, sleep};
use quorate_placement::{Error, InstanceInfo, Policy};
use quorate_planner::Refusal;
use quorate_store::Txn;
use std::sync::atomic::Ordering::Relaxed;

#[test]
fn the_owner_gets_changed_values_and_a_successor_the_latest() {
    simulate(1, async |cluster| {
        let track = |shard: Shard| async move {
            let owning = shard.acquire().await;
            let mut values = vec![*shard.assignment.value()];
            loop {
                owning.grant.attach(values.clone());
                values.push(*shard.assignment.changed().await);
            }
        };
        let a = cluster.join_with("a", track).await;
        a.insert(1).await;
        let b = cluster.join_with("b", track).await;
        b.link.delays_items.store(true, Relaxed);
        a.shards.insert(&0, &2).await.unwrap();
        assert_eq!(a.shards.get(&0).unwrap(), Some(2));
        cluster.until(|| *a.shards.local::<Vec<u64>>(&0).unwrap().1 == [1, 2]).await;
        a.instance.drain().await.unwrap();
        cluster.until(|| b.owned() == 1).await;
        assert_eq!(*b.shards.local::<Vec<u64>>(&0).unwrap().1, [2]);
    });
}

#[test]
fn an_item_that_is_inserted_again_gets_a_higher_epoch() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        let client = cluster.open(InstanceInfo::new("client")).await;
        a.link.delays_items.store(true, Relaxed);
        client.insert(1).await;
        let first = a.shards.wait_for_owner(&0).await.unwrap().epoch();
        client.shards.remove(&0).await.unwrap();
        assert!(matches!(client.shards.wait_for_owner(&0).await, Err(Error::NotFound { .. })));
        client.insert(1).await;
        cluster.until(|| a.shards.grant(&0).is_some_and(|grant| grant.epoch() > first)).await;
    });
}

#[test]
fn the_fences_of_a_removed_item_end_before_its_owner_knows_and_a_namesake_gets_new_ones() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().primary();
        let a = cluster.join("a").await;
        let client = cluster.open(InstanceInfo::new("client")).await;
        let grants = || Some([a.shards.grant(&0)?, a.shards.primary_grant(&0)?]);
        client.insert(1).await;
        cluster.until(|| grants().is_some()).await;
        let former = grants().unwrap();
        a.link.is_cut.send_replace(true);

        client.shards.insert(&0, &2).await.unwrap();
        assert!(cluster.accepts(&former[0]).await && cluster.accepts(&former[1]).await);
        client.shards.remove(&0).await.unwrap();
        assert!(!cluster.accepts(&former[0]).await);
        client.insert(1).await;
        for grant in &former {
            assert!(grant.is_valid() && !cluster.accepts(grant).await);
        }

        a.link.is_cut.send_replace(false);
        cluster.until(|| grants().is_some_and(|new| new[0].epoch() > former[0].epoch())).await;
        for (new, old) in grants().unwrap().iter().zip(&former) {
            assert!(new.epoch() > old.epoch() && cluster.accepts(new).await);
        }
    });
}

#[test]
fn a_changed_value_moves_an_item_that_no_longer_fits() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().filter(|value: &u64, on: &InstanceInfo| {
            if on.name == value.to_string() { Ok(()) } else { Err(Refusal::from("was not it")) }
        });
        let one = cluster.join("1").await;
        one.insert(1).await;
        let two = cluster.join("2").await;
        one.shards.insert(&0, &3).await.unwrap();
        let explanation = two.shards.explain(&0).await.unwrap();
        assert_eq!(explanation.owners[0].name(), "1");
        assert_eq!(explanation.unplaced.unwrap(), "0/2 instances are available: 2 was not it.");
        one.shards.insert(&0, &2).await.unwrap();
        assert!(cluster.until(|| two.owned() == 1).await < SECOND / 10);
    });
}

#[test]
fn rows_are_items_and_an_unreadable_one_concerns_only_itself() {
    simulate(1, async |cluster| {
        let a = cluster.open(InstanceInfo::new("a")).await;
        let store = &cluster.store;
        let row =
            |key: u8| [b"/rows/".to_vec(), quorate_codec::key::to_vec(&key).unwrap()].concat();
        store.txn(Txn::put(row(1), quorate_codec::to_vec(&true).unwrap())).await.unwrap();
        store.txn(Txn::put(row(2), "nonsense")).await.unwrap();
        let rows = a.instance.place_rows("rows", store.clone(), "/rows/".into(), Policy::new());
        let rows = rows.await.unwrap();
        assert_eq!(rows.keys().unwrap(), [1_u8, 2]);
        assert!(matches!(rows.insert(&3, &true).await, Err(Error::Invalid { .. })));
        assert!(rows.explain(&1).await.unwrap().to_string().contains("no instance serves"));

        let _serving = rows.serve(|_| async { Ok(()) });
        assert_eq!(rows.explain(&1).await.unwrap().unplaced, None);
        cluster.until(|| rows.grant(&1).is_some()).await;
        assert!(matches!(rows.owner(&2), Err(Error::NoOwner { .. })));
        assert!(rows.explain(&2).await.unwrap().to_string().contains("cannot be decoded"));
        store.txn(Txn::delete(row(1))).await.unwrap();
        cluster.until(|| rows.grant(&1).is_none()).await;
    });
}

#[test]
fn limits_are_usable_and_enforced() {
    simulate(1, async |cluster| {
        let a = cluster.open(InstanceInfo::new("a")).await;
        let open = |name, policy| a.instance.placement::<String, String>(name, policy);
        for (name, replicas) in [("a/b", 1), ("", 1), ("shards", 1), ("many", 65)] {
            let opened = open(name, Policy::new().replicas(replicas)).await;
            assert!(matches!(opened, Err(Error::Invalid { .. })), "{name}");
        }
        let texts = open("texts", Policy::new()).await.unwrap();
        let _serving = texts.serve(|_| async { Ok(()) });
        let keys = ["a", "b"].map(|key| key.repeat(4000));
        texts.insert_all(keys.clone().map(|key| (key, "v".repeat(1_000_000)))).await.unwrap();
        sleep(SECOND).await;
        assert!(keys.iter().all(|key| texts.grant(key).is_some()));
        for (key, value) in [(5000, 1), (1, 1_100_000)] {
            let inserted = texts.insert(&"k".repeat(key), &"v".repeat(value)).await;
            assert!(matches!(inserted, Err(Error::Invalid { .. })));
        }
    });
}
