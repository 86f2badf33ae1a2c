//! Random faults from a seed. `SEEDS=1000` runs more of them.

use crate::cluster::{Cluster, LEASE, Node, SECOND, Shard, simulate, sleep};
use quorate_placement::{InstanceInfo, Policy, TaskError};
use quorate_seams::entropy;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const NODES: u32 = 4;
const ITEMS: u32 = 8;
const MAX_MOVES: u8 = 3;
/// The value with which a task may fail.
const UNRELIABLE: u64 = 3;

fn below(bound: u32) -> u32 {
    u32::try_from(entropy() % u64::from(bound)).unwrap()
}

/// From a millisecond to `2^(bits - 1)` of them, so that short times are as likely as long ones.
async fn sleep_a_while(bits: u32) {
    sleep(Duration::from_millis(1 << below(bits))).await;
}

async fn task(shard: Shard) -> Result<(), TaskError> {
    let may_fail = || {
        let fails = *shard.assignment.value() == UNRELIABLE && below(3) == 0;
        if fails { Err("bad luck") } else { Ok(()) }
    };
    sleep_a_while(12).await;
    may_fail()?;
    let owning = shard.acquire().await;
    let is_graceful = below(2) == 0;
    loop {
        tokio::select! {
            biased;
            () = owning.grant.revoked(), if is_graceful => break,
            () = sleep(3 * SECOND) => owning.work(),
        }
        may_fail()?;
    }
    sleep_a_while(13).await;
    owning.work();
    Ok(())
}

async fn start(cluster: &mut Cluster, number: u32) -> Node {
    let mut node = cluster.open(InstanceInfo::new(number.to_string()).with_capacity(8)).await;
    cluster.control.set_drift(node.host, i64::from(below(100_000)) - 50_000);
    node.link.is_flaky.store(below(2) == 0, Relaxed);
    node.link.delays_items.store(below(4) == 0, Relaxed);
    node.serve(task);
    node
}

async fn mend(cluster: &Cluster, node: &mut Node) {
    cluster.resume(node).await;
    node.link.is_cut.send_replace(false);
    node.instance.undrain();
    if node.serving.is_none() {
        node.serve(task);
    }
}

async fn disturb(cluster: &mut Cluster, nodes: &mut [Node], client: &Node) {
    let number = below(NODES);
    let node = &mut nodes[number as usize];
    let instance = node.instance.clone();
    match below(20) {
        0 => {
            cluster.control.crash(node.host);
            *node = start(cluster, number).await;
        }
        1 => {
            cluster.control.spawn_on(node.host, async move { instance.shutdown().await });
            *node = start(cluster, number).await;
        }
        2 => cluster.pause(node),
        3 => drop(node.link.is_cut.send_replace(true)),
        4 => drop(cluster.control.spawn_on(node.host, async move { instance.drain().await })),
        5 => node.serving = None,
        6 => node.serve(task),
        7 => drop(cluster.store.compact(cluster.store.status().revision).await),
        8 => client.shards.remove(&below(ITEMS)).await.unwrap(),
        9..12 => client.shards.insert(&below(ITEMS), &(1 + below(3)).into()).await.unwrap(),
        12 => drop(client.shards.pin(&below(ITEMS), &[number.to_string()]).await),
        _ => mend(cluster, node).await,
    }
}

fn run(seed: u64) -> u64 {
    simulate(seed, async |cluster| {
        let replicas = 1 + below(3) as usize;
        cluster.policy = Policy::new()
            .replicas(replicas)
            .weight(|weight| *weight)
            .max_moves(MAX_MOVES.into())
            .grace_period(2 * SECOND);
        let has_primary = seed % 2 == 1;
        if has_primary {
            cluster.policy = cluster.policy.clone().primary();
        }
        let client = cluster.open(InstanceInfo::new("client")).await;
        client.insert(ITEMS).await;
        let mut nodes = Vec::new();
        for number in 0..NODES {
            nodes.push(start(cluster, number).await);
        }
        for _ in 0..40 {
            disturb(cluster, &mut nodes, &client).await;
            sleep_a_while(14).await;
            assert!(cluster.count("moves").await <= MAX_MOVES.into(), "seed {seed}");
        }

        client.insert(ITEMS).await;
        for key in 0..ITEMS {
            client.shards.unpin(&key).await.unwrap();
        }
        for node in &mut nodes {
            node.link.is_flaky.store(false, Relaxed);
            mend(cluster, node).await;
        }
        sleep(20 * LEASE).await;
        let revision = cluster.store.status().revision;
        sleep(LEASE).await;
        assert_eq!(cluster.store.status().revision, revision, "seed {seed} does not come to rest");
        if has_primary {
            assert_eq!(
                nodes.iter().map(Node::primaries).sum::<usize>(),
                ITEMS as usize,
                "seed {seed}"
            );
        }
        for node in &nodes {
            assert_eq!(node.instance.unsettled(), [""; 0], "seed {seed}");
            assert_eq!(node.owned(), (ITEMS / NODES) as usize * replicas, "seed {seed}");
        }
    })
}

#[test]
fn no_replica_has_two_owners_and_all_are_balanced_in_the_end() {
    for seed in 0..std::env::var("SEEDS").map_or(12, |seeds| seeds.parse().unwrap()) {
        run(seed);
    }
}

#[test]
fn a_seed_replays_exactly() {
    assert_eq!(run(7), run(7));
}
