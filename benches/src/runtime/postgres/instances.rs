//! Three voters and an instance without a vote, each in a process of its own.

use super::process::Request;
use crate::Outcome;
use crate::runtime::harness::{Cluster, SEEDS, this_program};
use std::path::{Path, PathBuf};

/// The instance that makes the calls.
#[derive(Clone, Copy)]
pub(super) enum Caller {
    Leader,
    NonVoter,
}

/// The voters are the seeds.
pub(super) struct Instances(Cluster);

impl Caller {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Leader => "on the leader",
            Self::NonVoter => "without a vote",
        }
    }
}

impl Instances {
    /// Returns once the cluster has this many users.
    pub(super) async fn start(dir: &Path, rows: u64) -> Outcome<Self> {
        let mut instances = Self(Cluster::on_loopback("postgres-process", SEEDS + 1, dir)?);
        for slot in 0..=SEEDS {
            instances
                .0
                .spawn(slot, this_program()?.env("QUORATE_MAY_VOTE", (slot < SEEDS).to_string()))?;
        }
        instances.ask(Caller::Leader, Request::Fill(rows)).await?;
        // The instance answers once it has started.
        instances.ask(Caller::NonVoter, Request::Leads).await?;
        Ok(instances)
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.0.processes.values().filter_map(|process| process.pid().ok()).collect()
    }

    pub(super) async fn pid(&mut self, caller: Caller) -> Outcome<u32> {
        let slot = self.slot(caller).await?;
        self.0.process(slot)?.pid()
    }

    pub(super) fn data_dir_of_a_voter(&self) -> PathBuf {
        self.0.data_dir(0)
    }

    pub(super) async fn ask(&mut self, caller: Caller, request: Request) -> Outcome<u64> {
        let slot = self.slot(caller).await?;
        self.0.process(slot)?.ask(&request).await
    }

    async fn slot(&mut self, caller: Caller) -> Outcome<usize> {
        match caller {
            Caller::Leader => self.0.leader(&Request::Leads).await,
            Caller::NonVoter => Ok(SEEDS),
        }
    }
}
