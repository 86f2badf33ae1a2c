//! The primary's role.

use crate::cluster::{LEASE, SECOND, Shard, hold, simulate, sleep};
use quorate_placement::Policy;

#[test]
fn the_warm_standby_is_promoted_and_the_former_primary_fenced() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().replicas(2).primary();
        let a = cluster.join("a").await;
        a.insert(1).await;
        let b = cluster.join("b").await;
        let slow = |shard: Shard| async move {
            sleep(10 * LEASE).await;
            hold(shard).await
        };
        let c = cluster.join_with("c", slow).await;
        let former = a.shards.primary_grant(&0).unwrap();
        let standby = b.shards.grant(&0).unwrap();
        cluster.pause(&a);
        assert!(cluster.until(|| b.primaries() == 1).await < LEASE + SECOND / 10);
        cluster.until(|| c.owned() == 1).await;
        sleep(LEASE).await;
        let role = b.shards.primary_grant(&0).unwrap();
        assert!(role.epoch() > former.epoch() && standby.is_valid());
        assert!(cluster.accepts(&role).await && !cluster.accepts(&former).await);
        assert_eq!(c.shards.owner(&0).unwrap().name(), "b");
    });
}

#[test]
fn primaries_are_balanced_without_restarting_replicas() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().replicas(2).primary();
        let a = cluster.join("a").await;
        a.insert(8).await;
        cluster.until(|| a.primaries() == 8).await;
        let b = cluster.join("b").await;
        sleep(LEASE).await;
        assert_eq!([a.primaries(), b.primaries()], [4, 4]);
        assert_eq!([a.metric("grants_total"), b.metric("grants_total")], [8 + 8, 8 + 4]);
    });
}

#[test]
fn new_items_begin_with_balanced_primaries() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().replicas(2).primary();
        let mut nodes = Vec::new();
        for name in ["a", "b", "c", "d"] {
            nodes.push(cluster.join(name).await);
        }
        nodes[0].insert(8).await;
        sleep(LEASE).await;
        for (node, load) in nodes.iter().zip(nodes[0].shards.loads().unwrap()) {
            assert_eq!(
                [node.primaries(), load.primaries, node.metric("grants_total")],
                [2, 2, 4 + 2]
            );
        }
    });
}

#[test]
fn a_failing_primary_gives_up_its_replica() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().replicas(2).primary();
        let fail = |shard: Shard| async move {
            shard.assignment.on_primary(|_| async {
                sleep(SECOND).await;
                Err("read-only disk".into())
            });
            Ok(())
        };
        let a = cluster.join_with("a", fail).await;
        a.insert(1).await;
        let b = cluster.join("b").await;
        cluster.until(|| b.primaries() == 1).await;
        assert_eq!(b.shards.explain(&0).await.unwrap().failures["a"], "read-only disk");
    });
}
