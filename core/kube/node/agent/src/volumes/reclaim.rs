//! Removes the data of this node's local volumes when their objects are deleted.
//!
//! Guarantees: data is removed only if the object is being deleted, has no claim any more and has
//! the reclaim policy `Delete`. The object exists until the directory is gone, because it has a
//! finalizer that only this module removes.

use super::local::LocalPath;
use crate::base::control_plane::if_found;
use crate::base::error::BoxError;
use crate::context::NodeContext;
use quorate_kinds::{NodeSelector, selects_node};
use quorate_resources::Object;
use quorate_seams::spawn_blocking;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The finalizer of volumes whose data is on a node.
const ON_NODE: &str = "quorate.dev/local-volume";
/// The finalizer of volumes to which a claim is bound.
const IN_USE: &str = "kubernetes.io/pv-protection";
/// Wait after a failure.
const RETRY: Duration = Duration::from_secs(10);

fn kind() -> GroupKind {
    GroupKind::new("", "PersistentVolume")
}

/// Runs until the future is dropped.
pub(super) async fn reclaim(node: &NodeContext, filling: &Arc<Mutex<()>>) {
    let (clock, name) = (node.seams.clock.clone(), node.options.node_name.clone());
    let (snapshot, changes) = node.cache.wait_for_sync().await.subscribe();
    let mut changes = changes.only_if(|change| change.kind.kind == "PersistentVolume");
    let volumes = snapshot.objects(&kind()).filter(|volume| is_due(volume, &name));
    let mut due: BTreeSet<ObjectKey> = volumes.map(|volume| volume.key()).collect();
    drop(snapshot);
    loop {
        for key in std::mem::take(&mut due) {
            if let Err(reason) = remove(node, filling, &key).await {
                tracing::info!(volume = %key, %reason, "cannot remove a local volume, trying again");
                due.insert(key);
            }
        }
        let (again, waiting) = (clock.now() + RETRY, due.len());
        while due.len() == waiting {
            tokio::select! {
                biased;
                () = clock.sleep_until(again), if waiting > 0 => break,
                update = changes.next() => {
                    let Some(update) = update else { return };
                    let volumes = update.changes.iter().filter(|change| change.kind == kind());
                    let volumes = volumes.filter_map(|change| change.new.as_ref());
                    due.extend(volumes.filter(|it| is_due(it, &name)).map(|it| it.key()));
                }
            }
        }
    }
}

/// Whether the volume is on this node and its object only waits for the removal of the directory.
fn is_due(volume: &Object, node: &str) -> bool {
    let has = |finalizer: &str| volume.metadata.finalizers.iter().any(|name| name == finalizer);
    if !volume.metadata.is_deleting() || !has(ON_NODE) || has(IN_USE) {
        return false;
    }
    let hostname = BTreeMap::from([("kubernetes.io/hostname".to_owned(), node.to_owned())]);
    let required = volume.pointer("/spec/nodeAffinity/required").cloned();
    let required = required.and_then(|it| serde_json::from_value::<NodeSelector>(it).ok());
    required.is_some_and(|required| selects_node(&required, node, &hostname))
}

/// Removes the directory, then the finalizer.
async fn remove(
    node: &NodeContext,
    filling: &Arc<Mutex<()>>,
    key: &ObjectKey,
) -> Result<(), BoxError> {
    // The cache may be stale: the reclaim policy may have changed.
    let Some(mut volume) = if_found(node.objects.get(&kind(), key).await)? else { return Ok(()) };
    if !is_due(&volume, &node.options.node_name) {
        return Ok(());
    }
    let text = |pointer: &str| volume.pointer(pointer).and_then(Value::as_str);
    if text("/spec/persistentVolumeReclaimPolicy") == Some("Delete") {
        let path = LocalPath::of(&volume)?;
        let (dir, filling) = (node.options.dir.clone(), Arc::clone(filling));
        let removed = spawn_blocking(move || {
            let one = filling.lock();
            path.retire(&dir)?;
            drop(one);
            path.clear(&dir)
        });
        removed.await.ok_or("removing its directory failed, see the agent's log")??;
    }
    volume.metadata.finalizers.retain(|name| name != ON_NODE);
    if_found(node.objects.update(volume).await)?;
    Ok(())
}
