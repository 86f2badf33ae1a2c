//! A few seeds for every test run; `make sim-cluster SEEDS=10000` runs many.

use quorate_cluster_sim::CLUSTER;
use std::process::Command;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Two in a rack, and one with an old disk at a distance.
#[test]
fn near_and_far_seeds_are_clean() {
    let (mut faults, mut starts) = (0, 0);
    // In 498, a node loses power twice while it starts a pod that asks for failover.
    for seed in [1, 2, 498, 5631] {
        let report = CLUSTER.run(seed);
        assert_eq!(
            report.violations,
            Vec::<String>::new(),
            "replay with SEED={seed} make sim-cluster"
        );
        (faults, starts) = (faults + report.counts.faults, starts + report.counts.starts);
    }
    assert!(faults > 10 && starts > 30, "the runs did something: {faults} faults, {starts} starts");
}

/// A rollback, a forced cluster and a restore; a cloned disk, a wiped one and a mistaken restore.
#[test]
fn seeds_with_disasters_are_clean() {
    let (mut restores, mut refusals) = (0, 0);
    for seed in [8, 10, 35, 44] {
        let report = CLUSTER.run(seed);
        assert_eq!(
            report.violations,
            Vec::<String>::new(),
            "replay with SEED={seed} make sim-cluster"
        );
        restores += report.counts.restores;
        refusals += report.counts.refusals;
    }
    assert_eq!((restores, refusals), (3, 3), "the plans of these seeds have changed");
}

#[test]
fn waking_adds_no_second_writer() {
    let report = CLUSTER.run(110);
    assert_eq!(report.violations, Vec::<String>::new());
    assert!(report.counts.wakings > 3, "the plan of this seed has changed: {:?}", report.counts);
}

/// The agent's cache never showed that status, so the rollback changed nothing in it.
#[test]
fn a_status_that_a_rollback_has_undone_is_written_again() {
    assert_eq!(CLUSTER.run(107).violations, Vec::<String>::new());
}

/// The status waits for a server while the cluster is restored.
#[test]
fn a_pod_whose_binding_is_undone_does_not_become_ready() {
    assert_eq!(CLUSTER.run(1173).violations, Vec::<String>::new());
}

#[test]
fn a_pod_that_has_just_terminated_when_its_deletion_is_undone_runs_once() {
    assert_eq!(CLUSTER.run(8974).violations, Vec::<String>::new());
}

#[test]
fn a_restored_pod_that_is_deleted_before_its_agent_sees_it_leaves_nothing() {
    assert_eq!(CLUSTER.run(5336).violations, Vec::<String>::new());
}

#[test]
fn a_seed_does_the_same_in_another_process_and_after_another_seed() {
    let mut program = Command::new(env!("CARGO_BIN_EXE_quorate-cluster-sim"));
    program.args(["--seeds", "2", "--from", "7", "--jobs", "1", "--hashes", "1"]);
    let output = program.env_remove("RUST_LOG").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let there: Vec<&str> = text.lines().take(2).collect();
    let [eight, seven] = [8, 7].map(|seed| format!("{seed} {:016x}", CLUSTER.run(seed).hash));
    assert_eq!(there, [seven, eight]);
}
