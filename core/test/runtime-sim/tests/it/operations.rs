//! Each operation by itself, without faults.

use quorate_runtime::{Instance, Result};
use quorate_runtime_sim::simulation;
use quorate_simulation::{Application, Counts, Fault, Process, Simulation};
use std::time::Duration;

const SUCCESSORS: [&str; 3] = ["BeforeTheStop", "AtNewAddress", "AtSameAddress"];

/// Has nothing to drain, so its stops are as quick as can be.
struct Idle;

impl Application for Idle {
    type Service = ();

    async fn start(&self, _: &Instance, _: &Process) -> Result<()> {
        Ok(())
    }
}

/// Runs seeds until their counts are enough, and their events have all these texts.
#[track_caller]
fn assert_clean(operation: Fault, texts: &[&str], is_enough: impl Fn(Counts) -> bool) {
    let simulation = simulation().instances(5).faults([operation]);
    let mut missing = texts.to_vec();
    let mut total = Counts::default();
    for seed in 1..=20 {
        let report = simulation.run(seed);
        assert!(report.violations.is_empty(), "{report}");
        missing.retain(|text| !report.events.iter().any(|event| event.contains(text)));
        total = total + report.counts;
        if missing.is_empty() && is_enough(total) {
            return;
        }
    }
    panic!("the runs do too little: {total:?}, and never {missing:?}");
}

/// Whether the invariants that hold only under a premise have applied.
fn has_checked(counts: Counts) -> bool {
    counts.stops_with_spare >= 5 && counts.commands_during_stops >= 100
}

#[test]
fn a_rollout_with_disks_keeps_the_majority_and_fails_no_command() {
    assert_clean(Fault::Restart, &["1 at a time", "2 at a time"], has_checked);
}

#[test]
fn a_rollout_without_disks_keeps_the_majority_and_fails_no_command() {
    assert_clean(Fault::Replace, &SUCCESSORS, |it| has_checked(it) && it.discarded_disks >= 15);
}

/// No spare has the data at first, so `Invariant::Majority` does not apply. The voters have to wait for their successors.
#[test]
fn three_instances_are_replaced_one_at_a_time_without_keeping_a_disk() {
    let simulation = Simulation::new(|| Idle)
        .instances(3)
        .faults([Fault::Replace])
        .duration(Duration::from_secs(6));
    let mut missing = SUCCESSORS.to_vec();
    for seed in 1..=100 {
        let report = simulation.run(seed);
        assert!(report.violations.is_empty(), "{report}");
        let events = report.events.join("\n");
        if events.contains("before its instance has started") {
            continue;
        }
        let first_rollout = events.split("a rollout without disks begins, ").nth(1);
        if let Some(rollout) = first_rollout.filter(|it| it.starts_with("1 at a time")) {
            assert_eq!(rollout.matches("its disk is discarded").count(), 3, "{report}");
            missing.retain(|successor| !rollout.contains(successor));
        }
        if missing.is_empty() {
            return;
        }
    }
    panic!("no run has {missing:?}");
}

#[test]
fn scaling_keeps_the_majority_and_fails_no_command() {
    assert_clean(Fault::Scale, &["scaled out", "scaled in by 2"], |it| {
        has_checked(it) && it.discarded_disks >= 5
    });
}

#[test]
fn all_instances_stop_and_start_again() {
    assert_clean(Fault::StopAll, &["stopped together", "one after the other"], |it| it.stops >= 20);
}
