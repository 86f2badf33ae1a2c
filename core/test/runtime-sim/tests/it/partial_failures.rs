//! Each partial failure by itself, and overload.

use quorate_runtime_sim::simulation;
use quorate_simulation::Fault;
use std::time::Duration;

/// Runs seeds until each of these texts has described the fault that was alone.
#[track_caller]
fn assert_clean(fault: Fault, texts: &[&str]) {
    let simulation = simulation().faults([fault]).duration(Duration::ZERO);
    let mut missing = texts.to_vec();
    for seed in 1..=40 {
        let report = simulation.run(seed);
        assert!(report.violations.is_empty(), "{report}");
        assert_eq!(report.counts.availability_checks, 1, "{report}");
        let events = report.events.join("\n");
        let (_, alone) = events
            .split_once("the next fault is alone, and host ")
            .expect("the fault is in the journal");
        let (leader, _) = alone.split_once(' ').expect("it names the leader");
        let alone = alone.replace(&format!("host {leader}:"), "the leader");
        missing.retain(|text| !alone.contains(text));
        if missing.is_empty() {
            return;
        }
    }
    panic!("no run has {missing:?}");
}

#[test]
fn a_leader_gives_way_for_a_stalled_disk_unless_all_are_as_slow() {
    assert_clean(Fault::StalledDisk, &["the leader has a stalled disk", "all disks take"]);
}

#[test]
fn the_others_serve_during_a_one_way_fault() {
    let texts =
        ["the leader takes no calls", "the leader can make no calls", "the leader has no link"];
    assert_clean(Fault::OneWay, &texts);
}

#[test]
fn the_others_serve_while_large_packets_are_lost() {
    let texts =
        ["the leader loses the large", "the leader gets no large", "the leader loses large"];
    assert_clean(Fault::LostLargePackets, &texts);
}

#[test]
fn a_leader_gives_way_for_a_wrong_clock_and_timers_fire() {
    let ahead = "the leader has a clock that is wrong by 300 days";
    assert_clean(Fault::WrongClock, &[ahead, "the leader has a clock that is wrong by -"]);
}

#[test]
fn commands_are_acknowledged_under_overload() {
    assert_clean(Fault::Overload, &["the load is 2 times", "the load is 10 times"]);
}
