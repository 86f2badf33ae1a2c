//! Searches for deliberate bugs: with one bug enabled, seeds run on all processors until one of them finds it.

use super::progress::Progress;
use crate::{Mutant, Simulation};
use quorate_seams::sync::Mutex;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of characters that are printed of a violation.
const WIDTH: usize = 100;

/// Searches for all deliberate bugs, or for the named ones, and prints which seed finds each of them.
#[allow(clippy::print_stdout, reason = "the program's output")]
pub(crate) fn search_all<C: Default + Send>(
    simulation: &Simulation<C>,
    limit: u64,
    names: &[String],
) -> Result<ExitCode, String> {
    let is_known = |name: &str| simulation.mutants.iter().any(|mutant| mutant.name == name);
    if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
        let known: Vec<&str> = simulation.mutants.iter().map(|mutant| mutant.name).collect();
        return Err(format!("unknown deliberate bug {unknown}: choose from {}", known.join(", ")));
    }
    let is_wanted =
        |mutant: &&Mutant| names.is_empty() || names.iter().any(|name| name == mutant.name);
    let wanted: Vec<&Mutant> = simulation.mutants.iter().filter(is_wanted).collect();
    // A deliberate bug may cause panics in production code; the report contains them.
    std::panic::set_hook(Box::new(|_| {}));
    let (progress, mut ran, mut found) = (Progress::begin(), 0, 0);
    println!("| deliberate bug | what it breaks | seeds until found | found as |");
    println!("|---|---|---|---|");
    for mutant in &wanted {
        let search = Search::new(simulation, mutant, limit, &progress);
        search.run();
        let Mutant { name, breaks } = mutant;
        match &*search.found.lock() {
            Some((seed, violation)) => {
                let violation: String = violation.chars().take(WIDTH).collect();
                println!("| {name} | {breaks} | {seed} | {violation} |");
                found += 1;
            }
            None => println!("| {name} | {breaks} | NOT FOUND in {limit} | |"),
        }
        ran += search.ran.load(Ordering::Relaxed);
    }
    let (all, seconds) = (wanted.len(), progress.seconds());
    println!("{found} of {all} deliberate bugs found, by {ran} seeds in {seconds:.1} s");
    Ok(if found == all { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The search for one bug.
struct Search<'a, C> {
    simulation: &'a Simulation<C>,
    mutant: &'a Mutant,
    limit: u64,
    progress: &'a Progress,
    next: AtomicU64,
    ran: AtomicU64,
    /// The lowest seed that has found the bug so far, and its violation.
    found: Mutex<Option<(u64, String)>>,
}

impl<'a, C: Default + Send> Search<'a, C> {
    fn new(
        simulation: &'a Simulation<C>,
        mutant: &'a Mutant,
        limit: u64,
        progress: &'a Progress,
    ) -> Self {
        let (next, ran) = (AtomicU64::new(1), AtomicU64::new(0));
        Self { simulation, mutant, limit, progress, next, ran, found: Mutex::default() }
    }

    fn run(&self) {
        std::thread::scope(|scope| {
            for _ in 0..super::processors() {
                scope.spawn(|| self.work());
            }
        });
    }

    /// Whether this seed and all later ones are unnecessary. The lowest seed that finds the bug counts, no matter which
    /// run ends first, so that the result is reproducible.
    fn is_over(&self, seed: u64) -> bool {
        seed > self.limit || self.found.lock().as_ref().is_some_and(|(first, _)| *first < seed)
    }

    #[allow(clippy::print_stderr, reason = "the program's output")]
    fn work(&self) {
        loop {
            let seed = self.next.fetch_add(1, Ordering::Relaxed);
            if self.is_over(seed) {
                return;
            }
            let report = self.simulation.run_with(self.mutant, seed);
            self.ran.fetch_add(1, Ordering::Relaxed);
            if let Some(violation) = report.violations.into_iter().next() {
                let mut found = self.found.lock();
                if found.as_ref().is_none_or(|(first, _)| seed < *first) {
                    *found = Some((seed, violation));
                }
            }
            if self.progress.is_due() {
                let (name, seconds) = (self.mutant.name, self.progress.seconds());
                eprintln!("{name}: {seed} seeds; {seconds:.0} s in all");
            }
        }
    }
}
