//! Measures volumes, logs and writable layers. That is slow and may hang, so results are kept for a while.
//!
//! Invariant: nothing is measured a second time before the first measurement has ended.

use super::{MEASURE_TIMEOUT, PodStats};
use crate::base::pod_logs;
use crate::context::NodeContext;
use crate::context::pod_manager::Runs;
use futures::FutureExt;
use futures::future::join_all;
use quorate_executor::{LogFile, tree_usage};
use quorate_resources::pod::ephemeral_claim;
use quorate_seams::{Detached, Monotonic, spawn_blocking, spawn_detached, start_blocking, timeout};
use quorate_types::{ObjectKey, Uid};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// How long a result counts, as with a kubelet.
const MAX_AGE: Duration = Duration::from_secs(60);

/// The `FsStats` of the Summary API.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Filesystem {
    pub(super) available_bytes: u64,
    pub(super) capacity_bytes: u64,
    pub(super) used_bytes: u64,
    pub(super) inodes_free: u64,
    pub(super) inodes: u64,
    pub(super) inodes_used: u64,
}

impl Filesystem {
    /// Blocks.
    pub(super) fn at(path: &Path) -> Option<Self> {
        let found = rustix::fs::statvfs(path).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        Some(Self {
            available_bytes: bytes(found.f_bavail),
            capacity_bytes: bytes(found.f_blocks),
            used_bytes: bytes(found.f_blocks.saturating_sub(found.f_bfree)),
            inodes_free: found.f_ffree,
            inodes: found.f_files,
            inodes_used: found.f_files.saturating_sub(found.f_ffree),
        })
    }
}

/// What a pod has written to its node.
#[derive(Debug, Default)]
pub(super) struct Written {
    /// All of it.
    pub(super) ephemeral: Filesystem,
    /// By container: the bytes in its writable layer and in its log.
    pub(super) containers: BTreeMap<String, [u64; 2]>,
    /// Its `emptyDir` volumes.
    pub(super) volumes: BTreeMap<String, Filesystem>,
}

#[derive(Debug, Default)]
pub(super) struct Storage {
    claims: Mutex<BTreeMap<ObjectKey, Entry<Filesystem>>>,
    written: Mutex<BTreeMap<Uid, Entry<Arc<Written>>>>,
    /// Held while the files of a pod are counted.
    counting: Arc<Mutex<()>>,
}

#[derive(Debug)]
struct Entry<V> {
    began: Monotonic,
    running: Option<Detached<Option<V>>>,
    result: Option<V>,
}

/// The claim behind a volume of a pod.
pub(super) fn claim_of(pod: &PodStats, volume: &Value) -> Option<ObjectKey> {
    let name = match volume.get("ephemeral") {
        Some(_) => ephemeral_claim(&pod.runs.key.name, volume["name"].as_str()?),
        None => volume["persistentVolumeClaim"]["claimName"].as_str()?.to_owned(),
    };
    Some(ObjectKey::namespaced(pod.namespace(), name))
}

impl Storage {
    /// The file systems of the claims that running pods use.
    pub(super) async fn claims(
        &self,
        node: &NodeContext,
        pods: &[PodStats],
    ) -> BTreeMap<ObjectKey, Filesystem> {
        let mut paths = BTreeMap::new();
        for pod in pods.iter().filter(|pod| !pod.runs.running.is_empty()) {
            paths.extend(pod.list("volumes").iter().filter_map(|it| {
                Some((
                    claim_of(pod, it)?,
                    node.pod_dir(&pod.uid).join("volumes").join(it["name"].as_str()?),
                ))
            }));
        }
        let start = |path: &PathBuf| {
            let path = path.clone();
            start_blocking(move || Filesystem::at(&path))
        };
        refresh(node, &mut *self.claims.lock().await, &paths, start).await
    }

    pub(super) async fn written(
        &self,
        node: &Arc<NodeContext>,
        pods: &[PodStats],
    ) -> BTreeMap<Uid, Arc<Written>> {
        let start = |at: &usize| {
            let (pod, turn) = (&pods[*at], self.counting.clone());
            let volumes = pod.list("volumes").iter().filter(|it| it.get("emptyDir").is_some());
            let volumes = volumes.filter_map(|it| Some(it["name"].as_str()?.to_owned())).collect();
            let counted = count(node.clone(), node.pod_dir(&pod.uid), pod.runs.clone(), volumes);
            spawn_detached(async move { (turn.lock().await, counted.await).1 })
        };
        let wanted = pods.iter().map(|pod| pod.uid.clone()).zip(0..).collect();
        refresh(node, &mut *self.written.lock().await, &wanted, start).await
    }
}

async fn count(
    node: Arc<NodeContext>,
    dir: PathBuf,
    runs: Runs,
    volumes: Vec<String>,
) -> Option<Arc<Written>> {
    let mut layers = Vec::new();
    for run in runs.running.iter() {
        layers.push(node.executor(&runs.executor)?.written(&run.task).await.unwrap_or_default());
    }
    let count = move || {
        let own = tree_usage(&dir).ok()?;
        let logs = pod_logs::outside(&dir).and_then(|it| tree_usage(&it).ok()).unwrap_or_default();
        let (used_bytes, inodes_used) =
            (own.0 + logs.0 + layers.iter().sum::<u64>(), own.1 + logs.1);
        let ephemeral = Filesystem { used_bytes, inodes_used, ..Filesystem::at(&dir)? };
        let containers = runs.running.iter().zip(layers).map(|(run, layer)| {
            let log = LogFile::parts(&node.log_path(&run.task));
            (
                run.task.name.clone(),
                [layer, log.iter().flat_map(|it| it.metadata()).map(|it| it.len()).sum()],
            )
        });
        let volumes = volumes.into_iter().filter_map(|name| {
            let path = dir.join("volumes").join(&name);
            let (used_bytes, inodes_used) = tree_usage(&path).ok()?;
            Some((name, Filesystem { used_bytes, inodes_used, ..Filesystem::at(&path)? }))
        });
        Some(Arc::new(Written {
            ephemeral,
            containers: containers.collect(),
            volumes: volumes.collect(),
        }))
    };
    spawn_blocking(count).await?
}

/// Measures what is wanted and has no recent result, and returns all results.
async fn refresh<K: Ord + Clone, T, V: Clone>(
    node: &NodeContext,
    known: &mut BTreeMap<K, Entry<V>>,
    wanted: &BTreeMap<K, T>,
    start: impl Fn(&T) -> Detached<Option<V>>,
) -> BTreeMap<K, V> {
    let now = node.seams.clock.now();
    known.retain(|key, entry| {
        if let Some(ended) = entry.running.as_mut().and_then(FutureExt::now_or_never) {
            (entry.running, entry.result) = (None, ended.ok().flatten());
        } else if entry.running.is_some() && now > entry.began + MAX_AGE {
            entry.result = None;
        }
        entry.running.is_some() || wanted.contains_key(key)
    });
    for (key, what) in wanted {
        if known.get(key).is_none_or(|it| it.running.is_none() && now >= it.began + MAX_AGE) {
            let result = known.remove(key).and_then(|former| former.result);
            known.insert(key.clone(), Entry { began: now, running: Some(start(what)), result });
        }
    }
    let mut started = Vec::new();
    for entry in known.values_mut().filter(|it| it.began == now) {
        started.push(async move {
            if let Some(running) = &mut entry.running {
                (entry.result, entry.running) = (running.await.ok().flatten(), None);
            }
        });
    }
    timeout(&*node.seams.clock, MEASURE_TIMEOUT, join_all(started)).await;
    wanted.keys().filter_map(|key| Some((key.clone(), known.get(key)?.result.clone()?))).collect()
}
