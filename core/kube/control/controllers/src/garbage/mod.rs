//! The garbage collector: deletes objects whose owners are gone.
//!
//! Guarantees: an object is deleted when all its owners are gone, where owners are identified by
//! uid, kind, name and namespace together. If only some of them are gone, their references are
//! removed. An owner that is deleted with the policy `Foreground` is removed after its dependents;
//! with `Orphan` the dependents are kept. The cache alone never leads to a deletion: whether an
//! owner is gone is read from the store. Owners of unknown kinds count as existing.
//!
//! The keys of this controller are uids of owners.

mod plan;

use crate::objects::separate_commits::commit_separately;
use plan::Owner;
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Object, OwnerReference};
use quorate_types::{GroupKind, ObjectKey, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Of the references of one object to owners that the cache does not have, the most that get a call.
/// A call looks at all references of a dependent, and removes all whose owners are gone.
const MAX_UNSEEN_OWNERS: usize = 4;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct GarbageCollector;

#[async_impl]
impl Reconciler for GarbageCollector {
    fn name(&self) -> &'static str {
        "garbage"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::any(concerned).only_if(|_, change| {
            change.new.as_ref().is_none_or(|new| new.metadata.is_deleting())
                || change.versions().any(|it| references(it).next().is_some())
        })]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let uid = Uid::from_stored(key.name.clone());
        let found = cx.snapshot().by_uid(&uid);
        let (own, strangers): (Vec<_>, Vec<_>) =
            cx.snapshot().owned_objects(&uid).into_iter().partition(|dependent| {
                found.as_ref().is_some_and(|owner| means(dependent, &uid, owner))
            });
        let mut known = OwnerCache::default();
        let mut orphans = Vec::new();
        for dependent in strangers {
            let reference = references(&dependent).find(|reference| reference.uid == uid);
            let Some(reference) = reference else { continue };
            if !known.exists(cx, &dependent, reference).await? {
                if found.is_some() {
                    record_invalid_owner(cx, &dependent, reference).await;
                }
                orphans.push(dependent);
            }
        }
        let owner = found.map_or(Owner::Gone, plan::standing);
        let mut changes = Vec::new();
        for (owner, dependents) in [(&owner, &own), (&Owner::Gone, &orphans)] {
            if dependents.is_empty() || matches!(owner, Owner::Alive) {
                continue;
            }
            known.learn_others(cx, &uid, dependents).await?;
            let has_other = |dependent: &Object| known.has_other(&uid, dependent);
            let is_gone = |dependent: &Object, reference: &OwnerReference| {
                known.0.get(&OwnerCache::id(dependent, reference)) == Some(&false)
            };
            changes.extend(plan::plan(owner, &uid, dependents, has_other, is_gone));
        }
        if changes.is_empty() {
            changes.extend(plan::remove_finalizer(cx.snapshot(), &owner, &own));
        }
        // The writes change a dependent or the owner, which triggers the next call if more is left
        // to do.
        commit_separately(cx, changes).await?;
        Ok(Next::Done)
    }
}

/// Records an event that the uid of a reference belongs to a different object, mostly one of the
/// same name in another namespace.
async fn record_invalid_owner(cx: &Context, dependent: &Object, reference: &OwnerReference) {
    let OwnerReference { api_version, kind, name, uid, .. } = reference;
    let namespace = dependent.metadata.namespace.as_deref().unwrap_or_default();
    let message = format!(
        "ownerRef [{api_version}/{kind}, namespace: {namespace}, name: {name}, uid: {uid}] does not exist in \
         namespace {namespace:?}"
    );
    cx.event(dependent, EventType::Warning, "OwnerRefInvalidNamespace", message).await;
}

/// An owner, identified by all fields of a reference.
type OwnerId = (GroupKind, ObjectKey, Uid);

/// Whether the owners that were checked so far exist.
#[derive(Debug, Default)]
struct OwnerCache(BTreeMap<OwnerId, bool>);

impl OwnerCache {
    fn id(dependent: &Object, reference: &OwnerReference) -> OwnerId {
        let group = plan::group(&reference.api_version);
        let namespace = dependent.metadata.namespace.clone();
        let key = ObjectKey { namespace, name: reference.name.clone() };
        (GroupKind::new(group, reference.kind.clone()), key, reference.uid.clone())
    }

    /// Checks whether the owner that a reference identifies exists.
    async fn exists(
        &mut self,
        cx: &Context,
        dependent: &Object,
        reference: &OwnerReference,
    ) -> Result<bool, Error> {
        let id = Self::id(dependent, reference);
        if let Some(known) = self.0.get(&id) {
            return Ok(*known);
        }
        let seen = cx.snapshot().by_uid(&reference.uid);
        let exists = seen.is_some_and(|owner| plan::is_owner(&owner, dependent, reference))
            || is_stored(cx, &id).await?;
        self.0.insert(id, exists);
        Ok(exists)
    }

    /// Checks whether the other owners of the dependents exist.
    async fn learn_others(
        &mut self,
        cx: &Context,
        uid: &Uid,
        dependents: &[Arc<Object>],
    ) -> Result<(), Error> {
        for dependent in dependents {
            for reference in references(dependent).filter(|reference| reference.uid != *uid) {
                self.exists(cx, dependent, reference).await?;
            }
        }
        Ok(())
    }

    fn has_other(&self, uid: &Uid, dependent: &Object) -> bool {
        references(dependent)
            .filter(|reference| reference.uid != *uid)
            .any(|reference| self.0.get(&Self::id(dependent, reference)) == Some(&true))
    }
}

/// Reads from the store whether an owner exists. A cluster-scoped object cannot have an owner in a
/// namespace; such a reference never leads to its deletion.
async fn is_stored(cx: &Context, (kind, key, uid): &OwnerId) -> Result<bool, Error> {
    let Some(info) = cx.objects().registry().kind(kind) else { return Ok(true) };
    if info.namespaced && key.namespace.is_none() {
        return Ok(true);
    }
    let namespace = key.namespace.clone().filter(|_| info.namespaced);
    let key = ObjectKey { namespace, name: key.name.clone() };
    match cx.objects().get(kind, &key).await {
        Ok(owner) => Ok(owner.metadata.uid.as_ref() == Some(uid)),
        Err(error) if error.is_not_found() => Ok(false),
        Err(error) => Err(error.into()),
    }
}

fn references(object: &Object) -> impl Iterator<Item = &OwnerReference> {
    object.metadata.owner_references.iter()
}

/// Whether the reference with this uid identifies the given owner.
fn means(dependent: &Object, uid: &Uid, owner: &Object) -> bool {
    let mut same = references(dependent).filter(|reference| reference.uid == *uid);
    same.any(|reference| plan::is_owner(owner, dependent, reference))
}

/// The owners to check after a change. Most changes affect none: the owners exist, and are not
/// being deleted.
fn concerned(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let are_new = change.new.as_ref().is_some_and(|new| {
        let owners = &new.metadata.owner_references;
        change.old.as_ref().is_none_or(|old| old.metadata.owner_references != *owners)
    });
    let mut uids: BTreeSet<&Uid> = BTreeSet::new();
    for object in change.versions() {
        let (mut unseen, mut asked) = (0, BTreeSet::new());
        for reference in references(object) {
            let owner = snapshot.by_uid(&reference.uid);
            let must_check = match owner.filter(|it| plan::is_owner(it, object, reference)) {
                Some(owner) if !owner.metadata.is_deleting() => false,
                Some(_) if are_new => true,
                Some(owner) => {
                    asked.insert(&reference.uid) && is_free(snapshot, &owner, &reference.uid)
                }
                // Any change of an orphan is a reason to try again.
                None => {
                    unseen += 1;
                    change.new.is_some() && unseen <= MAX_UNSEEN_OWNERS
                }
            };
            uids.extend(must_check.then_some(&reference.uid));
        }
    }
    uids.extend(going(snapshot, change));
    uids.into_iter().map(|uid| ObjectKey::cluster(uid.as_str())).collect()
}

/// Whether a waiting owner need wait no longer. Objects that only name its uid do not hold it.
fn is_free(snapshot: &Snapshot, owner: &Arc<Object>, uid: &Uid) -> bool {
    let own = snapshot.dependents(uid).filter(|dependent| means(dependent, uid, owner));
    plan::is_free(snapshot, owner, own)
}

/// The changed object itself, if its deletion has just started or finished, and it has dependents
/// or waits for them.
fn going<'c>(snapshot: &Snapshot, change: &'c CacheChange) -> Option<&'c Uid> {
    let uid = change.latest()?.metadata.uid.as_ref()?;
    let turned = change.new.as_ref().is_none_or(|new| {
        let same = |old: &Arc<Object>| {
            old.metadata.is_deleting() && old.metadata.finalizers == new.metadata.finalizers
        };
        new.metadata.is_deleting() && !change.old.as_ref().is_some_and(same)
    });
    let waits = || {
        let waits_for = |name: &String| name == plan::FOREGROUND || name == plan::ORPHAN;
        change.new.as_ref().is_some_and(|new| new.metadata.finalizers.iter().any(waits_for))
    };
    (turned && (waits() || snapshot.dependents(uid).next().is_some())).then_some(uid)
}

#[cfg(test)]
mod tests;
