//! Starts the processes, and keeps the times at which their commands are acknowledged.

use super::network::Network;
use super::process::Role;
use crate::Outcome;
use quorate_runtime::Secret;
use quorate_seams::TaskSet;
use quorate_seams::sync::Mutex;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdout};
use tokio::time::{sleep, timeout};

const PROCESSES: usize = 5;
const VOTERS: usize = 3;
const WAIT_LIMIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a cluster writes before the fault, and under its new leader.
const CALM: Duration = Duration::from_secs(3);

/// A command of a process has been acknowledged, while that had this role.
#[derive(Clone, Copy)]
struct Acknowledgement {
    at: Instant,
    role: Role,
}

/// Those of each process, in order.
type Acknowledgements = [Vec<Acknowledgement>; PROCESSES];

pub(super) struct Recovery {
    /// The longest time for which one of the healthy processes had no command acknowledged.
    pub(super) longest_pause: Duration,
    /// The time until one of them had a command acknowledged as the leader.
    pub(super) handover: Duration,
}

pub(super) struct Cluster {
    processes: Vec<Child>,
    pub(super) network: Network,
    acknowledgements: Arc<Mutex<Acknowledgements>>,
    _readers: TaskSet,
    _dir: TempDir,
}

impl Cluster {
    pub(super) async fn start(dir: &Path) -> Outcome<Self> {
        let network = Network::new(PROCESSES).await?;
        let dir = tempfile::tempdir_in(dir)?;
        let secret = Secret::generate();
        let seeds: Vec<String> = (0..VOTERS).map(Network::address).collect();
        let acknowledgements = Arc::default();
        let readers = TaskSet::new();
        let mut processes = Vec::new();
        for host in 0..PROCESSES {
            let mut child = network
                .command(host)
                .arg(std::env::current_exe()?)
                .arg("faulty-process")
                .env("QUORATE_DATA_DIR", dir.path().join(host.to_string()))
                .env("QUORATE_ADDRESS", Network::address(host))
                .env("QUORATE_SEEDS", seeds.join(","))
                .env("QUORATE_SECRET", secret.expose())
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            let output = child.stdout.take().ok_or("a process has no output")?;
            readers.spawn(read(host, output, Arc::clone(&acknowledgements)));
            processes.push(child);
        }
        Ok(Self { processes, network, acknowledgements, _readers: readers, _dir: dir })
    }

    /// Waits until all processes have been writing for a while, and three of them vote. Returns the leader.
    pub(super) async fn settle(&self) -> Outcome<usize> {
        self.wait("the cluster does not settle", |all| {
            let mut roles = Vec::new();
            for acknowledgements in all {
                let last = acknowledgements.last()?;
                let changed = acknowledgements.iter().rfind(|it| it.role != last.role);
                if last.at - changed.unwrap_or(&acknowledgements[0]).at < CALM {
                    return None;
                }
                roles.push(last.role);
            }
            if roles.iter().filter(|role| **role != Role::Other).count() != VOTERS {
                return None;
            }
            roles.iter().position(|role| *role == Role::Leader)
        })
        .await
    }

    pub(super) async fn hang_disk(&mut self, host: usize) -> Outcome<()> {
        let input = self.processes[host].stdin.as_mut().ok_or("a process has no input")?;
        Ok(input.write_all(b"hang\n").await?)
    }

    /// Waits until all other processes have been writing for a while since one of them leads.
    pub(super) async fn recover(&self, victim: usize, fault: Instant) -> Outcome<Recovery> {
        self.wait("the others do not write under a new leader", |all| {
            let healthy = || (0..PROCESSES).filter(|host| *host != victim).map(|host| &all[host]);
            let leading = healthy().flatten().filter(|it| it.at > fault && it.role == Role::Leader);
            let led = leading.map(|it| it.at).min()?;
            if !healthy().all(|of_one| of_one.last().is_some_and(|last| last.at > led + CALM)) {
                return None;
            }
            let pairs = healthy().flat_map(|of_one| of_one.windows(2));
            let pauses =
                pairs.map(|pair| pair[1].at.saturating_duration_since(pair[0].at.max(fault)));
            Some(Recovery { longest_pause: pauses.max()?, handover: led - fault })
        })
        .await
    }

    /// Kills the processes, and waits until they no longer use their directories.
    pub(super) async fn stop(mut self) -> Outcome<()> {
        for process in &mut self.processes {
            process.kill().await?;
        }
        Ok(())
    }

    async fn wait<T>(
        &self,
        fault: &str,
        find: impl Fn(&Acknowledgements) -> Option<T>,
    ) -> Outcome<T> {
        let polls = async {
            loop {
                if let Some(found) = find(&self.acknowledgements.lock()) {
                    return found;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(WAIT_LIMIT, polls)
            .await
            .map_err(|_| format!("{fault} within {WAIT_LIMIT:?}").into())
    }
}

async fn read(host: usize, output: ChildStdout, all: Arc<Mutex<Acknowledgements>>) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        match serde_json::from_str(&line) {
            Ok(role) => all.lock()[host].push(Acknowledgement { at: Instant::now(), role }),
            Err(_) => eprintln!("process {host}: {line}"),
        }
    }
}
