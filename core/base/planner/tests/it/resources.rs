//! Needs, numbers of replicas, packing and staying.

use crate::{Cluster, reasons};
use quorate_planner::unstable::Memory;
use quorate_planner::{InstanceInfo, Item, Planner, Policy, Reason, plan};
use quorate_seams::{Random, SeededRandom};
use std::collections::BTreeMap;

/// Each item is the amount of CPU that it needs.
fn by_cpu() -> Policy<u64> {
    Policy::new().needs(|cpu: &u64| [("cpu", *cpu)])
}

fn cluster(policy: Policy<u64>, offers: &[u64], items: &[u64]) -> Cluster {
    let mut cluster = Cluster::new(policy, offers.len(), 0);
    for (instance, cpu) in cluster.instances.iter_mut().zip(offers) {
        instance.resources.insert("cpu".into(), *cpu);
    }
    cluster.items = items.to_vec();
    cluster
}

#[test]
fn an_item_goes_where_all_its_needs_fit_or_says_what_is_missing() {
    let policy = Policy::new().needs(|gpus: &u64| [("cpu", 600), ("gpu", *gpus), ("cpu", 400)]);
    let mut cluster = cluster(policy, &[8000, 1999, 999], &[1, 1]);
    cluster.instances[1].resources.insert("gpu".into(), 4);
    cluster.instances[2].resources.insert("gpu".into(), 4);
    let plan = cluster.plan();
    assert_eq!(cluster.owners, [[Some(1)], [None]]);
    assert_eq!(
        plan.unplaced(1).unwrap().to_string(),
        "0/3 instances are available: 2 had too little cpu, 1 had too little gpu."
    );
}

#[test]
fn cpu_and_memory_have_no_limit_where_they_are_not_offered() {
    let policy = Policy::new().needs(|_: &u64| [("cpu", u64::MAX), ("memory", u64::MAX)]);
    let mut cluster = Cluster::new(policy, 2, 6);
    cluster.plan();
    assert_eq!(cluster.counts(), [3, 3]);
}

#[test]
fn needs_are_spread_in_proportion_to_the_offers() {
    let mut cluster = cluster(by_cpu(), &[4000, 12_000], &[100; 40]);
    cluster.plan();
    assert_eq!(cluster.counts(), [10, 30]);
    cluster.instances.push(InstanceInfo::new("new").with_resource("cpu", 4000));
    assert_eq!(reasons(&cluster.plan()), [Reason::Balance; 8]);
    assert_eq!(cluster.counts(), [8, 24, 8]);
}

#[test]
fn one_large_item_balances_many_small_ones_unless_there_is_a_weight() {
    let items = [100, 100, 100, 100, 100, 500];
    for (policy, counts) in [(by_cpu(), [1, 5]), (by_cpu().weight(|_| 1), [3, 3])] {
        let mut cluster = cluster(policy, &[1000, 1000], &items);
        cluster.plan();
        assert_eq!(cluster.counts(), counts);
    }
}

#[test]
fn capacity_limits_items_with_needs_too() {
    let mut cluster = cluster(by_cpu(), &[1000], &[1, 1]);
    cluster.instances[0].capacity = Some(1);
    let reason = cluster.plan().unplaced(1).unwrap().to_string();
    assert_eq!(reason, "0/1 instances are available: 1 had too little capacity.");
}

#[test]
fn what_others_hold_takes_room_but_moves_nothing() {
    let mut cluster = cluster(by_cpu(), &[1000, 1000], &[300]);
    cluster.instances[0].held_by_others.insert("cpu".into(), 100);
    cluster.plan();
    assert_eq!(cluster.counts(), [0, 1]);
    cluster.instances[1].held_by_others.insert("cpu".into(), 1000);
    assert_eq!(cluster.plan().moves(), []);
    cluster.items.extend([300; 4]);
    let mut planner = cluster.plan().into_planner();
    assert_eq!(cluster.counts(), [3, 1]);

    planner.place(&300, &mut Vec::new()).unwrap_err();
    planner.set_held_by_others(1, BTreeMap::new());
    planner.place(&700, &mut Vec::new()).unwrap();
    planner.place(&101, &mut Vec::new()).unwrap_err();
    planner.remove(&300, &[Some(0)]);
    planner.place(&300, &mut Vec::new()).unwrap();
}

#[test]
fn an_instance_that_offers_less_loses_only_what_no_longer_fits() {
    let mut cluster = cluster(by_cpu().stay(), &[1000], &[0, 400, 400]);
    cluster.plan();
    cluster.instances[0].resources.insert("cpu".into(), 500);
    let planner = cluster.plan().into_planner();
    assert_eq!(planner.misplaced(&400, &[Some(0)]), [(0, "had too little cpu".into())]);
    assert_eq!(planner.misplaced(&0, &[Some(0)]), []);
    cluster.instances.push(InstanceInfo::new("new").with_resource("cpu", 1000));
    assert_eq!(reasons(&cluster.plan()), [Reason::Unfit]);
    assert_eq!(cluster.owners[0], [Some(0)]);
}

#[test]
fn packing_fills_one_instance_after_the_other() {
    let mut cluster = cluster(by_cpu().pack(), &[1000; 3], &[300, 300, 700, 700]);
    cluster.plan();
    assert_eq!(cluster.counts(), [2, 2, 0]);

    let mut cluster = Cluster::new(Policy::new().pack(), 3, 7);
    cluster.instances.iter_mut().for_each(|instance| instance.capacity = Some(5));
    cluster.plan();
    assert_eq!(cluster.counts(), [5, 2, 0]);
}

#[test]
fn packing_goes_beside_what_others_hold_and_keeps_replicas_apart() {
    let mut cluster = cluster(by_cpu().pack().replicas(2), &[1000; 4], &[100; 3]).in_zones(2);
    cluster.instances[2].held_by_others.insert("cpu".into(), 500);
    cluster.plan();
    assert_eq!(cluster.counts(), [0, 3, 3, 0]);
}

#[test]
fn an_item_that_stays_moves_only_for_a_drain_or_a_pin() {
    let is_new = |_: &u64, instance: &InstanceInfo| i64::from(instance.name == "new");
    let mut cluster = Cluster::new(Policy::new().stay().replicas(2).score(1, is_new), 2, 4);
    cluster = cluster.in_zones(1);
    cluster.plan();
    cluster.instances.push(InstanceInfo::new("new").with_zone("other"));
    assert_eq!(cluster.plan().moves(), []);
    cluster.instances[0].draining = true;
    assert_eq!(reasons(&cluster.plan()), [Reason::Drain; 4]);

    let policy = Policy::<()>::new().stay().adapt::<Vec<String>>(|_| &(), |pins| pins, |_| false);
    let instances = ["a", "b"].map(InstanceInfo::new);
    let owner = |pins: &Vec<String>, owners: &[Option<usize>]| {
        let memory = Memory { former: &[1], ..Memory::default() };
        let item = Item::new(pins).owned_by(owners).remembering(memory);
        plan(&policy, &instances, &[item]).owners(0)[0]
    };
    assert_eq!(owner(&Vec::new(), &[Some(0)]), Some(0));
    assert_eq!(owner(&Vec::new(), &[None]), Some(1));
    assert_eq!(owner(&vec!["b".into()], &[Some(0)]), Some(1));
}

#[test]
fn each_item_has_its_own_number_of_replicas() {
    let replicas = |item: &u64| usize::try_from(12 / item).unwrap();
    let mut cluster = cluster(Policy::new().replicas_by(replicas), &[0; 3], &[6, 13, 3, 12]);
    let plan = cluster.plan();
    let owned = |cluster: &Cluster| -> Vec<usize> {
        cluster.owners.iter().map(|owners| owners.iter().flatten().count()).collect()
    };
    assert_eq!(owned(&cluster), [2, 0, 3, 1]);
    assert_eq!([0, 1, 2, 3].map(|item| plan.unplaced(item).is_some()), [false, false, true, false]);

    cluster.items = vec![0, 6, 12, 12];
    let plan = cluster.plan();
    assert_eq!(owned(&cluster), [2, 2, 1, 1]);
    assert!(plan.unplaced(0).unwrap().to_string().contains("divide by zero"));

    let mut owners = Vec::new();
    let mut planner = Planner::new(&Policy::new().replicas_by(|_| usize::MAX), &[]);
    planner.place(&(), &mut owners).unwrap_err();
    assert_eq!(owners.len(), 4096);
}

#[test]
fn an_item_requires_its_own_labels() {
    let policy = Policy::new().require_labels(|labels: &BTreeMap<String, String>| labels);
    let instances = ["hdd", "ssd"].map(|disk| InstanceInfo::new(disk).with_label("disk", disk));
    let items = ["ssd", "tape"].map(|disk| BTreeMap::from([("disk".into(), disk.into())]));
    let plan = plan(&policy, &instances, &[Item::new(&items[0]), Item::new(&items[1])]);
    assert_eq!(plan.owners(0), [Some(1)]);
    let reason = plan.unplaced(1).unwrap().to_string();
    assert_eq!(reason, "0/2 instances are available: 2 lacked a required label.");
}

fn random_needs(item: &u64) -> [(&'static str, u64); 3] {
    [("cpu", item % 7), ("memory", item % 4 * 100), ("gpu", u64::from(item % 9 == 1))]
}

fn random_policy(seed: u64) -> Policy<u64> {
    let policy =
        Policy::new().needs(random_needs).replicas_by(|item| usize::try_from(item % 3).unwrap());
    match seed % 6 {
        0 => policy.pack(),
        1 => policy.stay(),
        2 => policy.weight(|item| item % 5),
        3 => policy.spread_by(|item| item / 4),
        4 => policy.tolerance(0),
        _ => policy,
    }
}

#[test]
fn random_plans_overdraw_nothing_leave_no_room_unused_and_are_final() {
    for seed in 0..180 {
        let random = SeededRandom::new(seed);
        let below = |end| random.next_u64() % end;
        let mut cluster = Cluster::new(random_policy(seed), 0, below(50));
        for step in 0..8 {
            let mut instance = InstanceInfo::new(step.to_string())
                .with_zone(below(3).to_string())
                .with_resource("cpu", 5 + below(60))
                .with_resource("memory", below(3000))
                .with_resource("gpu", below(3));
            instance.held_by_others.insert("cpu".into(), below(5));
            cluster.instances.push(instance);
            cluster.instances[usize::try_from(below(step + 1)).unwrap()].draining = below(4) == 0;
            let plan = cluster.plan();
            let mut free: Vec<_> =
                cluster.instances.iter().map(|it| it.resources.clone()).collect();
            for (free, instance) in free.iter_mut().zip(&cluster.instances) {
                *free.get_mut("cpu").unwrap() -= instance.held_by_others["cpu"];
            }
            for (item, owners) in cluster.items.iter().zip(&cluster.owners) {
                assert_eq!(owners.len() as u64, item % 3);
                for (name, amount) in random_needs(item) {
                    for owner in owners.iter().flatten() {
                        let left = free[*owner].get_mut(name).unwrap();
                        *left = left.checked_sub(amount).expect("within the offer");
                    }
                }
            }
            for (at, item) in cluster.items.iter().enumerate() {
                let fits = |to: usize| {
                    !cluster.instances[to].draining
                        && !cluster.owners[at].contains(&Some(to))
                        && random_needs(item).iter().all(|(name, need)| free[to][*name] >= *need)
                };
                let Some(unplaced) = plan.unplaced(at) else {
                    assert!(!cluster.owners[at].contains(&None), "seed {seed}");
                    continue;
                };
                assert!(!(0..free.len()).any(fits), "seed {seed}");
                assert_eq!(unplaced.reasons.values().sum::<usize>(), free.len(), "seed {seed}");
            }
            assert_eq!(cluster.plan().moves(), [], "seed {seed}");
        }
    }
}
