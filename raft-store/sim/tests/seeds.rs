//! A few seeds for every test run; `make sim SEEDS=20000` runs many.

use quorate_sim::run;
use std::process::Command;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn clean(seeds: std::ops::Range<u64>) {
    let mut revisions = 0;
    for seed in seeds {
        let report = run(seed);
        assert_eq!(report.violations, Vec::<String>::new(), "replay with SEED={seed} make sim");
        revisions += report.counts.revisions;
    }
    assert!(revisions > 1000, "the runs did something: {revisions} revisions");
}

#[test]
fn seeds_1_to_12_are_clean() {
    clean(1..13);
}

#[test]
fn seeds_13_to_24_are_clean() {
    clean(13..25);
}

#[test]
fn seeds_25_to_36_are_clean() {
    clean(25..37);
}

/// Seeds that have found a bug. `regressions.md` lists these bugs.
#[test]
fn seeds_that_found_something_are_clean() {
    for seed in [
        26, 29, 39, 65, 69, 85, 122, 130, 171, 214, 325, 513, 514, 900, 1000, 1043, 1086, 1109,
        1296, 1353,
    ] {
        assert_eq!(run(seed).violations, Vec::<String>::new(), "replay with SEED={seed} make sim");
    }
}

#[test]
fn a_seed_does_the_same_in_another_process_and_after_other_seeds() {
    let mut program = Command::new(env!("CARGO_BIN_EXE_quorate-sim"));
    let output = program.args(["--seeds", "5", "--from", "50", "--jobs", "1", "--hashes", "1"]);
    let output = output.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let there: Vec<&str> = text.lines().take(5).collect();
    let mut here: Vec<String> =
        (50..55).rev().map(|seed| format!("{seed} {:016x}", run(seed).hash)).collect();
    here.reverse();
    assert_eq!(there, here);
}

#[test]
fn help_and_unknown_options_run_nothing() {
    let run = |word: &str| {
        let output = Command::new(env!("CARGO_BIN_EXE_quorate-sim")).arg(word).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.success(), text(output.stdout), text(output.stderr))
    };
    let (succeeded, printed, _) = run("--help");
    assert!(
        succeeded && printed.contains("--seeds <N>") && !printed.contains("passed"),
        "{printed}"
    );
    let (succeeded, printed, refused) = run("--sedes");
    assert!(!succeeded && printed.is_empty() && refused.contains("--sedes"), "{refused}");
}
