//! What the tasks of one supervisor share.

use super::directory::Directory;
use super::slot::Slot;
use crate::RestartBackOff;
use crate::journal::Journal;
use quorate_executor::{JobSpec, SharedExecutor, TaskId, Uid};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, SharedRandom};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

#[derive(Debug)]
pub(super) struct Node {
    pub(super) clock: SharedClock,
    pub(super) random: SharedRandom,
    pub(super) directory: Directory,
    pub(super) journal: Journal,
    pub(super) backends: Vec<Backend>,
    pub(super) host: IpAddr,
    pub(super) ports: Range<u16>,
    pub(super) back_off: RestartBackOff,
    pub(super) slots: Mutex<Slots>,
    /// Signals each change of a program's status, or of the set of programs.
    pub(super) changes: watch::Sender<()>,
    /// Why no program can be recorded now.
    pub(super) disk_problem: Mutex<Option<String>>,
    /// Takes the programs that are to be removed.
    pub(super) removals: mpsc::UnboundedSender<Arc<Slot>>,
}

/// An executor, and what it held when the supervisor started.
#[derive(Debug)]
pub(super) struct Backend {
    pub(super) executor: SharedExecutor,
    /// `None` until the tasks have been listed, and those without a program are gone.
    pub(super) found: watch::Sender<Option<Vec<TaskId>>>,
    /// The running tasks that some other supervisor has started, such as one whose directory is lost.
    pub(super) strays: Mutex<Vec<String>>,
}

#[derive(Debug, Default)]
pub(super) struct Slots {
    pub(super) by_name: BTreeMap<String, Arc<Slot>>,
    pub(super) by_uid: BTreeMap<Uid, Arc<Slot>>,
    /// How many programs have each port. Just after an adoption, one that has ended may share its port with a later one.
    pub(super) ports: BTreeMap<u16, usize>,
    /// Why programs were given up before their first start, by their names, until a cluster has asked.
    pub(super) refusals: BTreeMap<String, String>,
}

impl Node {
    pub(super) fn backend(&self, kind: &str) -> Option<&Backend> {
        self.backends.iter().find(|backend| backend.executor.kind() == kind)
    }

    pub(super) fn backend_for(&self, job: &JobSpec) -> Option<&Backend> {
        job.runtime_class.as_ref().map_or(self.backends.first(), |class| self.backend(class))
    }

    pub(super) fn slot(&self, name: &str) -> Option<Arc<Slot>> {
        self.slots.lock().by_name.get(name).cloned()
    }

    /// A uid by which this supervisor tells its pods from those of others on the same executor.
    pub(super) fn new_uid(&self) -> Uid {
        Uid::from_stored(format!("{}-{:016x}", self.directory.id, self.random.next_u64()))
    }

    /// A boot time of this supervisor's clock on the clock of an executor. A pause between the two readings makes the
    /// result earlier, never later.
    pub(super) fn on_clock_of(&self, executor: &SharedExecutor, deadline: Monotonic) -> Duration {
        if !self.directory.is_real() {
            return deadline.0;
        }
        let now = Monotonic(executor.boot_time());
        (now + (deadline - self.clock.boot_time())).0
    }

    pub(super) fn owns(&self, uid: &Uid) -> bool {
        uid.as_str().split_once('-').is_some_and(|(id, _)| id == self.directory.id)
    }
}

impl Slots {
    pub(super) fn insert(&mut self, slot: &Arc<Slot>) {
        self.by_name.insert(slot.record.name.clone(), Arc::clone(slot));
        self.by_uid.insert(slot.record.uid.clone(), Arc::clone(slot));
        self.take_ports(slot.ports.lock().values());
    }

    pub(super) fn remove(&mut self, slot: &Slot) {
        self.by_name.remove(&slot.record.name);
        self.by_uid.remove(&slot.record.uid);
        self.release_ports(std::mem::take(&mut *slot.ports.lock()).values());
    }

    pub(super) fn take_ports<'a>(&mut self, ports: impl IntoIterator<Item = &'a u16>) {
        for port in ports {
            *self.ports.entry(*port).or_default() += 1;
        }
    }

    pub(super) fn release_ports<'a>(&mut self, ports: impl IntoIterator<Item = &'a u16>) {
        for port in ports {
            if let Some(holders @ 2..) = self.ports.remove(port) {
                self.ports.insert(*port, holders - 1);
            }
        }
    }
}
