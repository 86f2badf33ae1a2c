//! Records that a local volume may have data. Its node cannot know that after it has lost its disk.

use crate::objects::{edit, pods};
use crate::volume::names::USED;
use crate::volume::{claim_at, claim_of, users};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Change, Object};
use quorate_types::ObjectKey;
use std::sync::Arc;

/// The volumes of a pod whose containers have just started.
pub(super) fn started(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let pod = change
        .new
        .as_deref()
        .filter(|pod| has_run(pod) && !change.old.as_deref().is_some_and(has_run));
    let volume = |key: ObjectKey| {
        let claim = claim_at(snapshot, &key)?;
        Some(ObjectKey::cluster(claim.pointer("/spec/volumeName")?.as_str()?))
    };
    pod.into_iter().flat_map(users::claims).filter_map(volume).collect()
}

/// The write that marks a volume, if that is due.
pub(super) fn mark(snapshot: &Snapshot, volume: &Arc<Object>) -> Option<Change> {
    let unmarked = claim_of(volume).filter(|_| !volume.metadata.annotations.contains_key(USED))?;
    let claim = claim_at(snapshot, &unmarked)?;
    users::of(snapshot, &claim).iter().find(|pod| has_run(pod))?;
    edit::update_with(volume, |it| drop(it.metadata.annotations.insert(USED.into(), "true".into())))
}

/// A pod can also fail before its volumes exist.
fn has_run(pod: &Object) -> bool {
    matches!(pods::phase(pod), "Running" | "Succeeded")
}
