//! The command line of a simulation: runs seeds and prints their results.

mod many;
#[cfg(feature = "mutants")]
mod mutants;
mod progress;

use crate::Simulation;
use many::Wanted;
use std::fmt::Debug;
use std::process::ExitCode;

const USAGE: &str = "\
Arguments:
SEED                      replay one seed
[OPTION NUMBER]...        run many seeds:
    --seeds N             number of seeds, 200 by default
    --from S              first seed, 1 by default
    --jobs J              seeds to run in parallel, one per processor by default
    --hashes 1            print the hash of each run
--mutants LIMIT [NAME]... search for every deliberate bug, or for the named ones, in at most LIMIT
                          seeds; requires the feature `mutants`";

/// Options for running many seeds.
const OPTIONS: [&str; 4] = ["--seeds", "--from", "--jobs", "--hashes"];

type Failure = Box<dyn std::error::Error>;

impl<C: Copy + Debug + Default + Send> Simulation<C> {
    /// Does what the arguments of this process ask for.
    ///
    /// # Errors
    /// The arguments are invalid.
    pub fn main(&self) -> Result<ExitCode, Failure> {
        let arguments: Vec<String> = std::env::args().skip(1).collect();
        let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
        match words.as_slice() {
            ["--help" | "-h"] => Ok(help(self.subject)),
            #[cfg(feature = "mutants")]
            ["--mutants", limit, names @ ..] => Ok(mutants::hunt_all(self, limit.parse()?, names)?),
            [seed] if !seed.starts_with('-') => Ok(replay(self, seed.parse()?)),
            _ => Ok(many::run(self, &wanted(&words)?)),
        }
    }
}

#[allow(clippy::print_stdout, reason = "the program's output")]
fn help(subject: &str) -> ExitCode {
    println!(
        "Runs {subject} in simulated worlds, each generated from a seed, and prints the violations found."
    );
    println!("\n{USAGE}");
    ExitCode::SUCCESS
}

#[allow(clippy::print_stdout, reason = "the program's output")]
fn replay<C: Debug + Default + Send>(simulation: &Simulation<C>, seed: u64) -> ExitCode {
    let report = simulation.run(seed);
    println!("seed {seed} hash {:016x}", report.hash);
    println!("{}", report.plan);
    println!("{:?}", report.counts);
    for violation in &report.violations {
        println!("VIOLATION {violation}");
    }
    if report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn wanted(words: &[&str]) -> Result<Wanted, Failure> {
    if let Some(unknown) = words.iter().step_by(2).find(|word| !OPTIONS.contains(word)) {
        return Err(format!("unknown option {unknown}: see --help").into());
    }
    Ok(Wanted {
        seeds: option(words, "--seeds", 200)?,
        from: option(words, "--from", 1)?,
        jobs: option(words, "--jobs", processors())?,
        hashes: option(words, "--hashes", 0)? > 0,
    })
}

fn option(words: &[&str], name: &str, default: u64) -> Result<u64, Failure> {
    match words.iter().position(|word| *word == name) {
        Some(at) => Ok(words.get(at + 1).ok_or(format!("{name} needs a number"))?.parse()?),
        None => Ok(default),
    }
}

/// The number of processors; each runs one seed at a time.
fn processors() -> u64 {
    std::thread::available_parallelism().map_or(1, |count| count.get() as u64)
}
