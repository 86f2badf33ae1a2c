//! `quorate-bench runtime workloads`: the same processes as a workload and as a job of Nomad, in turn.

mod nomad;
pub(super) mod process;
mod tree;

use super::harness::{Cluster, this_program};
use crate::{Outcome, figure};
use nomad::Nomad;
use process::{DIR, Request};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tree::Tree;

/// The instances of each side.
const MACHINES: usize = 3;
const PROGRAM: &str = "/bin/sleep";
const ARGUMENT: &str = "3600";
/// How long the use at rest is measured, after as much time to settle.
const REST: Duration = Duration::from_secs(3);
/// The time for the reports of the last processes.
const AFTERMATH: Duration = Duration::from_secs(2);
/// How long nothing may be written.
const QUIET: Duration = Duration::from_secs(15);
const SINGLE_STARTS: usize = 15;

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Options {
    /// Nomad's program, which `workloads` then runs in turn. That needs root.
    #[arg(long, value_name = "PROGRAM")]
    nomad: Option<PathBuf>,
    /// How many processes `workloads` starts.
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    processes: u32,
}

pub(super) async fn run(options: &Options, rounds: usize, dir: &Path) -> Outcome<()> {
    let count = options.processes;
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    let mut writes = Vec::new();
    let mut singles = Vec::new();
    for _ in 0..rounds {
        let dir = tempfile::tempdir_in(dir)?;
        let tree = Tree::new()?;
        let mut cluster = Cluster::on_loopback("workloads-process", MACHINES, dir.path())?;
        for slot in 0..MACHINES {
            cluster.spawn(
                slot,
                this_program()?.env(DIR, dir.path().join(format!("machine-{slot}"))),
            )?;
        }
        let slot = cluster.leader(&Request::Leads).await?;
        let leader = cluster.process(slot)?;
        ours.push(cpu_to_start(&tree, count, leader.ask::<f64>(&Request::Apply(count))).await?);
        sleep(REST * 2).await;
        let before = leader.ask::<f64>(&Request::Revision).await?;
        sleep(QUIET).await;
        writes.push(leader.ask::<f64>(&Request::Revision).await? - before);
        leader.ask::<f64>(&Request::Remove).await?;
        for _ in 0..SINGLE_STARTS {
            singles.push((
                leader.ask::<f64>(&Request::Single).await?,
                leader.ask::<f64>(&Request::Bare).await?,
            ));
        }
        drop((cluster, tree));

        if let Some(program) = &options.nomad {
            let tree = Tree::new()?;
            let nomad = Nomad::start(program, dir.path()).await?;
            let measured = cpu_to_start(&tree, count, nomad.run(count)).await;
            nomad.clear(&tree).await?;
            theirs.push(measured?);
        }
    }
    let name = format!("place and start {count} processes on three instances");
    let ratios = Vec::from_iter(ours.iter().zip(&theirs).map(|(ours, theirs)| ours / theirs));
    figure::print(format!("{name}: CPU"), "s", &ours);
    figure::print(format!("{name}, Nomad: CPU"), "s", &theirs);
    figure::print(format!("{name}: to Nomad"), "times", ratios);
    let column = |of: fn(&(f64, f64)) -> f64| Vec::from_iter(singles.iter().map(of));
    figure::print("one replica, from apply to running", "ms", column(|it| it.0));
    figure::print("a bare start and one put", "ms", column(|it| it.1));
    figure::print("one replica: to a bare start and one put", "times", column(|it| it.0 / it.1));
    figure::print(format!("writes in {QUIET:?} at rest, with {count} replicas"), "writes", writes);
    Ok(())
}

/// The CPU seconds of all processes of a side until its programs run, less what the side takes at rest.
async fn cpu_to_start<T>(
    tree: &Tree,
    count: u32,
    start: impl Future<Output = Outcome<T>>,
) -> Outcome<f64> {
    sleep(REST).await;
    let idle = tree.cpu_seconds()?;
    sleep(REST).await;
    let before = tree.cpu_seconds()?;
    let began = Instant::now();
    start.await?;
    tree.wait_for_programs(count).await?;
    sleep(AFTERMATH).await;
    let at_rest = (before - idle) * began.elapsed().div_duration_f64(REST);
    Ok(tree.cpu_seconds()? - before - at_rest)
}
