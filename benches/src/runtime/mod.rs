//! `quorate-bench runtime`: tables and placement.

mod planning;

use crate::Outcome;
use clap::ValueEnum;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Scenario {
    /// Plans for 100,000 shards on 500 instances.
    Planning,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure; by default everything.
    scenarios: Vec<Scenario>,
    /// How often to measure.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
}

pub(crate) async fn run(options: Options) -> Outcome<()> {
    let chosen = &options.scenarios[..];
    for scenario in if chosen.is_empty() { Scenario::value_variants() } else { chosen } {
        match scenario {
            Scenario::Planning => planning::run(&options)?,
        }
    }
    Ok(())
}
