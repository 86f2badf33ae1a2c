use super::*;
use crate::raft::autopilot::state::Founder;
use quorate_seams::{Random, SeededRandom};
use std::collections::BTreeSet;

fn instance(id: u64, address: &str) -> State {
    let as_founder = Founder { address: address.to_owned(), voters: 3, ..Founder::default() };
    State { id: InstanceId(id), as_founder, ..State::default() }
}

fn greeting(state: &State) -> Greeting {
    Greeting::new(state.clone(), state.as_founder.address.clone())
}

fn answers(seeds: &[(&str, &State)]) -> Answers {
    seeds.iter().map(|(seed, state)| ((*seed).to_owned(), Ok(greeting(state)))).collect()
}

#[test]
fn a_seed_that_does_not_answer_blocks_all_but_the_explicit_step() {
    let a = instance(1, "a");
    let mut partial = answers(&[("a", &a), ("b", &instance(2, "b"))]);
    partial.insert("c".into(), Err("down".into()));
    assert_eq!(with_seeds(&a, &partial), Err(Obstacle::Unanswered("down".into())));
    assert!(alone(&a, &partial).unwrap().lineage.is_some());
    assert_eq!(alone(&instance(4, "d"), &partial), Err(Obstacle::NotASeed));
}

#[test]
fn two_names_are_one_founder_and_two_copies_are_refused() {
    let a = instance(1, "a");
    assert_eq!(with_seeds(&a, &answers(&[("a", &a), ("alias", &a)])).unwrap().founders.0.len(), 1);
    assert_eq!(
        with_seeds(&a, &answers(&[("balancer", &a)])),
        Err(Obstacle::AmbiguousSeed("a".into()))
    );
    let copies = answers(&[("a", &a), ("b", &instance(1, "b"))]);
    assert_eq!(with_seeds(&a, &copies), Err(Obstacle::Copied("a".into(), "b".into())));
}

#[test]
fn a_promise_outlasts_a_change_of_the_settings() {
    let a = instance(1, "a");
    let a = with_seeds(&a, &answers(&[("a", &a), ("b", &instance(2, "b"))])).unwrap();
    assert_eq!(with_seeds(&a, &answers(&[("a", &a)])), Err(Obstacle::Promised("b".into())));
    assert_eq!(alone(&a, &Answers::new()), Err(Obstacle::Promised("b".into())));
}

#[test]
fn a_late_greeting_of_a_lost_founder_does_not_break_the_next_promise() {
    let mut a = instance(1, "a");
    let mut lost = instance(2, "b");
    a = with_seeds(&a, &answers(&[("a", &a), ("b", &lost)])).unwrap();
    lost.found(a.founders.clone());
    a = with_seeds(&a, &answers(&[("a", &a), ("b", &instance(3, "b"))])).unwrap();
    learn(&mut a, &greeting(&lost));
    assert_eq!(a.lineage, None);
}

/// An instance that collects answers one by one, while the others go on.
struct Process {
    state: State,
    seeds: Vec<usize>,
    collected: Answers,
}

/// Lets an instance ask its next seed, or decide if it has asked all.
fn step(processes: &mut [Process], at: usize) {
    let process = &processes[at];
    if process.state.lineage.is_some() {
        return;
    }
    if let Some(&seed) = process.seeds.get(process.collected.len()) {
        let answer = greeting(&processes[seed].state);
        processes[at].collected.insert(seed.to_string(), Ok(answer));
        return;
    }
    let Process { state, collected, .. } = &mut processes[at];
    for (_, other) in answered(collected) {
        learn(state, other);
    }
    if let Ok(next) = with_seeds(state, collected) {
        *state = next;
    }
    collected.clear();
}

#[test]
fn crashes_lost_disks_and_differing_seeds_never_lead_to_two_clusters() {
    for seed in 0..1000 {
        let random = SeededRandom::new(seed);
        let below = |limit: u64| usize::try_from(random.next_u64() % limit).unwrap();
        let new = |at: usize| instance(random.next_u64(), &at.to_string());
        let have_same_seeds = seed % 2 == 0;
        // All lists have the instance 0 in common, which keeps its disk.
        let seeds = || -> Vec<_> {
            (0..3).filter(|at| have_same_seeds || *at == 0 || below(3) > 0).collect()
        };
        let process = |at| Process { state: new(at), seeds: seeds(), collected: Answers::new() };
        let mut processes: Vec<_> = (0..3).map(process).collect();
        for round in 0..400 {
            let at = below(3);
            match below(25) {
                0 if round < 200 && at > 0 => processes[at] = process(at),
                1 if round < 200 => {
                    processes[at] = Process { state: processes[at].state.clone(), ..process(at) }
                }
                _ => step(&mut processes, at),
            }
            let clusters: BTreeSet<_> =
                processes.iter().filter_map(|it| Some(it.state.lineage?.cluster)).collect();
            assert!(clusters.len() <= 1, "seed {seed}");
        }
        let was_founded = processes.iter().any(|it| !it.state.contacts.is_empty());
        assert!(was_founded || !have_same_seeds, "seed {seed}");
    }
}
