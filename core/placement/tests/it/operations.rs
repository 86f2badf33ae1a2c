//! Pins, drains from afar, and strict rules.

use crate::cluster::{LEASE, Node, hold, simulate, sleep};
use quorate_placement::{Error, InstanceInfo, Policy};
use quorate_store::{RangeRequest, Txn};

/// The owners of item 0, once it has had time to move.
async fn owners(node: &Node) -> Vec<String> {
    sleep(2 * LEASE).await;
    node.shards.owners(&0).unwrap().iter().map(|owner| owner.name().to_owned()).collect()
}

#[test]
fn a_pin_orders_the_owners_yields_to_a_failure_and_ends_with_its_item() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().replicas(2).primary();
        let a = cluster.join("a").await;
        let _b = cluster.join("b").await;
        let c = cluster.join("c").await;
        assert!(matches!(a.shards.pin(&0, &["a"]).await, Err(Error::NotFound { .. })));
        a.insert(1).await;
        for names in [&["x"][..], &[], &["a", "a"], &["a", "b", "c"]] {
            assert!(matches!(a.shards.pin(&0, names).await, Err(Error::Invalid { .. })));
        }
        for names in [["b", "a"], ["b", "c"], ["c", "b"]] {
            a.shards.pin(&0, &names).await.unwrap();
            assert_eq!(owners(&a).await, names);
        }
        cluster.control.crash(c.host);
        assert_eq!(owners(&a).await, ["b", "a"]);
        assert!(a.shards.explain(&0).await.unwrap().misplaced["a"].contains("pinned"));
        let _c = cluster.join("c").await;
        assert_eq!(owners(&a).await, ["c", "b"]);
        a.shards.unpin(&0).await.unwrap();
        assert_eq!(owners(&a).await, ["c", "b"]);
        assert_eq!(cluster.count("pins").await, 0);

        a.shards.pin(&0, &["a"]).await.unwrap();
        a.shards.remove(&0).await.unwrap();
        sleep(LEASE).await;
        assert_eq!([cluster.count("pins").await, cluster.count("grants").await], [0, 0]);
    });
}

#[test]
fn a_drain_from_afar_reports_to_its_caller_and_outlasts_a_restart() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().weight(|_| 3);
        let admin = cluster.open(InstanceInfo::new("admin")).await;
        let a = cluster.join("a").await;
        a.insert(2).await;
        cluster.until(|| a.owned() == 2).await;
        assert!(matches!(admin.instance.drain_instance("x").await, Err(Error::Invalid { .. })));
        let blocked = admin.instance.drain_instance("a").await;
        assert!(matches!(blocked, Err(Error::DrainBlocked { items: 2, .. })));
        let load = admin.shards.loads().unwrap().remove(0);
        assert!(load.instance.draining && load.keys == [0, 1] && load.weight == 6);

        let _b = cluster
            .join_with("b", |shard| async {
                sleep(LEASE).await;
                hold(shard).await
            })
            .await;
        admin.instance.drain_instance("a").await.unwrap();
        assert_eq!(a.owned(), 0);
        a.instance.shutdown().await;
        let a = cluster.join("a").await;
        sleep(LEASE).await;
        assert_eq!(a.metric("grants_total"), 0);
        admin.instance.undrain_instance("a").await.unwrap();
        cluster.until(|| a.owned() == 1).await;
    });
}

#[test]
fn only_the_latest_names_of_past_instances_are_kept() {
    simulate(1, async |cluster| {
        const NAMES: &str = "/quorate/placement/cluster/names/";
        let admin = cluster.open(InstanceInfo::new("admin")).await;
        for number in 0..1050 {
            cluster.store.txn(Txn::put(format!("{NAMES}{number}"), "")).await.unwrap();
        }
        let _a = cluster.join("a").await;
        assert!(matches!(admin.instance.drain_instance("0").await, Err(Error::Invalid { .. })));
        admin.instance.drain_instance("1049").await.unwrap();
        let names = cluster.store.range(RangeRequest::prefix(NAMES)).await.unwrap().kvs;
        assert!(names.len() <= 1024 && names.iter().any(|kv| kv.key.ends_with(b"/admin")));
    });
}

#[test]
fn a_shared_zone_is_reported_or_with_the_strict_rule_refused() {
    for is_strict in [false, true] {
        simulate(1, async |cluster| {
            let policy = Policy::new().replicas(2);
            cluster.policy = if is_strict { policy.strict_zones() } else { policy };
            let mut a = cluster.open(InstanceInfo::new("a").with_zone("1")).await;
            a.serve(hold);
            a.insert(1).await;
            let mut b = cluster.open(InstanceInfo::new("b").with_zone("1")).await;
            b.serve(hold);
            assert_eq!(owners(&a).await.len(), if is_strict { 1 } else { 2 });
            assert_eq!(a.metric("misplaced"), usize::from(!is_strict));
            assert!(b.shards.explain(&0).await.unwrap().to_string().contains("same zone"));
            let _c = cluster.join("c").await;
            assert!(owners(&a).await.contains(&"c".to_owned()));
            assert_eq!(a.metric("misplaced"), 0);
        });
    }
}

#[test]
fn an_owner_that_a_filter_refuses_is_reported_or_with_the_strict_rule_evicted() {
    for is_strict in [false, true] {
        simulate(1, async |cluster| {
            let policy =
                Policy::new().filter(
                    |tier: &u64, _: &InstanceInfo| {
                        if *tier == 1 { Ok(()) } else { Err("was shared".into()) }
                    },
                );
            cluster.policy = if is_strict { policy.strict_filters() } else { policy };
            let a = cluster.join("a").await;
            a.insert(1).await;
            assert_eq!(owners(&a).await, ["a"]);
            a.shards.insert(&0, &2).await.unwrap();
            assert_eq!(owners(&a).await.is_empty(), is_strict);
            assert_eq!(a.metric("misplaced"), usize::from(!is_strict));
            a.insert(1).await;
            assert_eq!(owners(&a).await, ["a"]);
        });
    }
}
