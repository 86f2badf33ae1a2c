//! Random clusters whose instances come, go and drain.

use crate::{Cluster, Owners};
use quorate_planner::{InstanceInfo, Plan, Policy};
use quorate_seams::{Random, SeededRandom};
use std::collections::BTreeSet;

fn weight(item: &u64) -> u64 {
    1 + item % 7
}

fn is_allowed(item: u64, instance: &InstanceInfo) -> bool {
    !item.is_multiple_of(5) || instance.label("kind") == Some("0")
}

fn policy(seed: u64) -> Policy<u64> {
    let filter = |item: &u64, instance: &InstanceInfo| {
        if is_allowed(*item, instance) { Ok(()) } else { Err("had the wrong kind".into()) }
    };
    let replicas = usize::try_from(1 + seed % 3).unwrap();
    let policy = Policy::new().replicas(replicas).weight(weight).filter(filter);
    match seed % 4 {
        0 => policy.spread_by(|item| item / 4),
        1 => policy.score(2, |item: &u64, instance: &InstanceInfo| {
            i64::from(instance.zone == Some((item % 9).to_string()))
        }),
        _ => policy,
    }
}

fn check(cluster: &Cluster, mut before: Owners, plan: &Plan<u64>) {
    let count = |owners: &[Option<usize>]| owners.iter().flatten().count();
    for (before, after) in before.iter().zip(&cluster.owners) {
        assert!(count(after) >= count(before), "a replica lost its owner");
    }
    for step in plan.moves() {
        assert!(!cluster.instances[step.to].draining);
        assert_eq!(before[step.item][step.replica].replace(step.to), step.from);
    }
    assert_eq!(before, cluster.owners, "the moves lead to the owners");

    let mut free: Vec<u64> = cluster.instances.iter().flat_map(|it| it.capacity).collect();
    for (item, owners) in cluster.items.iter().zip(&cluster.owners) {
        for &owner in owners.iter().flatten() {
            free[owner] = free[owner].checked_sub(weight(item)).expect("within the capacity");
            assert!(is_allowed(*item, &cluster.instances[owner]));
            assert_eq!(owners.iter().filter(|other| **other == Some(owner)).count(), 1);
        }
    }
    for (at, (item, owners)) in cluster.items.iter().zip(&cluster.owners).enumerate() {
        let waits =
            owners.iter().any(|owner| owner.is_none_or(|it| cluster.instances[it].draining));
        assert_eq!(plan.unplaced(at).is_some(), waits);
        let fits = cluster.instances.iter().enumerate().any(|(at, instance)| {
            !instance.draining
                && free[at] >= weight(item)
                && is_allowed(*item, instance)
                && !owners.contains(&Some(at))
        });
        assert!(!(waits && fits), "item {item} waits beside an instance that can take it");
    }
}

#[test]
fn plans_keep_their_constraints_and_are_final() {
    for seed in 0..240 {
        println!("seed {seed}");
        let random = SeededRandom::new(seed);
        let below = |end| random.next_u64() % end;
        let mut cluster = Cluster::new(policy(seed), 0, below(40));
        cluster.plan();
        for _ in 0..14 {
            let count = cluster.instances.len();
            match below(5) {
                0 if count > 0 => {
                    cluster.instances.pop();
                    for owner in cluster.owners.iter_mut().flatten() {
                        owner.take_if(|owner| *owner == count - 1);
                    }
                }
                1 if count > 0 => {
                    cluster.instances[usize::try_from(below(count as u64)).unwrap()].draining ^=
                        true;
                }
                _ => cluster.instances.push(
                    InstanceInfo::new(count.to_string())
                        .with_zone(below(3).to_string())
                        .with_label("kind", below(2).to_string())
                        .with_capacity(below(90)),
                ),
            }
            let before = cluster.owners.clone();
            let plan = cluster.plan();
            check(&cluster, before, &plan);
            assert_eq!(cluster.plan().moves(), [], "a plan is a fixed point");
        }
    }
}

#[test]
fn strict_rules_hold_from_any_start() {
    for seed in 0..240 {
        let random = SeededRandom::new(seed);
        let below = |end| usize::try_from(random.next_u64() % end).unwrap();
        let policy = policy(seed).strict_zones().strict_filters();
        let mut cluster = Cluster::new(policy, 6, 20).in_zones(1 + below(4));
        for instance in &mut cluster.instances {
            instance.labels.insert("kind".into(), below(3).to_string());
            instance.draining = below(5) == 0;
        }
        cluster.owners = (0..20).map(|_| [0, 2, 4].map(|at| Some(at + below(2))).into()).collect();
        cluster.plan();
        for (item, owners) in cluster.items.iter().zip(&cluster.owners) {
            let mut zones = BTreeSet::new();
            for instance in owners.iter().flatten().map(|owner| &cluster.instances[*owner]) {
                assert!(is_allowed(*item, instance) && zones.insert(&instance.zone), "seed {seed}");
            }
        }
        let before = cluster.owners.clone();
        cluster.plan();
        assert_eq!(cluster.owners, before, "seed {seed}");
    }
}
