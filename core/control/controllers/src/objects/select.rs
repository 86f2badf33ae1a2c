//! Selectors in specs: parses them, and finds the objects whose selector matches.

use crate::objects::{nodes, pods};
use crate::workload::outdated::Outdated;
use quorate_kinds::{LabelSelector, label_selector};
use quorate_reconcile::{CacheChange, Error, Snapshot, Watch, index};
use quorate_resources::{Kind, Object, Typed};
use quorate_types::{GroupKind, ObjectKey, Selector};
use std::collections::{BTreeMap, BTreeSet};

/// Parses `spec.selector`.
///
/// # Errors
/// The selector is empty, so that it would match every pod, or invalid. Validation rejects such objects; if
/// one is stored nevertheless, it must not take over all pods of its namespace.
pub(crate) fn from_spec(spec: &LabelSelector) -> Result<Selector, Error> {
    let selector = label_selector(spec).map_err(Error::failed)?;
    if selector.is_empty() {
        return Err(Error::failed("spec.selector is empty and would match every pod"));
    }
    Ok(selector)
}

/// The objects of a kind that may select an object with these labels. Their selectors still have to
/// be checked.
pub(crate) fn candidates<K: Kind>(
    snapshot: &Snapshot,
    namespace: &str,
    labels: &BTreeMap<String, String>,
) -> Vec<Typed<K>> {
    // Fast path: this runs for every pod and kind, and most kinds have no objects in the namespace.
    if snapshot.keys_in(&K::group_kind(), namespace).next().is_none() {
        return Vec::new();
    }
    let keys = index::selector_keys(namespace, labels);
    keys.flat_map(|key| snapshot.by::<K>(index::SELECTOR, &key)).collect()
}

/// The versions of a changed object with different labels: one, unless its labels have changed.
fn versions(change: &CacheChange) -> impl Iterator<Item = &Object> {
    let (old, new) = (change.old.as_deref(), change.new.as_deref());
    let differs = |old: &&Object| new.is_none_or(|new| new.metadata.labels != old.metadata.labels);
    old.filter(differs).into_iter().chain(new)
}

/// The watches that map changed pods to the objects of a kind that select them, before or after the
/// change. A node that is lost or comes back changes the readiness of its pods, and is mapped to
/// the objects that select those. The names of the pods are added to `outdated`.
pub(crate) fn pod_watches<K: Kind>(
    selector: fn(&Typed<K>) -> Option<Selector>,
    outdated: Outdated,
) -> [Watch; 2] {
    let by_nodes = outdated.clone();
    let of_pod = move |snapshot: &Snapshot, change: &CacheChange| -> Vec<ObjectKey> {
        if pods::serves_as_before(change) {
            return Vec::new();
        }
        let keys = versions(change).flat_map(|pod| selecting(snapshot, pod, selector));
        let keys: Vec<ObjectKey> = keys.collect::<BTreeSet<_>>().into_iter().collect();
        outdated.add(&keys, [&change.key.name]);
        keys
    };
    let of_node = move |snapshot: &Snapshot, change: &CacheChange| -> Vec<ObjectKey> {
        let mut all = BTreeSet::new();
        if nodes::readiness_changed(change) {
            for pod in nodes::pods_on(snapshot, &change.key.name) {
                let keys = selecting(snapshot, &pod, selector);
                by_nodes.add(&keys, [&pod.metadata.name]);
                all.extend(keys);
            }
        }
        all.into_iter().collect()
    };
    [Watch::map(GroupKind::new("", "Pod"), of_pod), Watch::map(nodes::kind(), of_node)]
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
