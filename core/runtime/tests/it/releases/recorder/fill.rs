//! What the recorders of all releases write. `contents.rs` checks it.

use crate::shop::{
    Command, DISTANT, Facts, ORDERS, Placements, SHARDS, Shop, customer, execute, order,
};
use futures::future::{join_all, try_join_all};
use quorate_runtime::seams::unused_loopback;
use quorate_runtime::{Instance, InstanceBuilder};
use quorate_test_support::eventually;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Starts three voters, and then a fourth instance. `builder` gets the addresses of all, and the number of one.
pub(crate) async fn start_cluster(
    builder: impl Fn(&[String], usize) -> InstanceBuilder,
) -> Vec<Instance> {
    let addresses: Vec<_> = unused_loopback(4).unwrap().iter().map(ToString::to_string).collect();
    let start = |number| builder(&addresses, number).start();
    let mut instances = try_join_all((0..3).map(start)).await.unwrap();
    eventually("three voters", async || instances.iter().all(Instance::is_voter)).await;
    instances.push(start(3).await.unwrap());
    instances
}

/// Fills the tables and the placements, and writes `facts.json`.
pub(crate) async fn fill(instances: &[Instance], dir: &Path) -> Vec<Placements> {
    let first = &instances[0];
    fill_tables(first).await;
    let placements = join_all(instances.iter().map(Placements::serve)).await;
    let epochs = fill_placements(instances, &placements[0]).await;
    let names = instances.iter().map(|instance| instance.name().to_owned()).collect();
    let facts = Facts { cluster_id: first.cluster_id().0, names, epochs };
    std::fs::write(dir.join("facts.json"), serde_json::to_vec(&facts).unwrap()).unwrap();
    placements
}

/// Sets a timer that cancels order 4 when the instances have stopped.
pub(crate) async fn set_last_timer(instance: &Instance) {
    execute(instance, Command::ExpireAt(4, SystemTime::now() + Duration::from_secs(10))).await;
}

pub(crate) async fn assert_last_timer_is_pending(instance: &Instance) {
    assert!(instance.machine::<Shop>().unwrap().table(ORDERS).get(&4).await.unwrap().is_some());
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
    instance.map::<u64>("/limits/").update("ada", |_| Some(100)).await.unwrap();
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
