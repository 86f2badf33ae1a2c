//! Five processes that write, and the times at which their commands are acknowledged.

use super::network::Network;
use crate::Outcome;
use crate::runtime::harness::{Cluster, POLL_INTERVAL, Role, SEEDS, poll};
use quorate_seams::sync::Mutex;
use rustix::process::Signal;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

const PROCESSES: usize = 5;
/// How long a cluster writes before the fault, and under its new leader.
const CALM: Duration = Duration::from_secs(3);

/// A command of a process has been acknowledged, while that had this role.
#[derive(Clone, Copy)]
struct Acknowledgement {
    at: Instant,
    role: Role,
}

/// The acknowledgements of each process, in order.
type Acknowledgements = [Vec<Acknowledgement>; PROCESSES];

pub(super) struct Recovery {
    /// The longest time for which one of the healthy processes had no command acknowledged.
    pub(super) longest_pause: Duration,
    /// The time until one of them had a command acknowledged as the leader.
    pub(super) handover: Duration,
}

pub(super) struct Writers {
    cluster: Cluster,
    pub(super) network: Network,
    acknowledgements: Arc<Mutex<Acknowledgements>>,
}

impl Writers {
    pub(super) async fn start(dir: &Path) -> Outcome<Self> {
        let network = Network::new(PROCESSES).await?;
        let mut cluster =
            Cluster::new("faulty-process", (0..PROCESSES).map(Network::address).collect(), dir)?;
        let acknowledgements = Arc::<Mutex<Acknowledgements>>::default();
        for host in 0..PROCESSES {
            let all = Arc::clone(&acknowledgements);
            let process =
                cluster.spawn(host, network.command(host).arg(std::env::current_exe()?))?;
            process.read_events(move |role| {
                all.lock()[host].push(Acknowledgement { at: Instant::now(), role });
            });
        }
        Ok(Self { cluster, network, acknowledgements })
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
            if roles.iter().filter(|role| **role != Role::Other).count() != SEEDS {
                return None;
            }
            roles.iter().position(|role| *role == Role::Leader)
        })
        .await
    }

    pub(super) async fn hang_disk(&mut self, host: usize) -> Outcome<()> {
        self.cluster.process(host)?.send(&"hang").await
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
        while let Some((_, process)) = self.cluster.processes.pop_first() {
            process.stop(Signal::KILL).await?;
        }
        Ok(())
    }

    async fn wait<T>(
        &self,
        fault: &str,
        find: impl Fn(&Acknowledgements) -> Option<T>,
    ) -> Outcome<T> {
        poll(fault, POLL_INTERVAL, async || Ok(find(&self.acknowledgements.lock()))).await
    }
}
