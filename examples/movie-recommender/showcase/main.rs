//! Runs the movie recommender on a new cluster with three members and three nodes, and checks it.
//!
//! The last line is `showcase: ok` if all steps have succeeded. Otherwise it names the failure and the directory with
//! the logs.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

mod figures;
mod keep;
mod load;
mod losses;
mod models;
mod people;
mod pods;
mod raters;
mod rates;
mod report;
mod rollouts;
mod spike;
mod stage;
mod workspace;

use clap::Parser;
use clap::builder::{PathBufValueParser, TypedValueParser};
use report::{Failure, Report};
use stage::Stage;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// Runs the movie recommender on a new cluster, and checks it in at most three minutes.
#[derive(Debug, Parser)]
#[command(name = "showcase", version = quorate_version::VERSION, args_override_self = true)]
struct Options {
    /// Fewer viewers, no long steps, and longer deadlines: for a busy machine.
    #[arg(long, overrides_with_all = ["keep", "figures"])]
    short: bool,
    /// Leave it running, for people with a browser.
    #[arg(long, overrides_with = "figures")]
    keep: bool,
    /// Measure the published figures.
    #[arg(long)]
    figures: bool,
    /// Serve recommendations with this WebAssembly component, which movie-recommender-guest builds.
    // Absolute, because pods have other working directories.
    #[arg(long, value_name = "FILE", env = "SHOWCASE_WASM")]
    #[arg(value_parser = PathBufValueParser::new().try_map(std::path::absolute))]
    wasm: Option<PathBuf>,
}

impl Options {
    fn is_full_run(&self) -> bool {
        !(self.short || self.keep || self.figures)
    }
}

/// Limit on the time of a full run.
const FULL_RUN_LIMIT: Duration = Duration::from_secs(180);

#[quorate::main]
async fn main() -> ExitCode {
    let options = match Options::try_parse() {
        Ok(options) => options,
        Err(error) => {
            return ExitCode::from(u8::from(error.print().is_err() || error.use_stderr()));
        }
    };
    match run(&options).await {
        Ok(()) => {
            println!("showcase: ok");
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("showcase: FAILED: {failure}");
            ExitCode::FAILURE
        }
    }
}

async fn run(options: &Options) -> Result<(), Failure> {
    let report = Report::new();
    let stage = Stage::set(if options.short { 200 } else { 943 }, options.wasm.clone()).await?;
    report.tell("three members and three nodes are ready");
    match play(&report, &stage, options).await {
        Ok(()) => {
            stage.clear().await?;
            if options.is_full_run() { report.check_time(FULL_RUN_LIMIT) } else { Ok(()) }
        }
        Err(failure) => {
            let logs = stage.workspace.root().display().to_string();
            stage.abandon().await;
            Err(format!("{failure} (logs: {logs})").into())
        }
    }
}

async fn play(report: &Report, stage: &Stage, options: &Options) -> Result<(), Failure> {
    report.step("manifests", stage.apply()).await?;
    report.step("ingestion", stage.import()).await?;
    report.step("features", stage.features()).await?;
    report.step("training", stage.first_model()).await?;
    report.step("pods", stage.settled()).await?;
    report.step("somebody on the page", stage.visit()).await?;
    if options.keep {
        return stage.keep(report).await;
    }
    if options.figures {
        return report.step("figures", stage.figures()).await;
    }
    report.step("nonsense", stage.nonsense()).await?;
    let whole = options.is_full_run();
    let long = Duration::from_secs(if whole { 12 } else { 3 });
    report.step("spike", stage.spike(long, whole)).await?;
    report.step("after it", stage.calm(2)).await?;
    report.step("new model", stage.new_model()).await?;
    report.step("damaged model", stage.damaged_model()).await?;
    if whole {
        report.step("diverging trainer", stage.diverging_trainer()).await?;
        report.step("new version", stage.new_version()).await?;
    }
    let raters = stage.begin_to_rate().await?;
    report.step("lost node", stage.lose_node(&raters)).await?;
    report.step("lost leader", stage.lose_leader(&raters)).await?;
    drop(raters);
    if whole {
        report.step("schedule", stage.schedule()).await?;
    }
    Ok(())
}
