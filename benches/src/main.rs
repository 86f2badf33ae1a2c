//! Measures each promised figure and prints it beside its target. `quorate-bench --help` lists the
//! benches.
//!
//! Every figure is measured several times; the table shows the median and the range. Other programs
//! may run on the same machine, so compare ratios rather than absolute values.

#![allow(clippy::disallowed_methods, reason = "benches measure real time")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "benches print their tables")]
#![cfg_attr(not(feature = "cluster"), allow(dead_code, reason = "the other benches use it"))]

#[cfg(feature = "api")]
mod api;
#[cfg(feature = "api")]
mod cluster;
#[cfg(feature = "cluster")]
mod dashboard;
#[cfg(feature = "cluster")]
mod exec;
mod figure;
#[cfg(feature = "cluster")]
mod idle;
#[cfg(feature = "api")]
mod join;
#[cfg(feature = "cluster")]
mod net;
#[cfg(feature = "cluster")]
mod planes;
#[cfg(feature = "cluster")]
mod pods;
mod report;
#[cfg(feature = "scale")]
mod scale;
#[cfg(feature = "scale")]
mod showcase;
mod store;
mod usage;

use clap::{Parser, Subcommand};
use quorate_metrics::{Progress, draw_progress};
use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

/// How long to wait at the end for blocking calls.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The same allocator as in the server, so that figures from this process are comparable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// An error that ends a bench.
type Failure = Box<dyn Error + Send + Sync>;
type Outcome<T> = Result<T, Failure>;

/// Measures what is promised, and prints each figure beside its target. Without a command: the
/// control plane, and pods as processes.
#[derive(Debug, Parser)]
#[command(name = "quorate-bench", version = quorate_version::VERSION, args_override_self = true)]
#[cfg_attr(not(feature = "cluster"), command(after_help = "The feature `cluster` adds benches."))]
struct Arguments {
    #[command(subcommand)]
    bench: Option<Bench>,
}

#[derive(Debug, Subcommand)]
enum Bench {
    /// The store compared with a real etcd.
    Store(store::Options),
    /// A control plane with thousands of simulated nodes.
    #[cfg(feature = "scale")]
    Scale(scale::Options),
    /// The API server of mini-kube.
    #[cfg(feature = "api")]
    Api(api::Options),
    /// Servers that join a cluster with a token.
    #[cfg(feature = "api")]
    Join,
    /// Services, DNS and Ingresses between pods with networks of their own.
    #[cfg(feature = "cluster")]
    Net(net::Options),
    /// One executor, or the agent, without a cluster.
    #[cfg(feature = "cluster")]
    Exec { subject: exec::Subject },
    /// The dashboard in a headless Chromium.
    #[cfg(feature = "cluster")]
    Dashboard,
    /// The movie recommender under load.
    #[cfg(feature = "scale")]
    Showcase,
    /// The latest figures of all benches as a page, bench-report.html; measures nothing.
    Report { file: Option<String> },
}

fn main() -> ExitCode {
    #[cfg(feature = "scale")]
    quorate::maybe_shim();
    let done = match Arguments::try_parse() {
        Ok(Arguments { bench: Some(Bench::Report { file }) }) => report::run(file.as_slice()),
        Ok(Arguments { bench }) => run(bench).map_err(|error| error as Box<dyn Error>),
        Err(error) => {
            return ExitCode::from(u8::from(error.print().is_err() || error.use_stderr()));
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(bench: Option<Bench>) -> Outcome<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let _progress = match &bench {
        // Its parts show their own.
        #[cfg(feature = "scale")]
        Some(Bench::Scale(options)) if !options.is_part => None,
        // It has one process per pod.
        #[cfg(feature = "cluster")]
        Some(Bench::Net(_)) => None,
        _ => Some((draw_progress(), Progress::new("measuring"))),
    };
    let done = match bench {
        Some(Bench::Store(options)) => runtime.block_on(store::run(options)),
        #[cfg(feature = "scale")]
        Some(Bench::Scale(options)) => runtime.block_on(scale::run(options)),
        #[cfg(feature = "api")]
        Some(Bench::Api(options)) => runtime.block_on(api::run(options)),
        #[cfg(feature = "api")]
        Some(Bench::Join) => runtime.block_on(join::run()),
        #[cfg(feature = "cluster")]
        Some(Bench::Net(options)) => runtime.block_on(net::run(options)),
        #[cfg(feature = "cluster")]
        Some(Bench::Exec { subject }) => runtime.block_on(exec::run(subject)),
        #[cfg(feature = "cluster")]
        Some(Bench::Dashboard) => runtime.block_on(dashboard::run()),
        #[cfg(feature = "scale")]
        Some(Bench::Showcase) => runtime.block_on(showcase::run()),
        #[cfg(feature = "cluster")]
        None => runtime.block_on(control_plane()),
        _ => Err("name a bench: see 'quorate-bench --help'".into()),
    };
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    done
}

/// The named scenarios, with `all` replaced by what it stands for.
fn expand<'n>(names: &'n [String], all: &[&'n str]) -> Vec<&'n str> {
    names.iter().flat_map(|name| if name == "all" { all.to_vec() } else { vec![&**name] }).collect()
}

/// The benches that run if none is named.
#[cfg(feature = "cluster")]
async fn control_plane() -> Outcome<()> {
    figure::Figure::heading();
    planes::ready().await?.print();
    cluster::single_member_ready().await?.print();
    cluster::three_member_cluster_ready().await?.print();
    for figure in pods::create_to_running().await? {
        figure.print();
    }
    cluster::writes_resume().await?.print();
    for figure in idle::control_plane().await? {
        figure.print();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn help_names_each_bench_once() {
        Arguments::command().debug_assert();
        let help = Arguments::command().render_help().to_string();
        for name in Arguments::command().get_subcommands().map(clap::Command::get_name) {
            let lines = help.lines().filter(|line| line.starts_with(&format!("  {name} ")));
            assert_eq!(lines.count(), 1, "{name}: {help}");
        }
    }
}
