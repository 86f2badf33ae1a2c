//! The cost of processes: a start by an agent with much memory, many starts, the shim of each pod,
//! and the time until an exit is reported.

use super::task::{end, start, task, with_p99};
use crate::Outcome;
use crate::figure::Figure;
use futures::StreamExt;
use quorate::executor::{Executor, Observed, TaskSpec};
use quorate::process::{ProcessExecutor, ProcessOptions};
use quorate::seams::Seams;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const STARTS: usize = 300;
const CONCURRENCY: usize = 16;
const PODS: usize = 100;
/// Memory of the agent during the measurement. If starting a task copied the agent's page tables,
/// it would show.
const BALLAST: usize = 1 << 30;

struct Fixture {
    dir: tempfile::TempDir,
    executor: Arc<ProcessExecutor>,
}

impl Fixture {
    fn new() -> Outcome<Self> {
        let dir = tempfile::tempdir()?;
        let options = ProcessOptions::new(dir.path().join("run"));
        Ok(Self { executor: ProcessExecutor::new(options, Seams::system())?, dir })
    }

    fn task(&self) -> TaskSpec {
        let mut spec = task(self.dir.path(), "file:///bin/sleep");
        spec.args = vec!["100000".to_owned()];
        spec
    }

    /// Milliseconds from an assignment to a running program.
    async fn starts(&self) -> Outcome<Vec<f64>> {
        let mut values = Vec::new();
        for _ in 0..STARTS {
            let (spec, begin) = (self.task(), Instant::now());
            start(&*self.executor, &spec).await?;
            values.push(begin.elapsed().as_secs_f64() * 1e3);
            end(&*self.executor, &spec).await?;
        }
        Ok(values)
    }

    /// Starts per second, with some at the same time.
    async fn rate(&self) -> Outcome<f64> {
        let specs: Vec<TaskSpec> = (0..STARTS).map(|_| self.task()).collect();
        let begin = Instant::now();
        let starting = specs.iter().map(|spec| start(&*self.executor, spec));
        let started: Vec<_> =
            futures::stream::iter(starting).buffer_unordered(CONCURRENCY).collect().await;
        let took = begin.elapsed();
        started.into_iter().collect::<Outcome<()>>()?;
        for spec in &specs {
            end(&*self.executor, spec).await?;
        }
        let count = u32::try_from(STARTS)?;
        Ok(f64::from(count) / took.as_secs_f64())
    }

    /// Private memory of the shims in KiB per pod.
    async fn shims(&self) -> Outcome<f64> {
        let specs: Vec<TaskSpec> = (0..PODS).map(|_| self.task()).collect();
        for spec in &specs {
            start(&*self.executor, spec).await?;
        }
        sleep(Duration::from_secs(1)).await;
        let all = private_kib(self.dir.path())?;
        for spec in &specs {
            end(&*self.executor, spec).await?;
        }
        Ok(all / f64::from(u32::try_from(PODS)?))
    }

    /// Milliseconds from an external kill until the executor reports the exit.
    async fn ends(&self) -> Outcome<Vec<f64>> {
        let mut events = self.executor.events();
        let mut values = Vec::new();
        for _ in 0..PODS {
            let spec = self.task();
            start(&*self.executor, &spec).await?;
            let Observed::Running(started) = self.executor.observe(&spec.id).await else {
                return Err("a task does not run".into());
            };
            let pid = started.pid.ok_or("a process without an id")?.to_string();
            let begin = Instant::now();
            Command::new("kill").args(["-KILL", &pid]).status()?;
            while !matches!(self.executor.observe(&spec.id).await, Observed::Exited(_)) {
                events.next().await.ok_or("no more events")?;
            }
            values.push(begin.elapsed().as_secs_f64() * 1e3);
            end(&*self.executor, &spec).await?;
        }
        Ok(values)
    }
}

/// Private memory of all shims that were started for this directory.
fn private_kib(dir: &Path) -> Outcome<f64> {
    let mut all = 0.0;
    for entry in std::fs::read_dir("/proc")? {
        let process = entry?.path();
        // Processes may end while this reads their files.
        let line = std::fs::read(process.join("cmdline")).unwrap_or_default();
        let line = String::from_utf8_lossy(&line).into_owned();
        if !line.contains("quorate-shim") || !line.contains(&*dir.to_string_lossy()) {
            continue;
        }
        let maps = std::fs::read_to_string(process.join("smaps_rollup")).unwrap_or_default();
        let private = maps.lines().filter_map(|line| line.strip_prefix("Private_"));
        let amounts =
            private.filter_map(|line| line.split_whitespace().nth(1)?.parse::<f64>().ok());
        all += amounts.sum::<f64>();
    }
    Ok(all)
}

/// Runs all measurements and prints each figure as soon as it is known.
pub(crate) async fn run() -> Outcome<()> {
    Figure::heading();
    let place = Fixture::new()?;
    let print = |figures: [Figure; 2]| figures.into_iter().for_each(Figure::print);
    let ballast = vec![1_u8; BALLAST];
    let names = ["assignment to running, agent with 1 GiB", "the same, p99"];
    print(with_p99(names, "ms", ["p50 <= 10 ms", "p99 <= 40 ms"], place.starts().await?));
    drop(std::hint::black_box(ballast));
    let rate = vec![place.rate().await?];
    Figure { name: "starts, 16 abreast", unit: "/s", target: ">= 150 /s", values: rate }.print();
    let shims = vec![place.shims().await?];
    let name = "memory of a pod's shim";
    Figure { name, unit: "KiB", target: "<= 1536 KiB", values: shims }.print();
    let names = ["killed to known", "the same, p99"];
    print(with_p99(names, "ms", ["", "p99 <= 100 ms"], place.ends().await?));
    Ok(())
}
