//! Starts the processes, sets their load, and adds up their counts.

use super::message::{Counts, Load};
use super::process::SHARDS;
use crate::Outcome;
use futures::future::try_join_all;
use quorate_runtime::Secret;
use quorate_seams::unused_loopback;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::{sleep, timeout};

pub(super) const PROCESSES: usize = 5;
const SEEDS: usize = 3;
const WAIT_LIMIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long no grant may have changed in a cluster that has settled.
const CALM: Duration = Duration::from_secs(5);

pub(super) struct Cluster {
    processes: Vec<Process>,
    _dir: TempDir,
}

struct Process {
    _child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Cluster {
    /// Returns once the shards have owners, and stay with them.
    pub(super) async fn start(dir: &Path) -> Outcome<Self> {
        let dir = tempfile::tempdir_in(dir)?;
        let addresses: Vec<_> =
            unused_loopback(PROCESSES)?.iter().map(ToString::to_string).collect();
        let secret = Secret::generate();
        let mut processes = Vec::new();
        for (slot, address) in addresses.iter().enumerate() {
            let mut child = Command::new(std::env::current_exe()?)
                .arg("overload-process")
                .env("QUORATE_DATA_DIR", dir.path().join(slot.to_string()))
                .env("QUORATE_ADDRESS", address)
                .env("QUORATE_SEEDS", addresses[..SEEDS].join(","))
                .env("QUORATE_SECRET", secret.expose())
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            let input = child.stdin.take().ok_or("a process has no input")?;
            let output = child.stdout.take().ok_or("a process has no output")?;
            let output = BufReader::new(output).lines();
            processes.push(Process { _child: child, input, output });
        }
        let mut cluster = Self { processes, _dir: dir };
        let mut acquired = 0;
        let mut changed = Instant::now();
        let is_settled = |counts: &Counts| {
            if counts.acquired != acquired {
                acquired = counts.acquired;
                changed = Instant::now();
            }
            counts.acquired - counts.released == SHARDS as usize && changed.elapsed() >= CALM
        };
        cluster.wait("the shards do not settle", is_settled).await?;
        Ok(cluster)
    }

    pub(super) async fn set_load(&mut self, load: Load) -> Outcome<()> {
        self.ask(Some(load)).await.map(drop)
    }

    pub(super) async fn counts(&mut self) -> Outcome<Counts> {
        self.ask(None).await
    }

    pub(super) async fn wait(
        &mut self,
        fault: &str,
        mut holds: impl FnMut(&Counts) -> bool,
    ) -> Outcome<()> {
        let began = Instant::now();
        while !holds(&self.counts().await?) {
            if began.elapsed() > WAIT_LIMIT {
                return Err(fault.into());
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn ask(&mut self, load: Option<Load>) -> Outcome<Counts> {
        let answers = try_join_all(self.processes.iter_mut().map(|process| process.ask(load)));
        let all = timeout(WAIT_LIMIT, answers).await.map_err(|_| "a process does not answer")??;
        Ok(all.into_iter().fold(Counts::default(), Counts::merge))
    }
}

impl Process {
    async fn ask(&mut self, load: Option<Load>) -> Outcome<Counts> {
        self.input.write_all((serde_json::to_string(&load)? + "\n").as_bytes()).await?;
        let line = self.output.next_line().await?.ok_or("a process has ended")?;
        Ok(serde_json::from_str(&line)?)
    }
}
