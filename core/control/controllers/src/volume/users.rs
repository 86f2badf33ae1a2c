//! Which pods use a claim.

use crate::objects::pods;
use quorate_reconcile::{CacheChange, Snapshot, index};
use quorate_resources::Object;
use quorate_types::ObjectKey;
use serde_json::Value;
use std::sync::Arc;

/// The claims that a pod uses.
fn claims(pod: &Object) -> impl Iterator<Item = &str> {
    let volumes = pod.pointer("/spec/volumes").and_then(Value::as_array).into_iter().flatten();
    volumes.filter_map(|volume| volume.pointer("/persistentVolumeClaim/claimName")?.as_str())
}

/// The pods that use a claim.
pub(super) fn of(snapshot: &Snapshot, claim: &Object) -> Vec<Arc<Object>> {
    let namespace = claim.metadata.namespace.as_deref().unwrap_or_default();
    snapshot.objects_by(index::CLAIM, &index::claim_key(namespace, &claim.metadata.name))
}

/// The claims of a pod that was created, bound to a node, or deleted.
pub(super) fn touched(_: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let (old, new) = (change.old.as_deref(), change.new.as_deref());
    if old.is_some() && new.is_some() && old.and_then(pods::node) == new.and_then(pods::node) {
        return Vec::new();
    }
    let Some((pod, namespace)) = new.or(old).zip(change.key.namespace.as_deref()) else {
        return Vec::new();
    };
    claims(pod).map(|name| ObjectKey::namespaced(namespace, name)).collect()
}
