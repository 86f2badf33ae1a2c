//! The objects that a workload owns, with adoption and release.

use crate::objects::{nodes, select};
use crate::workload::claim::{self, Claim};
use crate::workload::outdated::Outdated;
use quorate_kinds::{LabelSelector, Pod};
use quorate_reconcile::{CacheChange, Snapshot, Watch, index};
use quorate_resources::{Change, Kind, Object, Typed};
use quorate_types::{GroupKind, ObjectKey, Requirement, Selector};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The pods or replica sets of the owner, and the writes that adopt or release some.
pub(crate) fn claimed<K: Kind>(
    snapshot: &Snapshot,
    owner: &Object,
    selector: &Selector,
) -> (Vec<Typed<K>>, Vec<Change>) {
    let Some(uid) = &owner.metadata.uid else { return Default::default() };
    let namespace = owner.metadata.namespace.as_deref().unwrap_or_default();
    let orphans = orphans(snapshot, namespace, selector);
    claim_each(owner, selector, snapshot.owned_by::<K>(uid).into_iter().chain(orphans))
}

/// The objects in the owner's namespace that refer to it. A reference from another namespace is not valid.
pub(crate) fn dependents<'s>(
    snapshot: &'s Snapshot,
    owner: &Object,
) -> impl Iterator<Item = Arc<Object>> + use<'s> {
    let namespace = owner.metadata.namespace.clone();
    let all = owner.metadata.uid.as_ref().map(|uid| snapshot.dependents(uid));
    all.into_iter().flatten().filter(move |dependent| dependent.metadata.namespace == namespace)
}

/// The pods that the owner has or may adopt, not decoded.
pub(crate) fn candidates<'s>(
    snapshot: &'s Snapshot,
    owner: &Object,
    selector: &Selector,
) -> impl Iterator<Item = Arc<Object>> + use<'s> {
    let namespace = owner.metadata.namespace.as_deref().unwrap_or_default();
    let orphans = orphans::<Pod>(snapshot, namespace, selector);
    let own = dependents(snapshot, owner).filter(|dependent| dependent.kind == Pod::KIND);
    own.chain(orphans.into_iter().map(|pod| pod.object))
}

/// The pods or replica sets that match a selector and have no controller. Objects with a controller
/// are not read, unless the selector requires no exact label.
pub(crate) fn orphans<K: Kind>(
    snapshot: &Snapshot,
    namespace: &str,
    selector: &Selector,
) -> Vec<Typed<K>> {
    let exact = selector.requirements().iter().find_map(|requirement| match requirement {
        Requirement::In(label, values) => match &values[..] {
            [value] => Some(index::label_key(namespace, label, value)),
            _ => None,
        },
        _ => None,
    });
    let mut found = match exact {
        Some(key) => snapshot.by::<K>(index::ORPHAN, &key),
        None => snapshot.select::<K>(namespace, selector),
    };
    found.retain(|one| {
        one.metadata().controller().is_none() && selector.matches_map(&one.metadata().labels)
    });
    found
}

/// The same, for the pods of one node only. An empty name stands for pods without a node.
pub(crate) fn pods_on(
    snapshot: &Snapshot,
    owner: &Object,
    selector: &Selector,
    node: &str,
) -> (Vec<Typed<Pod>>, Vec<Change>) {
    if node.is_empty() {
        let (mut pods, changes) = claimed::<Pod>(snapshot, owner, selector);
        pods.retain(|pod| crate::objects::pods::node(&pod.object).is_none());
        return (pods, changes);
    }
    let Some(uid) = &owner.metadata.uid else { return Default::default() };
    let may_be_ours = |pod: &Arc<Object>| {
        pod.metadata.namespace == owner.metadata.namespace
            && pod.metadata.controller().is_none_or(|controller| controller.uid == *uid)
    };
    let there = nodes::pods_on(snapshot, node).filter(may_be_ours);
    claim_each(owner, selector, there.filter_map(|pod| snapshot.get::<Pod>(&pod.key())))
}

fn claim_each<K: Kind>(
    owner: &Object,
    selector: &Selector,
    candidates: impl Iterator<Item = Typed<K>>,
) -> (Vec<Typed<K>>, Vec<Change>) {
    let (mut own, mut changes) = (Vec::new(), Vec::new());
    for one in candidates {
        match claim::claim(owner, selector, &one.object) {
            Claim::Keep => own.push(one),
            claim => changes.extend(claim::change(claim, owner, &one.object)),
        }
    }
    (own, changes)
}

/// The watches that map changed pods to the workloads of a kind that control them, and to those
/// that may adopt them, as returned by `adopting`. The names of the pods are added to `outdated`.
pub(crate) fn pod_watches(
    kind: &'static str,
    outdated: Outdated,
    adopting: fn(&Snapshot, &CacheChange) -> Vec<ObjectKey>,
) -> [Watch; 2] {
    let nodes = outdated.watch_nodes(move |_, pod| Vec::from_iter(controller_key(pod, kind)));
    let of_pod = move |snapshot: &Snapshot, change: &CacheChange| {
        let all = workloads(change, kind, adopting(snapshot, change));
        outdated.add(&all, [&change.key.name]);
        all
    };
    let group = if kind == "ReplicationController" { "" } else { "apps" };
    [Watch::map(Pod::group_kind(), of_pod).only_if(may_concern(GroupKind::new(group, kind))), nodes]
}

/// A pod concerns a kind of workload only if there are any, or its controller was one.
pub(crate) fn may_concern(kind: GroupKind) -> impl Fn(&Snapshot, &CacheChange) -> bool {
    move |snapshot: &Snapshot, change: &CacheChange| {
        change.versions().filter_map(|pod| pod.metadata.controller()).any(|it| it.kind == kind.kind)
            || snapshot.has_any(&kind)
    }
}

/// The workloads of a kind that a change affects: the object's controllers before and after it, and
/// those that may adopt it.
pub(crate) fn workloads(
    change: &CacheChange,
    kind: &str,
    adopting: impl IntoIterator<Item = ObjectKey>,
) -> Vec<ObjectKey> {
    let owners = change.versions().filter_map(|pod| controller_key(pod, kind));
    let all: BTreeSet<ObjectKey> = owners.chain(adopting).collect();
    all.into_iter().collect()
}

/// The workloads of a kind that may adopt an object without a controller: those in its namespace
/// whose selector matches it.
pub(crate) fn orphaned<K: Kind>(
    snapshot: &Snapshot,
    change: &CacheChange,
    selector: impl Fn(&K) -> Option<&LabelSelector>,
) -> Vec<ObjectKey> {
    let Some(object) = change.new.as_deref() else { return Vec::new() };
    let Some(namespace) = object.metadata.namespace.as_deref() else { return Vec::new() };
    let is_as_before = |old: &Object| {
        let (old, new) = (&old.metadata, &object.metadata);
        old.controller().is_none()
            && old.is_deleting() == new.is_deleting()
            && old.labels == new.labels
    };
    // Otherwise nothing that matters to adoption has changed.
    if object.metadata.controller().is_some() || change.old.as_deref().is_some_and(is_as_before) {
        return Vec::new();
    }
    let matches = |workload: &Typed<K>| {
        let selector = selector(workload).and_then(|spec| select::from_spec(spec).ok());
        selector.is_some_and(|selector| selector.matches_map(&object.metadata.labels))
    };
    let workloads = select::candidates::<K>(snapshot, namespace, &object.metadata.labels);
    workloads.into_iter().filter(matches).map(|workload| workload.object.key()).collect()
}

/// The key of a pod's controller, if it is of this kind.
pub(crate) fn controller_key(pod: &Object, kind: &str) -> Option<ObjectKey> {
    let reference = pod.metadata.controller().filter(|owner| owner.kind == kind)?;
    Some(ObjectKey::namespaced(pod.metadata.namespace.clone()?, reference.name.clone()))
}
