//! What to do with the dependents of an owner.

use crate::objects::edit;
use quorate_reconcile::Snapshot;
use quorate_resources::{Change, DeleteOptions, Object, OwnerReference, Propagation};
use quorate_seams::bug;
use quorate_types::Uid;
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The finalizer of an owner that is deleted after its dependents.
pub(super) const FOREGROUND: &str = "foregroundDeletion";
/// The finalizer of an owner whose dependents are kept.
pub(super) const ORPHAN: &str = "orphan";

/// The state of an owner, as far as it matters to its dependents.
#[derive(Clone, Debug)]
pub(super) enum Owner {
    /// It exists, and nothing has to be done.
    Alive,
    /// It no longer exists.
    Gone,
    /// It is deleted once its dependents are gone.
    Foreground(Arc<Object>),
    /// It is deleted once its dependents no longer refer to it.
    Orphaning(Arc<Object>),
}

/// The state of an existing owner.
pub(super) fn standing(owner: Arc<Object>) -> Owner {
    let waits_for = |finalizer: &str| owner.metadata.finalizers.iter().any(|own| own == finalizer);
    if !owner.metadata.is_deleting() {
        Owner::Alive
    } else if waits_for(ORPHAN) {
        Owner::Orphaning(owner)
    } else if waits_for(FOREGROUND) {
        Owner::Foreground(owner)
    } else {
        Owner::Alive
    }
}

/// The writes for an owner's dependents. If a dependent has another existing owner according to
/// `has_other`, only the reference is removed, together with all others whose owner `is_gone`.
pub(super) fn plan(
    owner: &Owner,
    uid: &Uid,
    dependents: &[Arc<Object>],
    has_other: impl Fn(&Object) -> bool,
    is_gone: impl Fn(&Object, &OwnerReference) -> bool,
) -> Vec<Change> {
    let forget = |dependent: &Arc<Object>| crate::workload::claim::release(uid, dependent);
    let (has_other, is_gone) = (&has_other, &is_gone);
    let drop = |propagation: Propagation| {
        dependents.iter().filter_map(move |dependent| {
            if has_other(dependent) {
                let stays = |it: &OwnerReference| it.uid != *uid && !is_gone(dependent, it);
                let release = |it: &mut Object| it.metadata.owner_references.retain(stays);
                return Some(edit::changed(dependent, release));
            }
            (!dependent.metadata.is_deleting()).then(|| deletion(dependent, propagation))
        })
    };
    match owner {
        Owner::Alive => Vec::new(),
        Owner::Gone if bug("garbage-collector-keeps-dependents") => Vec::new(),
        Owner::Gone => drop(Propagation::Background).collect(),
        Owner::Orphaning(_) => dependents.iter().map(forget).collect(),
        Owner::Foreground(_) => drop(Propagation::Foreground).collect(),
    }
}

/// The write that removes the finalizer of a waiting owner, once its dependents allow it.
pub(super) fn remove_finalizer(
    snapshot: &Snapshot,
    owner: &Owner,
    dependents: &[Arc<Object>],
) -> Option<Change> {
    let (owner, finalizer) = match owner {
        Owner::Alive | Owner::Gone => return None,
        Owner::Orphaning(owner) => (owner, ORPHAN),
        Owner::Foreground(owner) => (owner, FOREGROUND),
    };
    let remove = |owner: &mut Object| owner.metadata.finalizers.retain(|own| own != finalizer);
    is_free(snapshot, owner, dependents.iter().cloned()).then(|| edit::changed(owner, remove))
}

/// Whether no dependent blocks an owner that waits for them.
pub(super) fn is_free(
    snapshot: &Snapshot,
    owner: &Arc<Object>,
    mut dependents: impl Iterator<Item = Arc<Object>>,
) -> bool {
    match standing(Arc::clone(owner)) {
        Owner::Alive | Owner::Gone => false,
        Owner::Orphaning(_) => dependents.next().is_none(),
        Owner::Foreground(_) => !is_blocked(snapshot, owner, dependents),
    }
}

/// Whether the reference of a dependent identifies this owner: uid, kind, name and namespace are
/// the same. Otherwise the reference is forged, or was copied from another namespace.
pub(super) fn is_owner(owner: &Object, dependent: &Object, reference: &OwnerReference) -> bool {
    let namespace = &owner.metadata.namespace;
    owner.kind == reference.kind
        && group(&owner.api_version) == group(&reference.api_version)
        && owner.metadata.name == reference.name
        && (namespace.is_none() || *namespace == dependent.metadata.namespace)
}

pub(super) fn group(api_version: &str) -> &str {
    api_version.rsplit_once('/').map_or("", |(group, _)| group)
}

/// Whether an owner has to wait for any of its dependents. It does not for one that waits for the owner in turn, directly
/// or through others, because none of them would ever be deleted.
fn is_blocked(
    snapshot: &Snapshot,
    owner: &Object,
    mut dependents: impl Iterator<Item = Arc<Object>>,
) -> bool {
    let waiting = LazyCell::new(|| waiting_for(snapshot, owner));
    dependents.any(|dependent| {
        let is_in_cycle = |uid| waits(&dependent) && waiting.contains(uid);
        blocked_by(&dependent).any(|uid| owner.metadata.uid.as_ref() == Some(uid))
            && !dependent.metadata.uid.as_ref().is_some_and(is_in_cycle)
    })
}

/// The objects whose deletion waits for this one, directly or through others.
fn waiting_for(snapshot: &Snapshot, object: &Object) -> BTreeSet<Uid> {
    let (mut next, mut seen) = (Vec::from_iter(blocked_by(object).cloned()), BTreeSet::new());
    while let Some(uid) = next.pop() {
        if let Some(waiting) = snapshot.by_uid(&uid).filter(waits).filter(|_| seen.insert(uid)) {
            next.extend(blocked_by(&waiting).cloned());
        }
    }
    seen
}

fn waits(object: &Arc<Object>) -> bool {
    matches!(standing(Arc::clone(object)), Owner::Foreground(_))
}

fn blocked_by(object: &Object) -> impl Iterator<Item = &Uid> {
    object.metadata.owner_references.iter().filter(|it| it.block_owner_deletion).map(|it| &it.uid)
}

fn deletion(object: &Arc<Object>, propagation: Propagation) -> Change {
    edit::deletion_with(object, DeleteOptions { propagation, ..DeleteOptions::default() })
}
