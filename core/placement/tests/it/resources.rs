//! Resources that placements share with each other and with jobs. An item's value is what it needs.

use crate::cluster::{Cluster, LEASE, Node, SECOND, Shard, hold, simulate, sleep};
use quorate_placement::unstable::{Devices, Inventory, Reservation};
use quorate_placement::{Error, InstanceInfo, Policy};
use quorate_planner::unstable::Amounts;
use quorate_seams::sync::Mutex;
use quorate_seams::{Random, SeededRandom};
use quorate_store::RangeRequest;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const NO_CPU: &str = "0/1 instances are available: 1 had too little cpu.";

fn by_cpu() -> Policy<u64> {
    Policy::new().needs(|cpu: &u64| [("cpu", *cpu)])
}

fn cpu(amount: u64) -> Amounts {
    Amounts::from([("cpu".into(), amount)])
}

/// An instance that offers 1,000 of CPU, and serves.
async fn join(cluster: &mut Cluster, name: &str) -> Node {
    let mut node = cluster.open(InstanceInfo::new(name).with_resource("cpu", 1000)).await;
    node.serve(hold);
    sleep(SECOND / 10).await;
    node
}

fn job(node: &Node, amount: u64) -> Reservation {
    node.inventory.account("jobs").admit(&cpu(amount)).unwrap()
}

async fn reason(node: &Node, key: u32) -> String {
    node.shards.explain(&key).await.unwrap().unplaced.unwrap()
}

async fn assert_at_rest(cluster: &Cluster) {
    sleep(4 * LEASE).await;
    let revision = cluster.store.status().revision;
    sleep(20 * LEASE).await;
    assert_eq!(cluster.store.status().revision, revision);
}

#[test]
fn placements_share_an_offer_and_an_item_waits_until_the_other_frees_it() {
    simulate(1, async |cluster| {
        cluster.policy = by_cpu();
        let a = join(cluster, "a").await;
        let other = a.instance.placement::<u32, u64>("other", by_cpu()).await.unwrap();
        let _serving = other.serve(|_| async { Ok(()) });
        other.insert(&0, &700).await.unwrap();
        cluster.until(|| a.inventory.held() == cpu(700)).await;
        sleep(LEASE).await;

        a.shards.insert_all([(0, 400), (1, 300)]).await.unwrap();
        assert_at_rest(cluster).await;
        assert_eq!(a.owned(), 1);
        assert_eq!(reason(&a, 0).await, NO_CPU);
        assert_eq!(cluster.count("failures").await, 0, "the controller knew of the other one");
        assert_eq!(a.metric("resources_held"), 1000);

        other.remove(&0).await.unwrap();
        cluster.until(|| a.owned() == 2).await;
        assert_eq!(a.inventory.held(), cpu(700));
    });
}

#[test]
fn a_refused_item_goes_elsewhere_and_is_no_failure() {
    simulate(1, async |cluster| {
        cluster.policy = by_cpu().stay();
        let a = join(cluster, "a").await;
        let b = join(cluster, "b").await;
        let busy = job(&a, 900);
        a.shards.insert(&0, &500).await.unwrap();
        cluster.until(|| b.owned() == 1).await;
        assert_at_rest(cluster).await;
        assert_eq!(cluster.count("failures").await, 1);
        assert_eq!(a.shards.explain(&0).await.unwrap().failures, BTreeMap::new());
        assert_eq!(a.metric("task_failures"), 0);

        drop(busy);
        assert_at_rest(cluster).await;
        assert_eq!(cluster.count("failures").await, 0);
        assert_eq!((b.owned(), a.inventory.held()), (1, Amounts::new()));
    });
}

#[test]
fn a_refused_item_gets_the_room_although_short_jobs_want_it_too() {
    simulate(1, async |cluster| {
        cluster.policy = by_cpu();
        let a = join(cluster, "a").await;
        let mut busy = job(&a, 600);
        a.shards.insert(&0, &500).await.unwrap();
        // No job lasts long enough for the controller to learn of it.
        for _ in 0..50 {
            sleep(SECOND / 5).await;
            drop(busy);
            busy = job(&a, 600);
        }
        assert_eq!((a.owned(), reason(&a, 0).await.as_str()), (0, NO_CPU));
        drop(busy);
        sleep(Duration::from_micros(1)).await;
        a.inventory.admit(&cpu(600)).unwrap_err();
        cluster.until(|| a.owned() == 1).await;
    });
}

#[test]
fn a_refusal_ends_when_the_item_needs_less_or_is_removed() {
    simulate(1, async |cluster| {
        cluster.policy = by_cpu();
        let a = join(cluster, "a").await;
        let _busy = job(&a, 900);
        a.shards.insert_all([(0, 500), (1, 500)]).await.unwrap();
        sleep(LEASE).await;
        assert_eq!(cluster.count("failures").await, 2);
        a.shards.insert(&0, &100).await.unwrap();
        a.shards.remove(&1).await.unwrap();
        cluster.until(|| a.owned() == 1).await;
        sleep(LEASE).await;
        assert_eq!(cluster.count("failures").await, 0);
    });
}

#[test]
fn short_jobs_cause_no_writes_and_long_ones_few_and_no_plans() {
    simulate(1, async |cluster| {
        cluster.policy = by_cpu();
        let a = join(cluster, "a").await;
        let _b = join(cluster, "b").await;
        a.insert(10).await;
        assert_at_rest(cluster).await;
        let plans = a.metric("plans");
        for (duration, count, writes) in [(SECOND / 4, 200, 0..=0), (5 * SECOND, 40, 1..=80)] {
            let revision = cluster.store.status().revision;
            for number in 0..count {
                let _job = job(&a, 100 + number);
                sleep(duration).await;
            }
            let written = cluster.store.status().revision.0 - revision.0;
            assert!(writes.contains(&written), "{written} writes for jobs of {duration:?}");
        }
        assert_eq!(a.metric("plans"), plans);
    });
}

#[test]
fn an_instance_that_offers_nothing_writes_nothing_new() {
    simulate(1, async |cluster| {
        cluster.policy = by_cpu();
        let a = cluster.join("a").await;
        a.insert(3).await;
        sleep(LEASE).await;
        assert_eq!(a.owned(), 3);
        let all = cluster.store.range(RangeRequest::prefix("/quorate/placement/")).await.unwrap();
        for kv in all.kvs {
            let text = format!("{:?} {:?}", kv.key, kv.value);
            assert!(!text.contains("holdings") && !text.contains("resources"), "{text}");
        }
    });
}

#[test]
fn a_planner_of_another_account_learns_what_the_rest_hold() {
    simulate(1, async |cluster| {
        cluster.policy = by_cpu();
        let a = join(cluster, "a").await;
        let planner = cluster.open(InstanceInfo::new("planner")).await.instance;
        let known = planner.instances_for("jobs").unwrap();
        let _own = job(&a, 100);
        a.shards.insert(&0, &200).await.unwrap();
        planner.instances_change("jobs", &known).await;
        assert_eq!(planner.instances_for("jobs").unwrap()[0].held_by_others, cpu(200));
        assert_eq!(planner.instances_for("").unwrap()[0].held_by_others, cpu(300));
    });
}

#[test]
fn a_task_has_its_devices_until_it_has_ended() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().needs(|gpus: &u64| [("gpu", *gpus)]);
        cluster.devices = Devices::from([("gpu".into(), ["x", "y", "z"].map(String::from).into())]);
        let mut a = cluster.open(InstanceInfo::new("a").with_resource("gpu", 3)).await;
        let events = Arc::new(Mutex::new(Vec::new()));
        let log = events.clone();
        a.serve(move |shard| {
            let log = log.clone();
            async move {
                let key = *shard.assignment.key();
                log.lock().push(format!("{key} has {}", shard.assignment.devices("gpu").concat()));
                shard.acquire().await.grant.revoked().await;
                sleep(5 * SECOND).await;
                log.lock().push(format!("{key} ends"));
                Ok(())
            }
        });
        for (key, gpus) in [(0, 2), (1, 1)] {
            a.shards.insert(&key, &gpus).await.unwrap();
            cluster.until(|| a.shards.grant(&key).is_some()).await;
        }
        a.shards.remove(&0).await.unwrap();
        a.shards.insert(&2, &1).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(cluster.count("failures").await, 0, "the controller waits for the room");
        cluster.until(|| a.shards.grant(&2).is_some()).await;
        assert_eq!(*events.lock(), ["0 has xy", "1 has z", "0 ends", "2 has x"]);
    });
}

#[test]
fn other_needs_restart_the_task_and_another_value_does_not() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().needs(|value: &u64| [("cpu", value / 100 * 100)]);
        let a = join(cluster, "a").await;
        let mut epochs = Vec::new();
        for (value, held) in [(300, 300), (301, 300), (900, 900), (1100, 0), (200, 200)] {
            a.shards.insert(&0, &value).await.unwrap();
            sleep(LEASE).await;
            assert_eq!(a.inventory.held().get("cpu").copied().unwrap_or(0), held);
            epochs.push(a.shards.grant(&0).map(|grant| grant.epoch()));
        }
        assert!(epochs[0] == epochs[1] && epochs[1] < epochs[2], "{epochs:?}");
        assert!(epochs[3].is_none() && epochs[2] < epochs[4], "{epochs:?}");
    });
}

#[test]
fn a_drain_names_the_resource_that_blocks_it_and_goes_on_when_that_is_free() {
    simulate(1, async |cluster| {
        cluster.policy = by_cpu();
        let a = join(cluster, "a").await;
        a.shards.insert(&0, &500).await.unwrap();
        let b = join(cluster, "b").await;
        let busy = job(&b, 600);
        let Err(Error::DrainBlocked { reason, .. }) = a.instance.drain().await else { panic!() };
        assert!(reason.contains("1 had too little cpu"), "{reason}");
        assert_eq!(a.metric("grants"), 1, "its task has run all the time");
        sleep(LEASE).await;
        drop(busy);
        cluster.until(|| b.owned() == 1).await;
    });
}

#[test]
fn items_change_their_own_numbers_of_replicas() {
    simulate(1, async |cluster| {
        let replicas = |count: &u64| usize::try_from(*count).unwrap();
        cluster.policy = Policy::new().replicas_by(replicas).primary();
        let nodes = [cluster.join("a").await, cluster.join("b").await, cluster.join("c").await];
        let a = &nodes[0];
        a.shards.insert(&1, &1).await.unwrap();
        for count in [2, 3, 1, 0, 2] {
            a.shards.insert(&0, &count).await.unwrap();
            sleep(LEASE).await;
            assert_eq!(nodes.iter().map(Node::owned).sum::<usize>(), 1 + replicas(&count));
            let primaries: usize = nodes.iter().map(Node::primaries).sum();
            assert_eq!(primaries, 1 + usize::from(count > 0));
            assert_eq!((a.instance.unsettled(), a.metric("unowned")), (Vec::new(), 0));
        }
        a.shards.pin(&0, &["a", "b"]).await.unwrap();
        a.shards.pin(&1, &["a", "b"]).await.unwrap_err();
        a.shards.insert(&0, &1000).await.unwrap();
        assert_at_rest(cluster).await;
        assert_eq!(a.metric("unowned"), 64 - 3);
    });
}

#[test]
fn an_item_that_stays_keeps_running_when_instances_join_or_return() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().stay();
        let a = cluster.join("a").await;
        a.insert(6).await;
        let b = cluster.join("b").await;
        assert_at_rest(cluster).await;
        assert_eq!(a.owned(), 6);
        a.instance.shutdown().await;
        cluster.until(|| b.owned() == 6).await;
        let _a = cluster.join("a").await;
        assert_at_rest(cluster).await;
        assert_eq!((b.owned(), b.metric("grants")), (6, 6));
    });
}

/// Counts a task's needs beside the ledger, and reports if they exceed the offer.
struct Running(Arc<Mutex<u64>>, u64);

impl Drop for Running {
    fn drop(&mut self) {
        *self.0.lock() -= self.1;
    }
}

fn run(total: &Arc<Mutex<u64>>, amount: u64) -> Running {
    let mut sum = total.lock();
    *sum += amount;
    assert!(*sum <= 1000, "{sum} are in use");
    Running(total.clone(), amount)
}

#[test]
fn among_random_jobs_and_changes_no_offer_is_exceeded_and_no_room_is_left_unused() {
    for seed in 0..24 {
        simulate(seed, async |cluster| {
            let random = SeededRandom::new(seed);
            let below = |end| random.next_u64() % end;
            cluster.policy = match seed % 3 {
                0 => by_cpu(),
                1 => by_cpu().pack(),
                _ => by_cpu().stay(),
            };
            let mut nodes = Vec::new();
            for name in ["a", "b", "c"] {
                let mut node =
                    cluster.open(InstanceInfo::new(name).with_resource("cpu", 1000)).await;
                let total = Arc::<Mutex<u64>>::default();
                let counted = total.clone();
                node.serve(move |shard: Shard| {
                    let running = run(&counted, *shard.assignment.value());
                    async move {
                        let _running = running;
                        shard.acquire().await.grant.revoked().await;
                        sleep(SECOND / 2).await;
                        Ok(())
                    }
                });
                nodes.push((node, total));
            }
            let shards = nodes[0].0.shards.clone();
            let mut jobs = Vec::new();
            for _ in 0..120 {
                let key = u32::try_from(below(9)).unwrap();
                let (node, total) = &nodes[usize::try_from(below(3)).unwrap()];
                let amount = 100 * (1 + below(6));
                match below(8) {
                    0..=1 => shards.insert(&key, &amount).await.unwrap(),
                    2 => shards.remove(&key).await.unwrap(),
                    3..=4 if !jobs.is_empty() => drop(jobs.remove(0)),
                    _ => {
                        let admitted = node.inventory.admit(&cpu(amount));
                        jobs.extend(admitted.map(|reservation| (run(total, amount), reservation)));
                    }
                }
                sleep(SECOND / 8 * u32::try_from(below(8)).unwrap()).await;
            }
            jobs.truncate(1);
            assert_at_rest(cluster).await;
            let free = |inventory: &Inventory| 1000 - inventory.held().get("cpu").unwrap_or(&0);
            let most = nodes.iter().map(|(node, _)| free(&node.inventory)).max().unwrap();
            for key in shards.keys().unwrap() {
                let needs = shards.get(&key).unwrap().unwrap();
                assert!(shards.owner(&key).is_ok() || needs > most, "seed {seed}, item {key}");
            }
            for (node, total) in &nodes {
                assert_eq!(free(&node.inventory), 1000 - *total.lock(), "seed {seed}");
            }
        });
    }
}
