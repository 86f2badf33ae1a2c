//! Evicts pods when memory or disk space runs out, one at a time.
//!
//! Memory pressure exists if too little is available, or if tasks are stalled on memory for too
//! long. As in Kubernetes, pods that use more than they request are evicted first; among them those
//! with the lowest priority, then those that exceed their request the most.
//!
//! A condition of the node stays for a while after the last sign of a shortage, so that the node is
//! not filled up again immediately.

use super::CRITICAL;
use super::signals::{FullDisk, full_disk, lacks_pids};
use crate::context::NodeContext;
use crate::machine::Eviction;
use crate::node_status::{NodeStatusManager, Pressure};
use crate::options::MemoryPressure;
use crate::pod_manager::PodManager;
use crate::status_manager::MIRROR;
use crate::usage::task_usage;
use quorate_executor::disk_usage;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_reconcile::Snapshot;
use quorate_resources::{Object, pod};
use quorate_seams::{Monotonic, spawn_blocking};
use quorate_types::{ObjectKey, Uid};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long a node remains under pressure after the last sign of it, as with a kubelet.
const PRESSURE_TRANSITION_PERIOD: Duration = Duration::from_secs(300);

/// The kernel's memory statistics.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Memory {
    available_bytes: u64,
    /// Percentage of the last ten seconds in which all tasks were stalled on memory.
    stalled_percent: f64,
}

/// A pod that may be evicted.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Candidate {
    uid: Uid,
    priority: i32,
    used: u64,
    requested: u64,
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
        let memory = self.node.options.memory_pressure.clone();
        let MemoryPressure { every, kernel, .. } = memory.clone().unwrap_or_default();
        let clock = self.node.seams.clock.clone();
        // Until when each shortage counts: memory, disk, process IDs.
        let mut until: [Option<Monotonic>; 3] = [None; 3];
        loop {
            let short_of_memory = match &memory {
                Some(limits) => self.relieve_memory(limits).await,
                None => false,
            };
            let (disk, kernel) = (self.node.options.dir.clone(), kernel.clone());
            let looked = spawn_blocking(move || (full_disk(&disk), lacks_pids(&kernel))).await;
            let (full, crowded) = looked.unwrap_or_default();
            if let Some(full) = &full {
                self.relieve_disk(full).await;
            }
            for (until, short) in until.iter_mut().zip([short_of_memory, full.is_some(), crowded]) {
                *until =
                    if short { Some(clock.now() + PRESSURE_TRANSITION_PERIOD) } else { *until };
            }
            let [memory, disk, pids] =
                until.map(|until| until.is_some_and(|until| clock.now() < until));
            self.status.set_pressure(Pressure { memory, disk, pids }).await;
            clock.sleep(every).await;
        }
    }

    /// Evicts a pod if memory is short. Returns whether it is.
    async fn relieve_memory(&self, limits: &MemoryPressure) -> bool {
        let directory = limits.kernel.clone();
        let memory = spawn_blocking(move || read(&directory)).await.flatten();
        let Some(lack) = memory.and_then(|memory| lack(memory, limits)) else { return false };
        self.evict_one(&lack).await;
        true
    }

    /// Evicts a pod, unless another eviction is in progress.
    async fn evict_one(&self, lack: &str) {
        if self.pods.is_evicting() {
            return;
        }
        match victim(self.candidates().await) {
            Some(victim) => self.evict_for("memory", lack, victim),
            None => tracing::warn!(lack, "the node is low on memory, but there is no pod to evict"),
        }
    }

    /// Evicts a pod that has written a lot, because the disk of the node's directory is nearly
    /// full. Does nothing while another eviction is in progress. The pod's data is deleted with it.
    async fn relieve_disk(&self, full: &FullDisk) {
        // If only inodes are short, it is unknown which pod uses them.
        if full.free >= full.least_free || self.pods.is_evicting() {
            return;
        }
        let mut writers = self.writers().await;
        // Evicting a pod that has written little would not free enough space.
        writers.retain(|pod| pod.used >= full.least_free / 10);
        match victim(writers) {
            Some(victim) => {
                let (least, there) = (full.least_free / 1024, full.free / 1024);
                let lack = format!("Threshold quantity: {least}Ki, available: {there}Ki");
                self.evict_for("ephemeral-storage", &lack, victim);
            }
            None => tracing::debug!("the node's disk is nearly full, but no pod has written much"),
        }
    }

    fn evict_for(&self, resource: &str, lack: &str, victim: Candidate) {
        let Candidate { uid, used, requested, .. } = victim;
        let message = format!(
            "The node was low on resource: {resource}. {lack}. The pod used {}Ki, its requests are {}Ki.",
            used / 1024,
            requested / 1024
        );
        tracing::warn!(pod = %uid, message, "evicting pod");
        self.pods.evict(&uid, Eviction { reason: "Evicted".to_owned(), message, grace_seconds: 0 });
    }

    /// The memory usage of pods.
    async fn candidates(&self) -> Vec<Candidate> {
        let mut used: BTreeMap<ObjectKey, u64> = BTreeMap::new();
        for (key, kind, task) in self.pods.tasks() {
            if let Some(Ok(usage)) = task_usage(&self.node, &kind, &task).await {
                *used.entry(key).or_default() += usage.memory_bytes;
            }
        }
        let Some(snapshot) = self.node.cache.snapshot() else { return Vec::new() };
        let candidates = used.into_iter();
        candidates.filter_map(|(key, used)| candidate(&snapshot, &key, used, "memory")).collect()
    }

    /// The disk usage of pods: their output, and the volumes that are deleted with them.
    async fn writers(&self) -> Vec<Candidate> {
        let Some(snapshot) = self.node.cache.snapshot() else { return Vec::new() };
        let pods = self.pods.active().into_iter();
        let pods =
            pods.filter_map(|(_, runs)| candidate(&snapshot, &runs.key, 0, "ephemeral-storage"));
        let pods: Vec<(PathBuf, Candidate)> =
            pods.map(|pod| (self.node.pod_dir(&pod.uid), pod)).collect();
        let measure = move || {
            let used = |(dir, pod): (PathBuf, Candidate)| Candidate {
                used: disk_usage(&dir).unwrap_or_default(),
                ..pod
            };
            pods.into_iter().map(used).collect()
        };
        spawn_blocking(measure).await.unwrap_or_default()
    }
}

/// A pod with its usage of a resource. Static pods are not evicted, as with a kubelet.
fn candidate(snapshot: &Snapshot, key: &ObjectKey, used: u64, resource: &str) -> Option<Candidate> {
    let pod = snapshot.get::<Pod>(key)?;
    if pod.object.metadata.annotations.contains_key(MIRROR) {
        return None;
    }
    let priority = pod.value.spec.as_ref()?.priority.unwrap_or_default();
    let uid = pod.object.metadata.uid.clone()?;
    Some(Candidate { uid, priority, used, requested: requested(&pod.object, resource) })
}

/// A pod's request for a resource, in whole units.
fn requested(pod: &Object, resource: &str) -> u64 {
    let Some(spec) = pod.body.get("spec") else { return 0 };
    let requests = pod::requests(spec, |name| name == resource);
    requests.get(resource).and_then(|amount| u64::try_from(amount.units()).ok()).unwrap_or(0)
}

fn victim(pods: Vec<Candidate>) -> Option<Candidate> {
    let pods = pods.into_iter().filter(|pod| pod.priority < CRITICAL && pod.used > 0);
    pods.max_by_key(|pod| {
        let beyond = pod.used.saturating_sub(pod.requested);
        (beyond > 0, std::cmp::Reverse(pod.priority), beyond, pod.uid.clone())
    })
}

/// Describes the memory shortage, if there is one.
fn lack(memory: Memory, limits: &MemoryPressure) -> Option<String> {
    let Memory { available_bytes, stalled_percent } = memory;
    if available_bytes < limits.least_available_bytes {
        let (there, least) = (available_bytes / 1024, limits.least_available_bytes / 1024);
        return Some(format!("Threshold quantity: {least}Ki, available: {there}Ki"));
    }
    (stalled_percent > f64::from(limits.most_stalled_percent))
        .then(|| format!("All processes waited for memory during {stalled_percent} % of the time"))
}

/// Reads the kernel's statistics. Without pressure stall information, tasks count as never stalled.
fn read(directory: &Path) -> Option<Memory> {
    let memory = std::fs::read_to_string(directory.join("meminfo")).ok()?;
    let available = memory.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kibibytes: u64 = available.trim().strip_suffix(" kB")?.parse().ok()?;
    let stalls = std::fs::read_to_string(directory.join("pressure/memory")).unwrap_or_default();
    let full = stalls.lines().find_map(|line| line.strip_prefix("full avg10="));
    let stalled = full.and_then(|rest| rest.split(' ').next()?.parse().ok()).unwrap_or_default();
    Some(Memory { available_bytes: kibibytes * 1024, stalled_percent: stalled })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn victims_rank_by_excess_over_requests_then_priority() {
        let pod = |name: &str, priority, used, requested| Candidate {
            uid: Uid::from_stored(name),
            priority,
            used,
            requested,
        };
        let modest = pod("modest", -5, 900, 1000);
        let (greedy, greedier) = (pod("greedy", 0, 200, 100), pod("greedier", 0, 400, 100));
        let vital = pod("vital", 7, 9000, 0);
        let system = pod("system", CRITICAL, 9000, 0);
        let mut pods = vec![system, modest, greedy, vital, greedier];
        let mut order = Vec::new();
        while let Some(next) = victim(pods.clone()) {
            pods.retain(|pod| *pod != next);
            order.push(next.uid.to_string());
        }
        assert_eq!(order, ["greedier", "greedy", "vital", "modest"]);
    }

    #[test]
    fn pod_level_requests_override_those_of_containers() {
        let of = |resources: Value| {
            let one = json!({"name": "a", "resources": {"requests": {"memory": "2Ki"}}});
            let spec =
                json!({"containers": [one], "initContainers": [one, one], "resources": resources});
            let mut pod =
                json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec});
            pod["spec"]["initContainers"][0]["restartPolicy"] = json!("Always");
            requested(&Object::from_value(pod).unwrap(), "memory")
        };
        assert_eq!(of(json!(null)), 4096);
        assert_eq!(of(json!({"requests": {"memory": "8Ki"}})), 8192);
    }

    #[test]
    fn memory_signals_are_read_from_proc() {
        let memory = read(Path::new("/proc")).unwrap();
        assert!(memory.available_bytes > 0 && memory.stalled_percent < 100.0);
        let limits = MemoryPressure::default();
        let short = Memory { available_bytes: 1 << 20, stalled_percent: 0.0 };
        assert!(lack(short, &limits).unwrap().contains("available: 1024Ki"));
        let stuck = Memory { available_bytes: 1 << 40, stalled_percent: 99.0 };
        assert!(lack(stuck, &limits).is_some());
        assert_eq!(lack(Memory { stalled_percent: 0.0, ..stuck }, &limits), None);
    }
}
