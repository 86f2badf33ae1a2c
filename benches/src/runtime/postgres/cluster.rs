//! Three voters and an instance without a vote, each in a process of its own.

use super::load::Run;
use super::process::Request;
use crate::Outcome;
use quorate_runtime::Secret;
use quorate_seams::unused_loopback;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::{sleep, timeout};

const VOTERS: usize = 3;
const WAIT_LIMIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The instance that makes the calls.
#[derive(Clone, Copy)]
pub(super) enum Caller {
    Leader,
    NonVoter,
}

pub(super) struct Cluster {
    /// The voters come first.
    processes: Vec<Process>,
    dir: TempDir,
}

struct Process {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Caller {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Leader => "on the leader",
            Self::NonVoter => "without a vote",
        }
    }
}

impl Cluster {
    /// Returns once the cluster has this many users.
    pub(super) async fn start(dir: &Path, rows: u64) -> Outcome<Self> {
        let dir = tempfile::tempdir_in(dir)?;
        let addresses =
            Vec::from_iter(unused_loopback(VOTERS + 1)?.iter().map(ToString::to_string));
        let secret = Secret::generate();
        let mut processes = Vec::new();
        for (slot, address) in addresses.iter().enumerate() {
            let mut child = Command::new(std::env::current_exe()?)
                .arg("postgres-process")
                .env("QUORATE_DATA_DIR", dir.path().join(slot.to_string()))
                .env("QUORATE_ADDRESS", address)
                .env("QUORATE_SEEDS", addresses[..VOTERS].join(","))
                .env("QUORATE_SECRET", secret.expose())
                .env("QUORATE_MAY_VOTE", (slot < VOTERS).to_string())
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            let input = child.stdin.take().ok_or("a process has no input")?;
            let output = child.stdout.take().ok_or("a process has no output")?;
            processes.push(Process { child, input, output: BufReader::new(output).lines() });
        }
        let mut cluster = Self { processes, dir };
        cluster.process(Caller::Leader).await?.ask(Request::Fill(rows)).await?;
        // It answers once it has started.
        cluster.process(Caller::NonVoter).await?.ask(Request::Leads).await?;
        Ok(cluster)
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(|process| process.child.id()).collect()
    }

    pub(super) async fn pid(&mut self, caller: Caller) -> Outcome<u32> {
        Ok(self.process(caller).await?.child.id().ok_or("a process has ended")?)
    }

    pub(super) fn data_dir_of_a_voter(&self) -> PathBuf {
        self.dir.path().join("0")
    }

    /// The bytes that count towards the quota.
    pub(super) async fn used_quota(&mut self) -> Outcome<u64> {
        self.process(Caller::Leader).await?.ask(Request::UsedQuota).await
    }

    /// Returns the number of calls.
    pub(super) async fn run(&mut self, caller: Caller, run: Run) -> Outcome<u64> {
        self.process(caller).await?.ask(Request::Run(run)).await
    }

    /// Returns the number of jobs that these workers have done on the instance without a vote.
    pub(super) async fn work(&mut self, workers: usize, seconds: u64) -> Outcome<u64> {
        self.process(Caller::NonVoter).await?.ask(Request::Work { workers, seconds }).await
    }

    async fn process(&mut self, caller: Caller) -> Outcome<&mut Process> {
        let slot = match caller {
            Caller::Leader => {
                timeout(WAIT_LIMIT, self.leader()).await.map_err(|_| "there is no leader")??
            }
            Caller::NonVoter => VOTERS,
        };
        Ok(&mut self.processes[slot])
    }

    /// Waits until a process leads all voters.
    async fn leader(&mut self) -> Outcome<usize> {
        loop {
            for (slot, process) in self.processes[..VOTERS].iter_mut().enumerate() {
                if process.ask(Request::Leads).await? == VOTERS as u64 {
                    return Ok(slot);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Process {
    async fn ask(&mut self, request: Request) -> Outcome<u64> {
        self.input.write_all((serde_json::to_string(&request)? + "\n").as_bytes()).await?;
        Ok(self.output.next_line().await?.ok_or("a process has ended")?.parse()?)
    }
}
