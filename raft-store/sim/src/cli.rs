//! The command line of a simulation: runs seeds and prints their results.

mod many;
#[cfg(feature = "mutants")]
mod mutants;
mod progress;

use crate::Simulation;
use clap::{CommandFactory, FromArgMatches, Parser};
use many::Seeds;
use std::fmt::Debug;
use std::process::ExitCode;

#[derive(Parser)]
#[command(version)]
struct Arguments {
    /// Replay one seed
    #[arg(exclusive = true)]
    seed: Option<u64>,
    #[command(flatten)]
    many: Seeds,
    /// Search for every deliberate bug, or for the named ones, in at most LIMIT seeds; requires the
    /// feature `mutants`
    #[arg(long, exclusive = true, num_args = 1.., value_names = ["LIMIT", "NAME"])]
    mutants: Vec<String>,
}

impl<C: Copy + Debug + Default + Send> Simulation<C> {
    /// Does what the arguments of this process ask for. Exits if they ask for help or do not parse.
    ///
    /// # Errors
    /// The values of `--mutants` are invalid.
    pub fn main(&self) -> Result<ExitCode, Box<dyn std::error::Error>> {
        let about = format!(
            "Runs {} in simulated worlds, each generated from a seed, and prints the violations found.",
            self.subject
        );
        let matches = Arguments::command().about(about).get_matches();
        let Arguments { seed, many, mutants } = Arguments::from_arg_matches(&matches)?;
        match (seed, mutants.as_slice()) {
            (Some(seed), _) => Ok(replay(self, seed)),
            (None, []) => Ok(many::run(self, &many)),
            #[cfg(feature = "mutants")]
            (None, [limit, names @ ..]) => Ok(mutants::search_all(self, limit.parse()?, names)?),
            #[cfg(not(feature = "mutants"))]
            (None, _) => Err("--mutants requires the feature `mutants`".into()),
        }
    }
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

/// The number of processors; each runs one seed at a time.
fn processors() -> u64 {
    std::thread::available_parallelism().map_or(1, |count| count.get() as u64)
}
