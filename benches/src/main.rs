//! Measures each promised figure and prints it beside its target. `quorate-bench --help` lists the
//! benches.
//!
//! Every figure is measured several times; the table shows the median and the range. Other programs
//! may run on the same machine, so compare ratios rather than absolute values.

#[cfg(feature = "api")]
mod api;
#[cfg(feature = "scale")]
#[cfg_attr(
    not(feature = "cluster"),
    allow(dead_code, reason = "benches of other features use the rest")
)]
mod cluster;
#[cfg(feature = "cluster")]
mod dashboard;
#[cfg(feature = "cluster")]
mod exec;
#[cfg(feature = "scale")]
#[cfg_attr(
    not(feature = "cluster"),
    allow(dead_code, reason = "benches of other features use the rest")
)]
mod figure;
#[cfg(feature = "scale")]
#[cfg_attr(
    not(feature = "cluster"),
    allow(dead_code, reason = "benches of other features use the rest")
)]
mod idle;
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

use quorate_metrics::{Progress, show_progress};
use std::error::Error;
use std::fmt::Write;
use std::process::ExitCode;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// How long to wait at the end for blocking calls.
const LINGER: Duration = Duration::from_secs(5);

/// The same allocator as in the server, so that figures from this process are comparable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Outcome = Result<(), Box<dyn Error>>;

/// A bench, which the first argument selects.
struct Bench {
    name: &'static str,
    /// The arguments that may follow the name.
    arguments: &'static str,
    about: &'static str,
    run: fn(&Runtime, &[String]) -> Outcome,
}

/// The benches that were compiled into this program.
static BENCHES: &[Bench] = &[
    Bench {
        name: "store",
        arguments: "put|range|mixed|watch|lease|restart|large-list|soak|large|all… [--quick] [--rounds N] \
[--seconds N] [--keys N] [--connections N] [--dir DIR] [--ours-only] [--grpc-only]",
        about: "the store compared with a real etcd",
        run: |runtime, words| {
            runtime.block_on(store::run(words)).map_err(|error| error as Box<dyn Error>)
        },
    },
    #[cfg(feature = "scale")]
    Bench {
        name: "scale",
        arguments: "[SCENARIO…] [--nodes N] [--pods N] [--divide N] [--seconds N] [--limit SECONDS] [--dir DIR]",
        about: "a control plane with thousands of simulated nodes; docs/operations/scale.md lists the scenarios",
        run: |runtime, words| runtime.block_on(scale::run(words)),
    },
    #[cfg(feature = "api")]
    Bench {
        name: "api",
        arguments: "[ready|overhead|requests|events|watch|list|greedy…] [--minutes N]",
        about: "the API server of mini-kube",
        run: |runtime, words| {
            runtime.block_on(api::run(words)).map_err(|error| error as Box<dyn Error>)
        },
    },
    #[cfg(feature = "cluster")]
    Bench {
        name: "net",
        arguments: "services|many|change|dns|ingress|idle|all… [--quick]",
        about: "Services, names and Ingresses between pods with networks of their own",
        run: |runtime, words| runtime.block_on(net::run(words)),
    },
    #[cfg(feature = "cluster")]
    Bench {
        name: "exec",
        arguments: "process|docker|wasm|agent",
        about: "one executor, or the agent, without a cluster",
        run: |runtime, words| runtime.block_on(exec::run(words)),
    },
    #[cfg(feature = "cluster")]
    Bench {
        name: "dashboard",
        arguments: "",
        about: "the dashboard in a headless Chromium",
        run: |runtime, _| {
            runtime.block_on(dashboard::run()).map_err(|error| error as Box<dyn Error>)
        },
    },
    #[cfg(feature = "scale")]
    Bench {
        name: "showcase",
        arguments: "",
        about: "the movie recommender under load",
        run: |runtime, _| runtime.block_on(showcase::run()),
    },
    Bench {
        name: "report",
        arguments: "[FILE]",
        about: "the latest figures of all benches as a page, bench-report.html; measures nothing",
        run: |_, words| report::run(words),
    },
];

#[allow(clippy::print_stderr, reason = "it is what there is to say")]
fn main() -> ExitCode {
    #[cfg(feature = "scale")]
    quorate::maybe_shim();
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Outcome {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let first = words.split_first().map(|(name, rest)| (name.as_str(), rest));
    let (name, rest) = first.unwrap_or_default();
    if name == "help" || words.iter().any(|word| word == "--help" || word == "-h") {
        print_help();
        return Ok(());
    }
    let bench = BENCHES.iter().find(|bench| bench.name == name);
    if bench.is_none() && !name.is_empty() {
        return Err(format!("there is no bench {name:?} here\n\n{}", help()).into());
    }
    let runtime = Builder::new_multi_thread().enable_all().build()?;
    // `scale` shows more detail itself, and `net` has one process per pod.
    let waits = !matches!(name, "report" | "scale" | "net");
    let _shown = waits.then(|| (show_progress(), Progress::new("measuring")));
    let done = match bench {
        Some(bench) => (bench.run)(&runtime, rest),
        None => control_plane(&runtime),
    };
    runtime.shutdown_timeout(LINGER);
    done
}

#[allow(clippy::print_stdout, reason = "it was asked for")]
fn print_help() {
    print!("{}", help());
}

fn help() -> String {
    let mut help =
        "Measures what is promised, and prints each figure beside its target.\n\n".to_owned();
    if cfg!(feature = "cluster") {
        help += "quorate-bench\n    the control plane, and pods as processes\n";
    }
    for Bench { name, arguments, about, .. } in BENCHES {
        let space = if arguments.is_empty() { "" } else { " " };
        let _ = writeln!(help, "quorate-bench {name}{space}{arguments}\n    {about}");
    }
    if !cfg!(feature = "cluster") {
        help += "\nThe package's feature `cluster` adds the other benches.\n";
    }
    help
}

/// The benches that run if none is named.
#[cfg(feature = "cluster")]
fn control_plane(runtime: &Runtime) -> Outcome {
    runtime.block_on(first_figures())
}

#[cfg(not(feature = "cluster"))]
fn control_plane(_: &Runtime) -> Outcome {
    Err(help().into())
}

#[cfg(feature = "cluster")]
async fn first_figures() -> Outcome {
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

    #[test]
    fn help_names_each_bench_once() {
        let help = help();
        for Bench { name, .. } in BENCHES {
            let lines = help.lines().filter(|line| line.split(' ').nth(1) == Some(*name));
            assert_eq!(lines.count(), 1, "{name}: {help}");
        }
    }
}
