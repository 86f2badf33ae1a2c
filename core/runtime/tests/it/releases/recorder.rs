//! The program that `record` builds with a release. It fills the folders `lone` and `cluster` in the one that it is given.

#![allow(dead_code, clippy::unwrap_used, reason = "it shares modules with tests")]

mod caseless;
mod keys;
mod shop;

use futures::future::{join_all, try_join_all};
use quorate_runtime::Instance;
use quorate_runtime::seams::unused_loopback;
use quorate_test_support::eventually;
use shop::{
    Command, DISTANT, Facts, ORDERS, Placements, SHARDS, Shop, clustered, customer, execute, lone,
    order,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

#[tokio::main]
async fn main() {
    let root = PathBuf::from(std::env::args_os().nth(1).unwrap());

    let dir = root.join("lone");
    let instances = [lone(&dir).start().await.unwrap()];
    let _placements = fill(&instances, &dir).await;
    instances[0].shutdown().await.unwrap();

    let dir = root.join("cluster");
    let addresses: Vec<_> = unused_loopback(4).unwrap().iter().map(ToString::to_string).collect();
    let start = |number| clustered(&dir, &addresses, number).start();
    let mut instances = try_join_all((0..3).map(start)).await.unwrap();
    eventually("three voters", async || instances.iter().all(Instance::is_voter)).await;
    instances.push(start(3).await.unwrap());
    let _placements = fill(&instances, &dir).await;
    // The others leave their leases and grants behind, and a log that has to be replayed.
    instances[2].shutdown().await.unwrap();
    join_all(instances.iter().map(Instance::kill)).await;
}

async fn fill(instances: &[Instance], dir: &Path) -> Vec<Placements> {
    let first = &instances[0];
    fill_tables(first).await;
    let placements = join_all(instances.iter().map(Placements::serve)).await;
    let epochs = fill_placements(instances, &placements[0]).await;
    let names = instances.iter().map(|instance| instance.name().to_owned()).collect();
    let facts = Facts { cluster_id: first.cluster_id().0, names, epochs };
    std::fs::write(dir.join("facts.json"), serde_json::to_vec(&facts).unwrap()).unwrap();

    // This one is due only when the instances have stopped.
    execute(first, Command::ExpireAt(4, SystemTime::now() + Duration::from_secs(10))).await;
    first.backup(dir.join("backup")).await.unwrap();
    assert!(first.machine::<Shop>().unwrap().table(ORDERS).get(&4).await.unwrap().is_some());
    placements
}

async fn fill_tables(instance: &Instance) {
    let shop = instance.machine::<Shop>().unwrap();
    eventually("version 2", async || shop.version().await.unwrap() == 2).await;
    shop.wait_for_schema().await.unwrap();
    for command in [
        Command::FillKeyTables,
        Command::Register("ada".to_owned(), customer("former", &["former"])),
        Command::Register("ada".to_owned(), customer("ada", &["new", "vip"])),
        Command::Register("bob".to_owned(), customer("bob", &["new"])),
        Command::Place(order("ada", 100)),
        Command::Place(order("bob", -20)),
        Command::Place(order("ada", -3)),
        Command::Place(order("bob", 4)),
        Command::ExpireAt(1, UNIX_EPOCH + Duration::from_secs(DISTANT)),
    ] {
        execute(instance, command).await;
    }
    let remembered = Command::Place(order("bob", 5));
    shop.execute_once(shop.idempotency_key("fifth"), remembered).await.unwrap().unwrap();
    execute(instance, Command::Cancel(5)).await;
    instance.map::<u64>("/limits/").put("ada", &100).await.unwrap();
}

/// In a cluster, it pins shards 0 to 2 and order 1 to the second instance, and drains the fourth. Returns the epochs.
async fn fill_placements(instances: &[Instance], placements: &Placements) -> Vec<u64> {
    let Placements { shards, orders, .. } = placements;
    shards.insert_all((0..SHARDS).map(|key| (key, format!("shard {key}")))).await.unwrap();
    if let [first, second, _, fourth] = instances {
        eventually("all serve", async || {
            shards.loads().unwrap().len() == 4 && orders.loads().unwrap().len() == 4
        })
        .await;
        for key in 0..3 {
            shards.pin(&key, &[second.name()]).await.unwrap();
        }
        orders.pin(&1, &[second.name()]).await.unwrap();
        first.drain_instance(fourth.name()).await.unwrap();
        let is_pinned = |key| shards.owner(&key).is_ok_and(|owner| owner.name() == second.name());
        eventually("the pins", async || (0..3).all(is_pinned)).await;
    }
    let mut epochs = Vec::new();
    for key in 0..SHARDS {
        let status = async || shards.statuses::<u64>(&key).await.unwrap().pop();
        epochs.push(eventually("a status", status).await.epoch);
    }
    epochs
}
