//! Maps changed objects to the keys that have to be reconciled.

use crate::cache::Predicate;
use crate::{CacheChange, Snapshot};
use quorate_resources::{Object, OwnerReference};
use quorate_types::{GroupKind, ObjectKey};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

type Mapping = Arc<dyn Fn(&Snapshot, &CacheChange) -> Vec<ObjectKey> + Send + Sync>;

/// A kind that a reconciler watches, and the keys to reconcile when an object of it changes.
///
/// ```
/// # use {quorate_kinds::{Deployment, ReplicaSet}, quorate_reconcile::Watch, quorate_resources::Kind};
/// // A deployment is reconciled when it changes, and when one of its replica sets does.
/// let (owner, owned) = (Deployment::group_kind(), ReplicaSet::group_kind());
/// let watches = vec![Watch::own(owner.clone()), Watch::owned(owned, owner)];
/// ```
#[derive(Clone)]
pub struct Watch {
    /// `None` for every kind.
    kind: Option<GroupKind>,
    route: Route,
    predicate: Option<Predicate>,
}

#[derive(Clone)]
enum Route {
    Own,
    Owned(GroupKind),
    Map(Mapping),
}

impl Watch {
    /// The key is that of the changed object.
    #[must_use]
    pub fn own(kind: GroupKind) -> Self {
        Self { kind: Some(kind), route: Route::Own, predicate: None }
    }

    /// The keys are those of the changed object's owners of kind `owner`, controller or not, before and after the change.
    #[must_use]
    pub fn owned(kind: GroupKind, owner: GroupKind) -> Self {
        let watch = Self { kind: Some(kind), route: Route::Owned(owner.clone()), predicate: None };
        watch.only_if(move |_, change| {
            change
                .versions()
                .flat_map(|it| &it.metadata.owner_references)
                .any(|it| is_kind(it, &owner))
        })
    }

    /// The function returns the keys. It runs on the reconciler's task and must be quick. The snapshot that
    /// it receives is the one after the change.
    pub fn map(
        kind: GroupKind,
        f: impl Fn(&Snapshot, &CacheChange) -> Vec<ObjectKey> + Send + Sync + 'static,
    ) -> Self {
        Self { kind: Some(kind), route: Route::Map(Arc::new(f)), predicate: None }
    }

    /// Like [`Watch::map`], for changes of every kind.
    pub fn any(
        f: impl Fn(&Snapshot, &CacheChange) -> Vec<ObjectKey> + Send + Sync + 'static,
    ) -> Self {
        Self { kind: None, route: Route::Map(Arc::new(f)), predicate: None }
    }

    /// Other changes do not even wake the reconciler. The function runs on the cache's task, and must not panic.
    #[must_use]
    #[doc(hidden)]
    pub fn only_if(
        self,
        predicate: impl Fn(&Snapshot, &CacheChange) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { predicate: Some(Arc::new(predicate)), ..self }
    }

    /// The same while the cluster has no object of this kind.
    #[must_use]
    #[doc(hidden)]
    pub fn only_with(self, kind: GroupKind) -> Self {
        self.only_if(move |snapshot, _| snapshot.has_any(&kind))
    }

    /// The kind that is watched; `None` for all.
    #[must_use]
    pub fn kind(&self) -> Option<&GroupKind> {
        self.kind.as_ref()
    }

    /// Whether changes of this kind are watched.
    #[must_use]
    #[doc(hidden)]
    pub fn concerns(&self, kind: &GroupKind) -> bool {
        self.kind.as_ref().is_none_or(|own| own == kind)
    }

    /// The keys to reconcile after a change; none if its kind is not watched.
    #[must_use]
    #[doc(hidden)]
    pub fn keys(&self, snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
        if !self.concerns(&change.kind)
            || self.predicate.as_ref().is_some_and(|it| !it(snapshot, change))
        {
            return Vec::new();
        }
        match &self.route {
            Route::Own => vec![change.key.clone()],
            Route::Owned(owner) => owner_keys(snapshot, change, owner),
            Route::Map(f) => f(snapshot, change),
        }
    }
}

/// Tells whether one of the watches may have keys for a change.
pub(crate) fn any_matters(watches: &[Watch]) -> impl Fn(&Snapshot, &CacheChange) -> bool + use<> {
    let all: Vec<_> = watches.iter().map(|it| (it.kind.clone(), it.predicate.clone())).collect();
    move |snapshot: &Snapshot, change: &CacheChange| {
        all.iter().any(|(kind, predicate)| {
            // The name first: most kinds share their group.
            kind.as_ref().is_none_or(|it| it.kind == change.kind.kind && *it == change.kind)
                && predicate.as_ref().is_none_or(|it| it(snapshot, change))
        })
    }
}

/// The kinds whose objects the keys of these watches name.
pub(crate) fn reconciled_kinds(watches: &[Watch]) -> Vec<GroupKind> {
    let kinds = watches.iter().filter_map(|watch| match &watch.route {
        Route::Own => watch.kind.as_ref(),
        Route::Owned(owner) => Some(owner),
        Route::Map(_) => None,
    });
    kinds.collect::<BTreeSet<_>>().into_iter().cloned().collect()
}

/// If an object has lost its owner, the former owner is reconciled as well.
fn owner_keys(snapshot: &Snapshot, change: &CacheChange, owner: &GroupKind) -> Vec<ObjectKey> {
    let keys: BTreeSet<ObjectKey> = change
        .versions()
        .flat_map(|object| {
            let references =
                object.metadata.owner_references.iter().filter(|it| is_kind(it, owner));
            references.map(move |reference| owner_key(snapshot, object, owner, reference))
        })
        .collect();
    keys.into_iter().collect()
}

/// Whether a reference points to an object of this kind, in any version.
pub(crate) fn is_kind(reference: &OwnerReference, kind: &GroupKind) -> bool {
    let group = reference.api_version.rsplit_once('/').map_or("", |(group, _)| group);
    reference.kind == kind.kind && group == kind.group
}

/// An owner is in the same namespace or cluster-scoped.
fn owner_key(
    snapshot: &Snapshot,
    object: &Object,
    owner: &GroupKind,
    reference: &OwnerReference,
) -> ObjectKey {
    let cluster = ObjectKey::cluster(reference.name.clone());
    match &object.metadata.namespace {
        Some(namespace) if !snapshot.contains(owner, &cluster) => {
            ObjectKey::namespaced(namespace.clone(), reference.name.clone())
        }
        _ => cluster,
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let route = match &self.route {
            Route::Own => "own".to_owned(),
            Route::Owned(owner) => format!("owned by {owner}"),
            Route::Map(_) => "mapped".to_owned(),
        };
        match &self.kind {
            Some(kind) => write!(f, "Watch({kind}, {route})"),
            None => write!(f, "Watch(every kind, {route})"),
        }
    }
}
