//! `quorate-bench runtime`: tables and placement.

mod calls;
mod faults;
mod harness;
mod inserts;
mod lookups;
mod overload;
mod ownership;
mod planning;
mod postgres;
mod stops;
mod users;
mod workloads;

pub(crate) use faults::process::run as run_faulty_process;
pub(crate) use overload::process::run as run_overload_process;
pub(crate) use postgres::process::run as run_postgres_process;
pub(crate) use stops::process::run as run_process;
pub(crate) use workloads::process::run as run_workloads_process;

use crate::Outcome;
use clap::ValueEnum;
use std::path::PathBuf;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Scenario {
    /// Lookups by key, range and index in a large table and in a small one.
    Lookups,
    /// Inserts with one index on three members.
    Inserts,
    /// Queries and commands, in turn with PostgreSQL. It runs only if it is named.
    Postgres,
    /// The memory and the disk of instances, without rows and with many.
    Sizes,
    /// Plans for 100,000 shards on 500 instances.
    Planning,
    /// How long a shard has no owner, in a planned move and after a kill.
    Ownership,
    /// The CPU of a planned move in a drain of 10,000 items, and of their first placing.
    Moves,
    /// The CPU of calls, in turn with unary calls of tonic over TLS.
    Calls,
    /// How long shards have no owner after `kill -9`, with `fast_failover`.
    Failover,
    /// Writes and traffic of an idle cluster, with 100 shards and with 100,000.
    Rest,
    /// Acknowledged commands of five processes at 2 and 10 times the capacity.
    Overload,
    /// Elections and lost grants in five minutes at full load, with all cores busy.
    Saturation,
    /// Five processes under writes restart in order, with their disks.
    Restarts,
    /// The same with empty disks and new addresses.
    Rollout,
    /// The same with empty disks and the former addresses.
    Replacement,
    /// How long writes pause when the leader is half broken. It needs root, and runs only if it is named.
    Faults,
    /// How long shards have no owner after `kill -9` and an immediate restart.
    Crashes,
    /// What it costs to place and start processes, in turn with Nomad. It runs only if it is named.
    Workloads,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure; by default everything but `postgres`, `faults` and `workloads`.
    scenarios: Vec<Scenario>,
    /// How often to measure.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    /// The size of the large table of `lookups` and `sizes`.
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    rows: u64,
    /// The program of benches/hiqlite, which `inserts` then runs in turn.
    #[arg(long, value_name = "PROGRAM")]
    hiqlite: Option<PathBuf>,
    #[command(flatten)]
    postgres: postgres::Options,
    #[command(flatten)]
    workloads: workloads::Options,
    /// The directory for all data.
    #[arg(long, env = "BENCH_DIR", default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

pub(crate) async fn run(options: Options) -> Outcome<()> {
    let chosen = &options.scenarios[..];
    for scenario in if chosen.is_empty() { Scenario::value_variants() } else { chosen } {
        match scenario {
            Scenario::Lookups => lookups::run(&options).await?,
            Scenario::Inserts => inserts::run(&options).await?,
            Scenario::Postgres if chosen.is_empty() => {}
            Scenario::Postgres => {
                postgres::run(&options.postgres, options.rounds, &options.dir).await?;
            }
            Scenario::Sizes => postgres::sizes::run(options.rows, &options.dir).await?,
            Scenario::Planning => planning::run(&options)?,
            Scenario::Ownership => ownership::run(&options).await?,
            Scenario::Moves => ownership::moves(&options).await?,
            Scenario::Calls => calls::run(&options).await?,
            Scenario::Failover => stops::failover(&options).await?,
            Scenario::Rest => ownership::rest(&options).await?,
            Scenario::Overload => overload::overload(&options).await?,
            Scenario::Saturation => overload::saturation(&options).await?,
            Scenario::Restarts => stops::restarts(&options).await?,
            Scenario::Rollout => stops::rollout(&options).await?,
            Scenario::Replacement => stops::replacement(&options).await?,
            Scenario::Faults if chosen.is_empty() => {}
            Scenario::Faults => faults::run(&options).await?,
            Scenario::Crashes => stops::crashes(&options).await?,
            Scenario::Workloads if chosen.is_empty() => {}
            Scenario::Workloads => {
                workloads::run(&options.workloads, options.rounds, &options.dir).await?;
            }
        }
    }
    Ok(())
}
