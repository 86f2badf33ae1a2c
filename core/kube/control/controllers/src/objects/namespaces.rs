//! Helpers for namespaces that several controllers use.

use quorate_reconcile::Snapshot;
use quorate_resources::Object;
use quorate_types::{GroupKind, ObjectKey};

/// The kind `Namespace`.
pub(crate) fn kind() -> GroupKind {
    GroupKind::new("", "Namespace")
}

/// Whether a namespace is terminating, so that nothing can be created in it.
pub(crate) fn is_terminating(snapshot: &Snapshot, name: &str) -> bool {
    snapshot
        .object(&kind(), &ObjectKey::cluster(name))
        .is_some_and(|namespace| namespace.metadata.is_deleting())
}

/// Whether an object or its namespace is being deleted, so that it gets no new dependents.
pub(crate) fn is_deleting(snapshot: &Snapshot, object: &Object) -> bool {
    let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
    object.metadata.is_deleting() || is_terminating(snapshot, namespace)
}
