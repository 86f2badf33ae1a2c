//! `make sim-runtime SEEDS=2000` runs many.

use quorate_runtime_sim::simulation;
use quorate_simulation::Counts;
use std::process::Command;

#[test]
fn seeds_are_clean_and_do_enough() {
    let mut total = Counts::default();
    for seed in 1..=40 {
        let report = simulation().run(seed);
        assert!(report.violations.is_empty(), "{report}\nreplay with make sim-runtime SEED={seed}");
        total = total + report.counts;
        let has_lost = total.lost_disks > 0 && total.discarded_disks > 0 && total.restores > 0;
        if total.faults > 30 && total.fenced > 50 && total.stops_with_spare > 10 && has_lost {
            return;
        }
    }
    panic!("the runs do too little: {total:?}");
}

#[test]
fn a_seed_does_the_same_in_another_process_and_after_another_seed() {
    let mut program = Command::new(env!("CARGO_BIN_EXE_quorate-runtime-sim"));
    program.args(["--seeds", "2", "--from", "21", "--jobs", "1", "--hashes", "1"]);
    let output = program.env_remove("RUST_LOG").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let here = format!("22 {:016x}", simulation().run(22).hash);
    assert_eq!(String::from_utf8(output.stdout).unwrap().lines().nth(1), Some(&*here));
}
