//! A launcher with a single member that keeps everything in memory, for tests and experiments.

use crate::Error;
use crate::launcher::{MemberLauncher, RunningMember};
use quorate_machine::{Machines, Proposer};
use quorate_macros::async_impl;
use quorate_seams::{SharedClock, Task, spawn};
use quorate_store::{AutoCompaction, MemoryStore, SharedStore, auto_compact};
use quorate_types::MemberId;
use std::sync::Arc;
use std::time::Duration;

/// Starts the only member of a store in memory.
#[derive(Debug)]
pub struct MemoryLauncher {
    store: Arc<MemoryStore>,
    clock: SharedClock,
    kept: AutoCompaction,
    machines: Machines,
}

impl MemoryLauncher {
    /// An empty store that keeps this much history.
    pub fn new(clock: SharedClock, kept: AutoCompaction, machines: Machines) -> Self {
        Self { store: MemoryStore::new(clock.clone()), clock, kept, machines }
    }
}

#[async_impl]
impl MemberLauncher for MemoryLauncher {
    fn ids(&self) -> Vec<MemberId> {
        vec![MemberId(1)]
    }

    async fn start(&self, _: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let (store, clock, kept) = (self.store.clone(), self.clock.clone(), self.kept);
        let compactor = spawn(async move { auto_compact(&*store, &clock, kept).await });
        let proposer = self.machines.in_memory(self.store.clone()).await?;
        Ok(Arc::new(MemoryMember { store: self.store.clone(), proposer, _compactor: compactor }))
    }
}

#[derive(Debug)]
struct MemoryMember {
    store: Arc<MemoryStore>,
    proposer: Arc<dyn Proposer>,
    _compactor: Task<()>,
}

#[async_impl]
impl RunningMember for MemoryMember {
    fn store(&self) -> SharedStore {
        self.store.clone()
    }

    fn proposer(&self) -> Option<Arc<dyn Proposer>> {
        Some(Arc::clone(&self.proposer))
    }

    async fn ready(&self, _: Duration) -> Result<(), Error> {
        Ok(())
    }

    async fn shut_down(&self) -> Result<(), Error> {
        Ok(())
    }

    async fn kill(&self) {}
}
