//! `planning`: the first plan of a large placement, and the next one after an instance has joined.

use super::Options;
use crate::Outcome;
use crate::figure::print;
use crate::usage::cpu_seconds;
use quorate_planner::{InstanceInfo, Item, Plan, Policy, plan};

const SHARDS: u64 = 100_000;
const INSTANCES: usize = 500;

pub(super) fn run(options: &Options) -> Outcome<()> {
    let weighted = Policy::new().weight(|shard: &u64| 1 + shard * 7919 % 20);
    let needs_ssd = |shard: &u64, instance: &InstanceInfo| {
        if shard.is_multiple_of(4) && instance.label("disk") != Some("ssd") {
            return Err("had no SSD".into());
        }
        Ok(())
    };
    let near = |shard: &u64, instance: &InstanceInfo| {
        let home = ["a", "b", "c"][(shard % 3) as usize];
        if instance.zone.as_deref() == Some(home) { 100 } else { 0 }
    };
    measure(options, "equal shards", &Policy::new())?;
    measure(options, "three replicas in three zones", &Policy::new().replicas(3))?;
    measure(options, "weighted shards, spread by tenant", &weighted.spread_by(|shard| shard / 8))?;
    measure(
        options,
        "shards with a filter and a score",
        &Policy::new().filter(needs_ssd).score(1, near),
    )
}

fn measure(options: &Options, name: &str, policy: &Policy<u64>) -> Outcome<()> {
    let instances: Vec<_> = (0..=INSTANCES).map(instance).collect();
    let shards: Vec<_> = (0..SHARDS).collect();
    let mut first_cpu = Vec::new();
    let mut next_cpu = Vec::new();
    let mut moves = Vec::new();
    for _ in 0..options.rounds {
        let items: Vec<_> = shards.iter().map(Item::new).collect();
        let first = timed(&mut first_cpu, || plan(policy, &instances[..INSTANCES], &items))?;
        let owned = items.into_iter().enumerate().map(|(at, item)| item.owned_by(first.owners(at)));
        let items: Vec<_> = owned.collect();
        let next = timed(&mut next_cpu, || plan(policy, &instances, &items))?;
        if (0..items.len()).any(|item| next.unplaced(item).is_some()) {
            return Err("a shard was not placed".into());
        }
        let share = items.len() * policy.get_replicas() / instances.len();
        moves = vec![next.moves().len() as f64 / share as f64];
    }
    print(format!("the first plan for {name}: CPU"), "s", first_cpu);
    print(format!("a plan with one more instance for {name}: CPU"), "s", next_cpu);
    print(
        format!("a plan with one more instance for {name}: moves"),
        "x its share of the replicas",
        moves,
    );
    Ok(())
}

fn instance(number: usize) -> InstanceInfo {
    InstanceInfo::new(format!("instance-{number}"))
        .with_zone(["a", "b", "c"][number % 3])
        .with_label("disk", ["ssd", "hdd"][number % 2])
}

fn timed(seconds: &mut Vec<f64>, work: impl FnOnce() -> Plan<u64>) -> Outcome<Plan<u64>> {
    let before = cpu_seconds()?;
    let plan = work();
    seconds.push(cpu_seconds()? - before);
    Ok(plan)
}
