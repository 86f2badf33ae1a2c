//! Storage classes of claims and volumes.

use quorate_kinds::{StorageClass, storage_class};
use quorate_reconcile::Snapshot;
use quorate_resources::{Object, Typed};
use quorate_types::ObjectKey;
use serde_json::Value;

/// The annotation of the default class.
pub(super) const IS_DEFAULT: &str = "storageclass.kubernetes.io/is-default-class";

/// The class of a claim, if it exists.
pub(super) fn of(snapshot: &Snapshot, claim: &Object) -> Option<Typed<StorageClass>> {
    snapshot.get(&ObjectKey::cluster(storage_class(claim).filter(|name| !name.is_empty())?))
}

/// Whether claims of the class are bound only when a pod uses them.
pub(super) fn waits(class: &StorageClass) -> bool {
    class.volume_binding_mode.as_deref() == Some("WaitForFirstConsumer")
}

/// Whether claims of the class may grow.
pub(super) fn grows(class: &Object) -> bool {
    class.pointer("/allowVolumeExpansion") == Some(&Value::Bool(true))
}
