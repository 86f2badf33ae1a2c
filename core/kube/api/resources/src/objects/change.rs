//! Requests for objects, and their results.

use crate::{GroupKind, Object, ObjectKey, Revision, Uid};
use std::sync::Arc;

/// A change of one object.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Change {
    /// Creates an object.
    Create(Object),
    /// Replaces everything but the status.
    Update {
        /// The new object. If it has a resource version, that must be the current one.
        object: Object,
        /// The object as the caller has read it. This saves a read, and the object must be unchanged.
        old: Option<Arc<Object>>,
    },
    /// Replaces only the status.
    UpdateStatus {
        /// The object with the new status. If it has a resource version, that must be the current one.
        object: Object,
        /// The object as the caller has read it. This saves a read, and the object must be unchanged.
        old: Option<Arc<Object>>,
    },
    /// Requests deletion.
    Delete {
        /// The object's kind.
        kind: GroupKind,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The options.
        options: DeleteOptions,
        /// The object as the caller has read it. This saves a read, and the object must be unchanged.
        old: Option<Arc<Object>>,
    },
}

impl Change {
    pub(super) fn object_mut(&mut self) -> Option<&mut Object> {
        match self {
            Self::Create(object)
            | Self::Update { object, .. }
            | Self::UpdateStatus { object, .. } => Some(object),
            Self::Delete { .. } => None,
        }
    }

    /// Group and kind of the object.
    pub(super) fn group_kind(&self) -> GroupKind {
        match self {
            Self::Create(object)
            | Self::Update { object, .. }
            | Self::UpdateStatus { object, .. } => object.group_kind(),
            Self::Delete { kind, .. } => kind.clone(),
        }
    }
}

/// What happens to the dependents of a deleted object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Propagation {
    /// They are deleted after the object.
    #[default]
    Background,
    /// They are deleted first. Until then the object has the finalizer `foregroundDeletion`.
    Foreground,
    /// They are kept. The object has the finalizer `orphan` until they no longer refer to it.
    Orphan,
}

/// Options of a deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteOptions {
    /// Grace period in seconds; `None` for the object's own, zero for immediate deletion. Ignored for kinds
    /// without graceful deletion.
    pub grace_seconds: Option<i64>,
    /// What happens to its dependents.
    pub propagation: Propagation,
    /// Whether the caller has chosen `propagation`. Only then does `Background`, which is also the default, remove the
    /// finalizers `orphan` and `foregroundDeletion`.
    pub names_propagation: bool,
    /// Fails if the object has another uid.
    pub uid: Option<Uid>,
    /// Fails if the object has another resource version.
    pub resource_version: Option<Revision>,
}

/// The result of a deletion.
#[derive(Clone, Debug, PartialEq)]
pub enum Deleted {
    /// The object was deleted; this is its last state.
    Removed(Object),
    /// The object is marked as being deleted, and exists until its finalizers are removed and its end is
    /// confirmed.
    Terminating(Object),
}

impl Deleted {
    /// The object in its last or present state.
    #[must_use]
    pub fn object(&self) -> &Object {
        match self {
            Self::Removed(object) | Self::Terminating(object) => object,
        }
    }

    /// Whether the object was deleted.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        matches!(self, Self::Removed(_))
    }
}

/// The result of a commit.
#[derive(Clone, Debug, PartialEq)]
pub struct Committed {
    /// The store's revision of the changes.
    pub revision: Revision,
    /// The object after each change, in the order of the changes; `None` if it was deleted.
    pub objects: Vec<Option<Object>>,
}

/// What an apply has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The object was created.
    Created,
    /// The object was changed.
    Configured,
    /// The object was up to date, and nothing was written.
    Unchanged,
}

/// The result of `apply`.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// The present object.
    pub object: Object,
    /// What was done.
    pub action: Action,
}

/// The objects of a kind at one revision.
#[derive(Clone, Debug, PartialEq)]
pub struct ObjectList {
    /// The store's revision of the read. A watch from the next revision on misses nothing.
    pub revision: Revision,
    /// The objects, sorted by namespace and name.
    pub items: Vec<Object>,
}
