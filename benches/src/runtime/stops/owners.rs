//! Five processes that own shards, and the ways to stop and start them.

use super::ledger::{Ledger, Writes};
use super::process::{FAST_FAILOVER, SHARDS};
use crate::Outcome;
use crate::runtime::harness::{Cluster, Role, poll, this_program};
use quorate_seams::sync::Mutex;
use quorate_seams::unused_loopback;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(super) const PROCESSES: usize = 5;
/// Short, because it limits the precision of the measured times.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How long no owner and no role may have changed in a cluster that has settled.
const CALM: Duration = Duration::from_secs(2);

/// Where the successor of a process listens.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Address {
    New,
    Same,
}

/// What gets the shards of a killed process new owners before its lease ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Recovery {
    Restart,
    FastFailover,
}

pub(super) struct Owners {
    cluster: Cluster,
    recovery: Recovery,
    /// Empty, which counts as unset, until the seeds have founded the cluster.
    founder: String,
    ledger: Arc<Mutex<Ledger>>,
}

impl Owners {
    /// Returns once the shards have settled. Commands count from then on.
    pub(super) async fn start(dir: &Path) -> Outcome<Self> {
        Self::start_with(dir, Recovery::Restart).await
    }

    pub(super) async fn start_with(dir: &Path, recovery: Recovery) -> Outcome<Self> {
        let cluster = Cluster::on_loopback("runtime-process", PROCESSES, dir)?;
        let mut owners = Self { cluster, recovery, founder: String::new(), ledger: Arc::default() };
        (0..PROCESSES).try_for_each(|slot| owners.spawn(slot))?;
        owners.settle().await?;
        let state = std::fs::read(owners.cluster.data_dir(0).join("instance.json"))?;
        let state: serde_json::Value = serde_json::from_slice(&state)?;
        owners.founder = state["id"].as_str().ok_or("instance.json has no id")?.to_owned();
        owners.ledger.lock().writes = Writes::default();
        Ok(owners)
    }

    pub(super) fn writes(&self) -> Writes {
        self.ledger.lock().writes
    }

    pub(super) fn slots_of(&self, role: Role) -> Vec<usize> {
        let ledger = self.ledger.lock();
        (0..PROCESSES).filter(|slot| ledger.roles.get(slot) == Some(&role)).collect()
    }

    /// Stops a process in order, and returns when it has started again.
    pub(super) async fn restart(&mut self, slot: usize) -> Outcome<()> {
        self.terminate(slot).await?;
        self.start_process(slot).await
    }

    /// Like [`restart`](Self::restart), with an empty disk.
    pub(super) async fn replace(&mut self, slot: usize, address: Address) -> Outcome<()> {
        self.terminate(slot).await?;
        std::fs::remove_dir_all(self.cluster.data_dir(slot))?;
        if address == Address::New {
            self.cluster.addresses[slot] = unused_loopback(1)?[0].to_string();
        }
        self.start_process(slot).await
    }

    /// Kills a process and starts it again. Returns the time until every shard has an owner.
    pub(super) async fn crash(&mut self, slot: usize) -> Outcome<Duration> {
        let killed = Instant::now();
        self.stop(slot, Signal::KILL).await?;
        if self.recovery == Recovery::Restart {
            self.spawn(slot)?;
        }
        self.wait("shards have no owner", |ledger| ledger.owners.len() == SHARDS as usize).await?;
        let gap = killed.elapsed();
        if self.recovery == Recovery::FastFailover {
            self.spawn(slot)?;
        }
        Ok(gap)
    }

    /// Waits until the shards are spread evenly and stay. Returns the slot of each.
    pub(super) async fn settle(&self) -> Outcome<BTreeMap<u32, usize>> {
        self.wait("the shards do not settle", |ledger| {
            let share = |slot| ledger.owners.values().filter(|owner| **owner == slot).count();
            let is_even = (0..PROCESSES).all(|slot| share(slot) == SHARDS as usize / PROCESSES);
            is_even && ledger.changed.is_some_and(|changed| changed.elapsed() >= CALM)
        })
        .await?;
        Ok(self.ledger.lock().owners.clone())
    }

    async fn start_process(&mut self, slot: usize) -> Outcome<()> {
        self.spawn(slot)?;
        self.wait("a process does not start", |ledger| ledger.roles.contains_key(&slot)).await
    }

    fn spawn(&mut self, slot: usize) -> Outcome<()> {
        let mut program = this_program()?;
        program.env("QUORATE_FOUNDER", &self.founder);
        program.envs((self.recovery == Recovery::FastFailover).then_some((FAST_FAILOVER, "1")));
        let ledger = Arc::clone(&self.ledger);
        self.cluster
            .spawn(slot, &mut program)?
            .read_events(move |event| ledger.lock().record(slot, event));
        Ok(())
    }

    async fn terminate(&mut self, slot: usize) -> Outcome<()> {
        let status = self.stop(slot, Signal::TERM).await?;
        if !status.success() {
            return Err(self.failure(&format!("a process has ended with {status}")));
        }
        Ok(())
    }

    async fn stop(&mut self, slot: usize, signal: Signal) -> Outcome<ExitStatus> {
        let process = self.cluster.processes.remove(&slot).ok_or("the slot has no process")?;
        let status =
            process.stop(signal).await.map_err(|error| self.failure(&error.to_string()))?;
        self.ledger.lock().forget(slot);
        Ok(status)
    }

    async fn wait(&self, fault: &str, holds: impl Fn(&Ledger) -> bool) -> Outcome<()> {
        let polls =
            poll(fault, POLL_INTERVAL, async || Ok(holds(&self.ledger.lock()).then_some(())));
        polls.await.map_err(|error| self.failure(&error.to_string()))
    }

    fn failure(&self, fault: &str) -> crate::Failure {
        let Writes { failed, all, .. } = self.writes();
        format!("{fault}; {failed} of {all} commands have failed").into()
    }
}
