//! What placement costs when tasks fail, and when many items move.

use crate::cluster::{Cluster, Node, SECOND, Shard, hold, simulate, sleep};
use quorate_placement::{Policy, TaskError};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

async fn fail(shard: Shard) -> Result<(), TaskError> {
    let _owning = shard.acquire().await;
    Err("the database is down".into())
}

async fn failing(cluster: &mut Cluster, instances: usize) -> Vec<Node> {
    let mut nodes = Vec::new();
    for number in 0..instances {
        nodes.push(cluster.join_with(&format!("broken-{number}"), fail).await);
    }
    nodes
}

#[test]
fn when_all_tasks_fail_an_item_is_tried_no_more_often_with_more_instances() {
    let mut failures = Vec::new();
    for instances in [2, 20] {
        simulate(1, async |cluster| {
            let nodes = failing(cluster, instances).await;
            nodes[0].insert(20).await;
            sleep(60 * SECOND).await;
            failures.push(nodes.iter().map(|node| node.metric("task_failures")).sum::<usize>());
        });
    }
    assert!(failures[1] <= failures[0], "{failures:?}");
}

#[test]
fn a_thousand_items_that_fail_everywhere_write_little_and_recover() {
    simulate(1, async |cluster| {
        let is_down = Arc::new(AtomicBool::new(true));
        let mut nodes = Vec::new();
        for name in ["a", "b", "c", "d", "e"] {
            let is_down = is_down.clone();
            let task = move |shard| {
                let is_down = is_down.load(Relaxed);
                async move { if is_down { fail(shard).await } else { hold(shard).await } }
            };
            nodes.push(cluster.join_with(name, task).await);
        }
        let before = cluster.store.status().revision;
        nodes[0].insert(1000).await;
        sleep(20 * SECOND).await;
        let revisions = cluster.store.status().revision.0 - before.0;
        assert!(revisions < 3000, "{revisions}");
        let explanation = nodes[1].shards.explain(&0).await.unwrap().to_string();
        assert!(explanation.contains("is tried again within"), "{explanation}");
        is_down.store(false, Relaxed);
        cluster.until(|| nodes.iter().map(Node::owned).sum::<usize>() == 1000).await;
    });
}

#[test]
fn an_item_that_backs_off_still_finds_the_one_instance_that_works() {
    simulate(1, async |cluster| {
        let good = cluster.join("good").await;
        good.insert(50).await;
        for key in 0..50 {
            good.shards.pin(&key, &["good"]).await.unwrap();
        }
        let _broken = failing(cluster, 6).await;
        good.insert(51).await;
        assert!(cluster.until(|| good.owned() == 51).await < 10 * SECOND);
    });
}

#[test]
fn quick_moves_are_batched_unless_the_policy_limits_them() {
    for (policy, revisions) in [(Policy::new(), 0..150), (Policy::new().max_moves(4), 750..4000)] {
        simulate(1, async |cluster| {
            cluster.policy = policy;
            let a = cluster.join("a").await;
            a.insert(1000).await;
            cluster.until(|| a.owned() == 1000).await;
            let before = cluster.store.status().revision;
            let b = cluster.join("b").await;
            a.instance.drain().await.unwrap();
            cluster.until(|| b.owned() == 1000).await;
            let written = cluster.store.status().revision.0 - before.0;
            assert!(revisions.contains(&written), "{written}");
        });
    }
}

#[test]
fn slow_moves_stay_few() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        a.insert(400).await;
        let slow = |shard| async move {
            sleep(SECOND).await;
            hold(shard).await
        };
        let b = cluster.join_with("b", slow).await;
        cluster
            .until(|| {
                assert!(b.metric("moves") <= 16);
                b.owned() == 200
            })
            .await;
    });
}
