//! Evicts pods, one at a time, when the node runs out of a resource. The signals are a kubelet's:
//!
//! | signal | condition | a pod's usage |
//! |---|---|---|
//! | `memory.available`, or tasks that are stalled on memory | `MemoryPressure` | its working set |
//! | `nodefs.available`, `nodefs.inodesFree` | `DiskPressure` | its directory: logs, and volumes that end with it |
//! | `imagefs.available`, `imagefs.inodesFree`, and so `containerfs` | `DiskPressure` | its writable layers |
//! | `pid.available` | `PIDPressure` | its processes and threads |
//!
//! Unused images and the files of ended pods go before any pod does.
//! A condition of the node stays for a while after the last
//! sign of a shortage, so that the node is not filled up again immediately.

use super::image_gc::collect_images;
use super::ranking::{Candidate, candidate, victim};
use super::signals::{Disk, Kernel, Shortage};
use crate::base::pod_logs;
use crate::context::NodeContext;
use crate::context::options::MemoryPressure;
use crate::context::pod_manager::{PodManager, Runs};
use crate::node::node_status::{NodeStatusManager, Pressure};
use crate::node::usage::task_usage;
use crate::volumes::pod_cleanup::{self, Logs};
use quorate_executor::{SharedExecutor, Usage, disk_usage, inode_usage};
use quorate_seams::{Monotonic, spawn_blocking, timeout};
use quorate_supervisor::machine::Eviction;
use quorate_types::Uid;
use std::collections::{BTreeMap, BinaryHeap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long a node remains under pressure after the last sign of it, as with a kubelet.
const PRESSURE_TRANSITION_PERIOD: Duration = Duration::from_secs(300);
/// Minimum time between two removals of unused images.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(60);
/// Timeout for an executor to name its image file system.
const EXECUTOR_TIMEOUT: Duration = Duration::from_secs(5);

/// What a node can run out of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resource {
    Memory,
    Storage,
    Inodes,
    Pids,
}

impl Resource {
    fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Storage => "ephemeral-storage",
            Self::Inodes => "inodes",
            Self::Pids => "pids",
        }
    }

    fn quantity(self, amount: u64) -> String {
        match self {
            Self::Memory | Self::Storage => format!("{}Ki", amount / 1024),
            Self::Inodes | Self::Pids => amount.to_string(),
        }
    }
}

/// A file system that pods write to.
#[derive(Clone, Debug)]
struct Filesystem {
    disk: Disk,
    /// Whether it holds the node's directory.
    is_nodefs: bool,
    /// The executors whose images and writable layers it holds.
    executors: Vec<SharedExecutor>,
}

/// Relieves the node under pressure, and reports the pressure in its conditions.
pub(crate) struct EvictionManager {
    pub(crate) node: Arc<NodeContext>,
    pub(crate) pods: Arc<PodManager>,
    pub(crate) status: Arc<NodeStatusManager>,
}

impl EvictionManager {
    /// Monitors the node's resources until the future is dropped.
    pub(crate) async fn run(self) {
        futures::future::join(self.monitor(), collect_images(&self.node)).await;
    }

    async fn monitor(&self) {
        let limits = self.node.options.memory_pressure.clone();
        let MemoryPressure { every, kernel, .. } = limits.clone().unwrap_or_default();
        let (kernel, clock) = (Kernel::at(&kernel), self.node.seams.clock.clone());
        // Until when each shortage counts: memory, disk, process IDs.
        let mut until: [Option<Monotonic>; 3] = [None; 3];
        let mut reclaimed: Option<Monotonic> = None;
        loop {
            let (kernel, limits) = (kernel.clone(), limits.clone());
            let read = move || (limits.and_then(|limits| kernel.memory(&limits)), kernel.pids());
            let (memory, pids) = spawn_blocking(read).await.unwrap_or_default();
            let mut full = self.full_filesystems().await;
            let short = [memory.is_some(), !full.is_empty(), pids.is_some()];
            for (until, _) in until.iter_mut().zip(short).filter(|(_, short)| *short) {
                *until = Some(clock.now() + PRESSURE_TRANSITION_PERIOD);
            }
            let lasts = until.map(|until| until.is_some_and(|until| clock.now() < until));
            if let Some(lack) = memory {
                self.relieve_memory(&lack).await;
            }
            if let Some(shortage) = pids {
                let used = self.usage(|usage| usage.pids).await;
                self.relieve(Resource::Pids, shortage, used);
            }
            self.status
                .set_pressure(Pressure { memory: lasts[0], disk: lasts[1], pids: lasts[2] })
                .await;
            if !full.is_empty() && reclaimed.is_none_or(|at| at + RECLAIM_INTERVAL <= clock.now()) {
                reclaimed = Some(clock.now());
                self.remove_images(&full).await;
                full = self.full_filesystems().await;
                if let Some(disk) = full.iter().find(|it| it.is_nodefs).map(|it| it.disk) {
                    self.remove_remains(disk.bytes, disk_usage).await;
                    self.remove_remains(disk.inodes, inode_usage).await;
                    full = self.full_filesystems().await;
                }
            }
            for filesystem in &full {
                self.relieve_disk(filesystem).await;
            }
            clock.tick(every).await;
        }
    }

    /// The file systems that lack space or inodes.
    async fn full_filesystems(&self) -> Vec<Filesystem> {
        let mut places: Vec<(Option<SharedExecutor>, PathBuf)> =
            vec![(None, self.node.options.dir.clone())];
        for executor in &self.node.options.executors {
            let asked = executor.image_filesystem();
            if let Some(Ok(dir)) = timeout(&*self.node.seams.clock, EXECUTOR_TIMEOUT, asked).await {
                let dir = dir.unwrap_or_else(|| self.node.options.dir.clone());
                places.push((Some(executor.clone()), dir));
            }
        }
        let read = move || {
            let mut full: BTreeMap<u64, Filesystem> = BTreeMap::new();
            for (executor, dir) in places {
                let Some(disk) = Disk::read(&dir).filter(Disk::is_short) else { continue };
                let new = Filesystem { disk, is_nodefs: executor.is_none(), executors: Vec::new() };
                full.entry(disk.device).or_insert(new).executors.extend(executor);
            }
            full.into_values().collect()
        };
        spawn_blocking(read).await.unwrap_or_default()
    }

    /// Removes the files of ended pods, the largest first, while they are a considerable part of what
    /// has to be free.
    async fn remove_remains(
        &self,
        shortage: Option<Shortage>,
        measure: fn(&Path) -> io::Result<u64>,
    ) {
        let Some(shortage) = shortage else { return };
        let dirs: Vec<_> = self.pods.ended().iter().map(|pod| self.node.pod_dir(pod)).collect();
        let measured = spawn_blocking(move || {
            let freed = dirs.into_iter().filter(|dir| pod_cleanup::is_freed(dir));
            freed
                .filter_map(|dir| Some((pod_logs::measure(&dir, measure).ok()?, dir)))
                .collect::<BinaryHeap<_>>()
        });
        let mut pods = measured.await.unwrap_or_default();
        let mut left: u64 = pods.iter().map(|(used, _)| used).sum();
        while let Some((used, dir)) = pods.pop().filter(|_| left >= shortage.threshold / 10) {
            tracing::info!(dir = %dir.display(), "the disk is nearly full, removing the files of an ended pod");
            pod_cleanup::remove(dir, Logs::Remove).await;
            left -= used;
        }
    }

    async fn remove_images(&self, full: &[Filesystem]) {
        let executors: Vec<_> = full.iter().flat_map(|full| full.executors.clone()).collect();
        for executor in executors {
            if let Err(error) = executor.remove_unused_images().await {
                tracing::warn!(%error, "a disk is nearly full, and unused images cannot be removed");
            }
        }
    }

    async fn relieve_memory(&self, lack: &str) {
        if !self.pods.is_evicting() {
            let used = self.usage(|usage| usage.memory_bytes).await;
            if !self.evict_one(Resource::Memory, lack, used) {
                tracing::warn!(lack, "the node is low on memory, but there is no pod to evict");
            }
        }
    }

    /// Evicts a pod that has written a lot to a file system. The pod's data is deleted with it.
    async fn relieve_disk(&self, filesystem: &Filesystem) {
        let Disk { bytes, inodes, .. } = filesystem.disk;
        for (resource, shortage) in [(Resource::Storage, bytes), (Resource::Inodes, inodes)] {
            let Some(shortage) = shortage.filter(|_| !self.pods.is_evicting()) else { continue };
            let mut used = Vec::new();
            for (uid, runs) in self.pods.active() {
                let amount = self.disk_usage(filesystem, resource, &uid, &runs).await;
                used.push((runs, amount));
            }
            self.relieve(resource, shortage, used);
        }
    }

    /// The bytes or inodes that a pod takes of a file system.
    async fn disk_usage(
        &self,
        filesystem: &Filesystem,
        resource: Resource,
        pod: &Uid,
        runs: &Runs,
    ) -> u64 {
        let mut used = 0;
        if filesystem.is_nodefs {
            let dir = self.node.pod_dir(pod);
            let measure = if resource == Resource::Inodes { inode_usage } else { disk_usage };
            used = spawn_blocking(move || pod_logs::measure(&dir, measure).ok())
                .await
                .flatten()
                .unwrap_or_default();
        }
        let executor =
            filesystem.executors.iter().find(|executor| executor.kind() == runs.executor);
        let Some(executor) = executor else { return used };
        for task in runs.tasks(pod) {
            let written = executor.written(&task).await.unwrap_or_default();
            // Engines do not count the files of a layer, so its size stands in for their number.
            let amount = if resource == Resource::Inodes { written / 4096 } else { written };
            used = used.saturating_add(amount);
        }
        used
    }

    /// A part of each pod's usage, as its executor measures it.
    async fn usage(&self, part: fn(&Usage) -> u64) -> Vec<(Runs, u64)> {
        let mut all = Vec::new();
        for (uid, runs) in self.pods.active() {
            let mut used = 0;
            for task in runs.tasks(&uid) {
                if let Some(Ok(usage)) = task_usage(&self.node, &runs.executor, &task).await {
                    used += part(&usage);
                }
            }
            all.push((runs, used));
        }
        all
    }

    /// Evicts a pod that uses a considerable part of what has to be free. If none does, the cause is
    /// outside of the pods, and evicting one would not help.
    fn relieve(&self, resource: Resource, shortage: Shortage, mut used: Vec<(Runs, u64)>) {
        used.retain(|(_, used)| *used >= shortage.threshold / 10);
        let (least, there) =
            (resource.quantity(shortage.threshold), resource.quantity(shortage.available));
        let lack = format!("Threshold quantity: {least}, available: {there}");
        if !self.pods.is_evicting() && !self.evict_one(resource, &lack, used) {
            tracing::debug!(lack, "the node is low on {}, but no pod uses much", resource.name());
        }
    }

    /// Evicts the first in rank among pods with this usage. Returns whether there is one.
    fn evict_one(&self, resource: Resource, lack: &str, used: Vec<(Runs, u64)>) -> bool {
        let Some(snapshot) = self.node.cache.snapshot() else { return false };
        let candidates = used.into_iter();
        let candidates = candidates
            .filter_map(|(runs, used)| candidate(&snapshot, &runs.key, used, resource.name()));
        let Some(Candidate { uid, used, requested, .. }) = victim(candidates.collect()) else {
            return false;
        };
        let message = format!(
            "The node was low on resource: {}. {lack}. The pod used {}, its requests are {}.",
            resource.name(),
            resource.quantity(used),
            resource.quantity(requested)
        );
        tracing::warn!(pod = %uid, reason = message, "evicting pod");
        self.pods.evict(&uid, Eviction { reason: "Evicted".to_owned(), message, grace_seconds: 0 });
        true
    }
}
