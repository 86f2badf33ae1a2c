//! The processes of one cluster. Each has a slot, with an address and a data directory that a successor takes over.

use super::process::Process;
use super::{POLL_INTERVAL, poll};
use crate::Outcome;
use quorate_runtime::Secret;
use quorate_seams::unused_loopback;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tokio::process::Command;

/// The first slots are the seeds. As many processes vote.
pub(crate) const SEEDS: usize = 3;

/// Dropping a cluster kills its processes and deletes their data.
pub(crate) struct Cluster {
    pub(crate) processes: BTreeMap<usize, Process>,
    pub(crate) addresses: Vec<String>,
    subcommand: &'static str,
    secret: Secret,
    dir: TempDir,
}

pub(crate) fn this_program() -> Outcome<Command> {
    Ok(Command::new(std::env::current_exe()?))
}

impl Cluster {
    /// A cluster with a slot for each address, and no process yet. Its data is below `dir`.
    pub(crate) fn new(
        subcommand: &'static str,
        addresses: Vec<String>,
        dir: &Path,
    ) -> Outcome<Self> {
        let dir = tempfile::tempdir_in(dir)?;
        Ok(Self {
            processes: BTreeMap::new(),
            addresses,
            subcommand,
            secret: Secret::generate(),
            dir,
        })
    }

    pub(crate) fn on_loopback(subcommand: &'static str, slots: usize, dir: &Path) -> Outcome<Self> {
        let addresses = unused_loopback(slots)?.iter().map(ToString::to_string).collect();
        Self::new(subcommand, addresses, dir)
    }

    /// Starts the process of a slot. `program` runs [this program](this_program), and gets the subcommand and the settings.
    pub(crate) fn spawn(&mut self, slot: usize, program: &mut Command) -> Outcome<&mut Process> {
        program
            .arg(self.subcommand)
            .env("QUORATE_DATA_DIR", self.data_dir(slot))
            .env("QUORATE_ADDRESS", &self.addresses[slot])
            .env("QUORATE_SEEDS", self.addresses[..SEEDS].join(","))
            .env("QUORATE_MAY_FOUND", "true")
            .env("QUORATE_SECRET", self.secret.expose());
        self.processes.insert(slot, Process::spawn(program)?);
        self.process(slot)
    }

    pub(crate) fn process(&mut self, slot: usize) -> Outcome<&mut Process> {
        Ok(self.processes.get_mut(&slot).ok_or("the slot has no process")?)
    }

    pub(crate) fn data_dir(&self, slot: usize) -> PathBuf {
        self.dir.path().join(slot.to_string())
    }

    /// Waits until a seed leads all seeds, and returns its slot. A leader answers `request` with its number of voters.
    pub(crate) async fn leader(&mut self, request: &impl Serialize) -> Outcome<usize> {
        poll("there is no leader", POLL_INTERVAL, async || {
            for slot in 0..SEEDS {
                if self.process(slot)?.ask::<usize>(request).await? == SEEDS {
                    return Ok(Some(slot));
                }
            }
            Ok(None)
        })
        .await
    }
}
