//! Members that keep everything in memory, for tests and experiments.

use crate::Error;
use crate::launcher::{MemberLauncher, RunningMember};
use quorate_machine::{Machines, Proposer};
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, spawn};
use quorate_store::{AutoCompaction, MemoryStore, SharedStore, Store, auto_compact};
use quorate_types::{MemberId, Term};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Starts one member of a store in memory.
#[derive(Debug)]
pub struct MemoryLauncher {
    id: MemberId,
    group: Arc<Group>,
    clock: SharedClock,
    kept: AutoCompaction,
    machines: Machines,
}

impl MemoryLauncher {
    /// An empty store that keeps this much history.
    pub fn new(clock: SharedClock, kept: AutoCompaction, machines: Machines) -> Self {
        let id = MemoryStore::MEMBER;
        let group = Group {
            store: MemoryStore::new(clock.clone()),
            next_id: AtomicU64::new(id.0 + 1),
            running: Mutex::default(),
        };
        Self { id, group: Arc::new(group), clock, kept, machines }
    }

    /// The launcher of one more member of the same store. When the leader stops, another member
    /// takes over in a new term.
    #[must_use]
    pub fn another(&self, machines: Machines) -> Self {
        Self {
            id: MemberId(self.group.next_id.fetch_add(1, Ordering::Relaxed)),
            group: Arc::clone(&self.group),
            clock: self.clock.clone(),
            kept: self.kept,
            machines,
        }
    }

    /// Tells the store from the others in this process.
    #[must_use]
    pub fn store_id(&self) -> usize {
        Arc::as_ptr(&self.group).addr()
    }
}

#[async_impl]
impl MemberLauncher for MemoryLauncher {
    fn ids(&self) -> Vec<MemberId> {
        vec![self.id]
    }

    async fn start(&self, _: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let store = self.group.store.clone();
        let proposer = self.machines.in_memory(store.clone()).await?;
        let clock = self.clock.clone();
        let kept = self.kept;
        let member = Arc::new(MemoryMember {
            id: self.id,
            group: Arc::clone(&self.group),
            proposer,
            _compactor: spawn(async move { auto_compact(&*store, &clock, kept).await }),
        });
        self.group.running.lock().insert(self.id, Arc::downgrade(&member));
        self.group.elect();
        Ok(member)
    }
}

/// The members that share a store.
#[derive(Debug)]
struct Group {
    store: Arc<MemoryStore>,
    next_id: AtomicU64,
    running: Mutex<BTreeMap<MemberId, Weak<MemoryMember>>>,
}

impl Group {
    /// Replaces a leader that has stopped, if another member runs.
    fn elect(&self) {
        let mut running = self.running.lock();
        running.retain(|_, member| member.strong_count() > 0);
        let status = self.store.status();
        let has_leader = status.leader.is_some_and(|leader| running.contains_key(&leader));
        if !has_leader && let Some(successor) = running.keys().next() {
            self.store.set_leadership(Some(*successor), Term(status.term.0 + 1));
        }
    }
}

#[derive(Debug)]
struct MemoryMember {
    id: MemberId,
    group: Arc<Group>,
    proposer: Arc<dyn Proposer>,
    _compactor: Task<()>,
}

impl Drop for MemoryMember {
    fn drop(&mut self) {
        self.group.elect();
    }
}

#[async_impl]
impl RunningMember for MemoryMember {
    fn store(&self) -> SharedStore {
        self.group.store.clone()
    }

    fn proposer(&self) -> Option<Arc<dyn Proposer>> {
        Some(Arc::clone(&self.proposer))
    }

    async fn ready(&self, _: Duration) -> Result<(), Error> {
        Ok(())
    }

    async fn shut_down(&self) -> Result<(), Error> {
        self.kill().await;
        Ok(())
    }

    async fn kill(&self) {
        self.group.running.lock().remove(&self.id);
        self.group.elect();
    }
}
