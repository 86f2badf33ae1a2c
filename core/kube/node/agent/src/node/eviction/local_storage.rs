//! Evicts pods that exceed a limit for disk space: of a volume (`emptyDir.sizeLimit`), of a
//! container, for its log and its own file system, or of the pod as a whole
//! (`limits.ephemeral-storage`). As with a kubelet, static pods and critical pods are exempt.
//!
//! Volumes in memory and shared memory outlive the containers that filled them. Not every executor
//! can give a pod a cgroup, so each of the two is held to the pod's memory limit here, too.

use super::CRITICAL;
use crate::base::pod_logs;
use crate::base::pod_resources::pod_limit;
use crate::context::NodeContext;
use crate::context::pod_manager::{PodManager, Runs};
use crate::lifecycle::status::{
    LOG_TOO_LARGE, POD_TOO_LARGE, SHARED_MEMORY_TOO_LARGE, VOLUME_TOO_LARGE,
};
use crate::lifecycle::status_manager::MIRROR;
use crate::volumes::memory;
use quorate_executor::{LogFile, TaskId, disk_usage};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Volume};
use quorate_resources::{Object, Typed, pod};
use quorate_seams::spawn_blocking;
use quorate_supervisor::machine::Eviction;
use quorate_types::{Quantity, Uid};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Disk usage is measured once per this many measurements of CPU and memory, because it takes
/// longer.
const PERIOD_FACTOR: u32 = 4;
/// Pause after a round, as a multiple of its duration: it may have to read all files of the pods. It is
/// at most three periods, or one pod with many files would put off the limits of all.
const PAUSE_FACTOR: u32 = 10;

/// A place where a pod writes data, with its limit.
#[derive(Clone, Debug, PartialEq, Eq)]
struct StorageLimit {
    pod: Uid,
    storage: Storage,
    /// Tasks whose own file systems count as well, and the kind of their executor.
    tasks: Vec<TaskId>,
    executor: String,
    limit: Quantity,
    /// The eviction message if the limit is exceeded.
    message: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Storage {
    Directory(PathBuf),
    /// The directory of a pod, with its logs.
    Pod(PathBuf),
    Log(PathBuf),
    Memory(Vec<PathBuf>),
    /// Its executor measures it.
    SharedMemory,
}

impl Storage {
    /// The disk usage in bytes. Blocks.
    fn bytes(&self) -> u64 {
        match self {
            Self::Directory(directory) => disk_usage(directory).unwrap_or_default(),
            Self::Pod(dir) => pod_logs::measure(dir, disk_usage).unwrap_or_default(),
            Self::Memory(volumes) => volumes.iter().filter_map(|it| memory::usage(it).ok()).sum(),
            Self::SharedMemory => 0,
            Self::Log(log) => {
                let length = |part: PathBuf| fs::metadata(part).map_or(0, |found| found.len());
                LogFile::parts(log).into_iter().map(length).sum()
            }
        }
    }
}

/// Enforces the limits of pods for disk space.
pub(crate) struct LocalStorageLimits {
    pub(crate) node: Arc<NodeContext>,
    pub(crate) pods: Arc<PodManager>,
}

impl LocalStorageLimits {
    /// Measures everything that has a limit until the future is dropped.
    pub(crate) async fn run(self) {
        let (clock, pause) =
            (self.node.seams.clock.clone(), self.node.options.measure_every * PERIOD_FACTOR);
        let mut took = Duration::ZERO;
        loop {
            clock.sleep((took * PAUSE_FACTOR).clamp(pause, pause * 3)).await;
            let began = clock.now();
            self.evict_writers().await;
            took = clock.now() - began;
        }
    }

    async fn evict_writers(&self) {
        // By task, because a file system may count towards two limits: that of its container and
        // that of the pod.
        let mut known: BTreeMap<TaskId, u64> = BTreeMap::new();
        for StorageLimit { pod, storage, tasks, executor, limit, message } in self.limited() {
            let mut written = match (&storage, self.node.executor(&executor)) {
                (Storage::SharedMemory, Some(executor)) => {
                    executor.shared_memory(&pod).await.unwrap_or_default()
                }
                _ => spawn_blocking(move || storage.bytes()).await.unwrap_or_default(),
            };
            for task in tasks {
                let own = match known.get(&task) {
                    Some(own) => *own,
                    None => self.written(&executor, &task).await,
                };
                known.insert(task, own);
                written = written.saturating_add(own);
            }
            if i128::from(written) > limit.units() {
                tracing::warn!(%pod, reason = message, "evicting pod");
                let reason = "Evicted".to_owned();
                self.pods.evict(&pod, Eviction { reason, message, grace_seconds: 0 });
            }
        }
    }

    /// The bytes that a task has written to its own file system; zero if unknown.
    async fn written(&self, executor: &str, task: &TaskId) -> u64 {
        match self.node.executor(executor) {
            Some(executor) => executor.written(task).await.unwrap_or_default(),
            None => 0,
        }
    }

    /// All limits of the pods that may still be running.
    fn limited(&self) -> Vec<StorageLimit> {
        let Some(snapshot) = self.node.cache.snapshot() else { return Vec::new() };
        let pods = self.pods.active();
        let pods = pods
            .iter()
            .filter_map(|(uid, runs)| Some((uid, runs, snapshot.get::<Pod>(&runs.key)?)));
        let pods = pods.filter(|(_, _, pod)| !is_critical(pod));
        let limited = pods.filter_map(|(uid, runs, pod)| {
            let spec = pod.value.spec.as_ref()?;
            Some(self.limited_of(uid, runs, spec, whole_limit(&pod.object)))
        });
        limited.flatten().collect()
    }

    /// The limits of one pod; `whole` is that of the pod itself.
    fn limited_of(
        &self,
        pod: &Uid,
        runs: &Runs,
        spec: &PodSpec,
        whole: Option<Quantity>,
    ) -> Vec<StorageLimit> {
        let dir = self.node.pod_dir(pod);
        let limited = |storage, tasks, limit, message| {
            let (pod, executor) = (pod.clone(), runs.executor.clone());
            StorageLimit { pod, storage, tasks, executor, limit, message }
        };
        let volumes = spec.volumes.iter().flatten().filter_map(|volume| {
            let (name, limit) = (&volume.name, limit(volume)?);
            let message = format!("{VOLUME_TOO_LARGE} {name:?} exceeds the limit \"{limit}\".");
            let storage = Storage::Directory(dir.join("volumes").join(name));
            Some(limited(storage, Vec::new(), limit, message))
        });
        let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
        let logs = containers.filter_map(|container| {
            let (name, limit) = (&container.name, storage_limit(container)?);
            let message = format!(
                "{LOG_TOO_LARGE} {name} exceeded its local ephemeral storage limit \"{limit}\"."
            );
            let task =
                TaskId { pod: pod.clone(), name: name.clone(), attempt: *runs.attempts.get(name)? };
            Some(limited(Storage::Log(self.node.log_path(&task)), vec![task], limit, message))
        });
        let whole = whole.map(|limit| {
            let message = format!("{POD_TOO_LARGE} exceeds the total limit of containers {limit}.");
            limited(Storage::Pod(dir.clone()), runs.tasks(pod), limit, message)
        });
        let in_memory = spec.volumes.iter().flatten().filter(|volume| is_in_memory(volume));
        let in_memory: Vec<_> = in_memory.map(|it| dir.join("volumes").join(&it.name)).collect();
        let in_memory = pod_limit(spec, "memory").filter(|_| !in_memory.is_empty()).map(|limit| {
            let message =
                format!("{VOLUME_TOO_LARGE}s in memory exceeds the pod's memory limit {limit}.");
            limited(Storage::Memory(in_memory), Vec::new(), limit, message)
        });
        // Until a container has been followed by another one, the kernel enforces this.
        let has_successor =
            runs.attempts.len() > 1 || runs.attempts.values().any(|attempt| *attempt > 0);
        let shared = pod_limit(spec, "memory").filter(|_| has_successor).map(|limit| {
            let message =
                format!("{SHARED_MEMORY_TOO_LARGE} exceeds the pod's memory limit {limit}.");
            limited(Storage::SharedMemory, Vec::new(), limit, message)
        });
        volumes.chain(logs).chain(whole).chain(in_memory).chain(shared).collect()
    }
}

fn is_critical(pod: &Typed<Pod>) -> bool {
    let priority = pod.value.spec.as_ref().and_then(|spec| spec.priority).unwrap_or_default();
    pod.object.metadata.annotations.contains_key(MIRROR) || priority >= CRITICAL
}

fn is_in_memory(volume: &Volume) -> bool {
    volume.empty_dir.as_ref().is_some_and(|it| it.medium.as_deref() == Some("Memory"))
}

fn limit(volume: &Volume) -> Option<Quantity> {
    let empty = volume.empty_dir.as_ref().filter(|_| !is_in_memory(volume))?;
    let limit: Quantity = empty.size_limit.as_ref()?.0.parse().ok()?;
    (limit > Quantity::ZERO).then_some(limit)
}

/// The ephemeral storage limit of a container.
fn storage_limit(container: &Container) -> Option<Quantity> {
    let limits = container.resources.as_ref()?.limits.as_ref()?;
    let limit: Quantity = limits.get("ephemeral-storage")?.0.parse().ok()?;
    (limit > Quantity::ZERO).then_some(limit)
}

/// The ephemeral storage limit of the pod as a whole, if one of its containers has a limit.
fn whole_limit(pod: &Object) -> Option<Quantity> {
    let limits = pod::limits(pod.body.get("spec")?, |name| name == "ephemeral-storage");
    limits.into_values().find(|limit| *limit > Quantity::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn only_volumes_on_disk_have_a_limit_that_they_can_exceed() {
        let of = |source: Value| {
            limit(&serde_json::from_value(json!({"name": "v", "emptyDir": source})).unwrap())
        };
        assert_eq!(of(json!({"sizeLimit": "5Mi"})), Some("5Mi".parse().unwrap()));
        assert_eq!((of(json!({"sizeLimit": "0"})), of(json!({}))), (None, None));
        assert_eq!(of(json!({"sizeLimit": "5Mi", "medium": "Memory"})), None);
    }
}
