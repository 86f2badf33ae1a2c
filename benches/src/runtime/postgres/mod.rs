//! `quorate-bench runtime postgres`: the same loads on tables and on PostgreSQL, in turn.
//!
//! A figure is the CPU time of all processes of one side for one call, less what they take at rest.

mod cpu;
mod instances;
mod load;
pub(super) mod process;
mod server;
mod shop;
pub(super) mod sizes;

use crate::{Outcome, figure};
use cpu::Meter;
use instances::{Caller, Instances};
use load::{LOADS, Run};
use process::Request;
use server::Servers;
use std::path::{Path, PathBuf};

const IDLE_WORKERS: usize = 256;

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Options {
    /// The directory with PostgreSQL's programs.
    #[arg(long, value_name = "DIR", default_value = "/usr/lib/postgresql/15/bin")]
    postgres_bin: PathBuf,
    /// The size of the table that `postgres` reads.
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(100..))]
    postgres_rows: u64,
    /// Runs only the loads of `postgres` whose names contain this.
    #[arg(long, value_name = "TEXT", default_value = "")]
    postgres_loads: String,
    /// How long each load of `postgres` runs.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    postgres_seconds: u64,
}

pub(super) async fn run(options: &Options, rounds: usize, dir: &Path) -> Outcome<()> {
    let rows = options.postgres_rows;
    let servers = Servers::start(&options.postgres_bin, dir, rows).await?;
    let mut instances = Instances::start(dir, rows).await?;
    let their_meter = Meter::at_rest(servers.pids()).await?;
    let our_meter = Meter::at_rest(instances.pids()).await?;
    for (load, callers) in LOADS {
        let name = format!("{}, {}", load.name(), figure::counted(callers, "caller"));
        if !name.contains(&options.postgres_loads) {
            continue;
        }
        let run = Run { load, callers, rows, seconds: options.postgres_seconds };
        let mut theirs = Vec::new();
        let mut ours = [(Caller::Leader, Vec::new()), (Caller::NonVoter, Vec::new())];
        for _ in 0..rounds {
            theirs.push(their_meter.micros_per_call(servers.run(run)).await?);
            for (caller, micros) in &mut ours {
                micros.push(
                    our_meter.micros_per_call(instances.ask(*caller, Request::Run(run))).await?,
                );
            }
        }
        figure::print(format!("{name}, PostgreSQL: CPU"), "us", &theirs);
        for (caller, micros) in ours {
            let name = format!("{name}, {}", caller.name());
            let ratios = micros.iter().zip(&theirs).map(|(ours, theirs)| ours / theirs);
            figure::print(format!("{name}: CPU"), "us", &micros);
            figure::print(format!("{name}: to PostgreSQL"), "times", Vec::from_iter(ratios));
        }
    }
    if "idle workers".contains(&options.postgres_loads) {
        idle_workers(&mut instances, &our_meter, options.postgres_seconds, rounds).await?;
    }
    Ok(())
}

/// What a job costs beside many idle workers, in turn with one. PostgreSQL has no part in it.
async fn idle_workers(
    instances: &mut Instances,
    meter: &Meter,
    seconds: u64,
    rounds: usize,
) -> Outcome<()> {
    let work = |workers| Request::Work { workers, seconds };
    let mut lone = Vec::new();
    let mut ratios = Vec::new();
    for _ in 0..rounds {
        let one = meter.micros_per_call(instances.ask(Caller::NonVoter, work(1))).await?;
        let many =
            meter.micros_per_call(instances.ask(Caller::NonVoter, work(IDLE_WORKERS))).await?;
        lone.push(one);
        ratios.push(many / one);
    }
    figure::print("a job with one worker: CPU", "us", lone);
    figure::print(
        format!("a job with {IDLE_WORKERS} idle workers: to one worker"),
        "times",
        ratios,
    );
    Ok(())
}
