//! Which pods use a claim.

use crate::objects::pods;
use quorate_reconcile::{CacheChange, Snapshot, index};
use quorate_resources::{Object, pod};
use quorate_types::ObjectKey;
use std::sync::Arc;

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
    new.or(old).map(claims).unwrap_or_default()
}

/// The claims that a pod uses.
pub(super) fn claims(user: &Object) -> Vec<ObjectKey> {
    let namespace = user.metadata.namespace.as_deref().unwrap_or_default();
    pod::claims(user).map(|name| ObjectKey::namespaced(namespace, &*name)).collect()
}

/// Whether a claim has been created for an ephemeral volume of this pod.
pub(super) fn owns(user: &Object, claim: &Object) -> bool {
    claim.metadata.controller().is_some_and(|owner| Some(&owner.uid) == user.metadata.uid.as_ref())
}
