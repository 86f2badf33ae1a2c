//! Follows the pods that an object selects without owning them.

use super::outdated::Outdated;
use crate::objects::pods;
use crate::objects::select::candidates;
use quorate_kinds::Pod;
use quorate_reconcile::{CacheChange, Snapshot, Watch};
use quorate_resources::{Kind, Object, Typed};
use quorate_types::{ObjectKey, Selector};
use std::collections::BTreeSet;

/// The watches that map changed pods to the objects of a kind that select them, before or after the
/// change. A node that is lost or comes back changes the readiness of its pods, and is mapped to
/// the objects that select those. The names of the pods are added to `outdated`.
pub(crate) fn pod_watches<K: Kind>(
    selector: fn(&Typed<K>) -> Option<Selector>,
    outdated: Outdated,
) -> [Watch; 2] {
    let nodes = outdated.watch_nodes(move |snapshot, pod| selecting(snapshot, pod, selector));
    let of_pod = move |snapshot: &Snapshot, change: &CacheChange| -> Vec<ObjectKey> {
        if pods::serves_as_before(change) {
            return Vec::new();
        }
        let keys = versions(change).flat_map(|pod| selecting(snapshot, pod, selector));
        let keys: Vec<ObjectKey> = keys.collect::<BTreeSet<_>>().into_iter().collect();
        outdated.add(&keys, [&change.key.name]);
        keys
    };
    [Watch::map(Pod::group_kind(), of_pod).only_with(K::group_kind()), nodes]
}

/// The versions of a changed object with different labels: one, unless its labels have changed.
fn versions(change: &CacheChange) -> impl Iterator<Item = &Object> {
    let (old, new) = (change.old.as_deref(), change.new.as_deref());
    let differs = |old: &&Object| new.is_none_or(|new| new.metadata.labels != old.metadata.labels);
    old.filter(differs).into_iter().chain(new)
}

/// The objects of a kind whose selector matches a pod.
fn selecting<K: Kind>(
    snapshot: &Snapshot,
    pod: &Object,
    selector: fn(&Typed<K>) -> Option<Selector>,
) -> Vec<ObjectKey> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let labels = &pod.metadata.labels;
    candidates::<K>(snapshot, namespace, labels)
        .into_iter()
        .filter(|one| selector(one).is_some_and(|selector| selector.matches_map(labels)))
        .map(|one| one.object.key())
        .collect()
}
