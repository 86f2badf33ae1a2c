//! Runs many seeds on all processors. A failing seed does not stop the others.

use super::progress::Progress;
use crate::{Report, Simulation};
use quorate_seams::sync::Mutex;
use std::fmt::Debug;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of violations printed for each seed; replaying the seed prints all of them.
const VIOLATIONS: usize = 3;

/// The seeds to run.
#[derive(clap::Args)]
pub(crate) struct Seeds {
    /// Number of seeds to run
    #[arg(long, value_name = "N", default_value_t = 200)]
    seeds: u64,
    /// First seed
    #[arg(long, value_name = "S", default_value_t = 1)]
    from: u64,
    /// Seeds to run in parallel, one per processor by default
    #[arg(long, value_name = "J", default_value_t = super::processors())]
    jobs: u64,
    /// With 1, print the hash of each run
    #[arg(long, value_name = "0|1", default_value_t = 0)]
    hashes: u64,
}

/// The results so far.
#[derive(Default)]
struct Total<C> {
    seeds: u64,
    counts: C,
    failed: Vec<u64>,
}

#[allow(clippy::print_stdout, reason = "the program's output")]
pub(crate) fn run<C: Copy + Debug + Default + Send>(
    simulation: &Simulation<C>,
    wanted: &Seeds,
) -> ExitCode {
    let (progress, total) = (Progress::begin(), Mutex::default());
    let next = AtomicU64::new(wanted.from);
    std::thread::scope(|scope| {
        for _ in 0..wanted.jobs.max(1) {
            scope.spawn(|| work(simulation, wanted, &next, &total, &progress));
        }
    });
    let Total { seeds, counts, mut failed } = total.into_inner();
    println!("{counts:?}");
    if !failed.is_empty() {
        failed.sort_unstable();
        println!("failed: {failed:?}; replay one with SEED=... make {}", simulation.target);
    }
    let (passed, seconds) = (seeds - failed.len() as u64, progress.seconds());
    println!(
        "{seeds} seeds in {seconds:.1} s, {:.0} an hour: {passed} passed, {} failed",
        seeds as f64 * 3600.0 / seconds,
        failed.len()
    );
    if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[allow(clippy::print_stderr, reason = "the program's output")]
fn work<C: Copy + Default + Send>(
    simulation: &Simulation<C>,
    wanted: &Seeds,
    next: &AtomicU64,
    total: &Mutex<Total<C>>,
    progress: &Progress,
) {
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed - wanted.from >= wanted.seeds {
            return;
        }
        let report = simulation.run(seed);
        let mut total = total.lock();
        total.seeds += 1;
        total.counts = (simulation.sum)(total.counts, report.counts);
        if !report.violations.is_empty() {
            total.failed.push(seed);
        }
        print(&report, wanted.hashes > 0);
        if progress.is_due() {
            eprintln!(
                "{} of {} seeds in {:.0} s, {} failed",
                total.seeds,
                wanted.seeds,
                progress.seconds(),
                total.failed.len()
            );
        }
    }
}

#[allow(clippy::print_stdout, reason = "the program's output")]
fn print<C>(report: &Report<C>, hashes: bool) {
    let Report { seed, hash, violations, .. } = report;
    if hashes {
        println!("{seed} {hash:016x}");
    }
    if !violations.is_empty() {
        println!("seed {seed} FAILED, hash {hash:016x}");
        for violation in violations.iter().take(VIOLATIONS) {
            println!("  {violation}");
        }
    }
}
