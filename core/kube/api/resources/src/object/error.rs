//! Errors of requests for objects, and whether the write may nevertheless have taken effect.

use crate::ownership::Conflict;
use crate::patch::PatchError;
use crate::{FieldError, GroupKind, Object, ObjectKey, confusable, field};
use quorate_store::Certainty;
use thiserror::Error;

/// Why a request for an object has failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Error {
    /// The object does not exist.
    #[error("{kind} {key} not found")]
    NotFound {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
    },
    /// An object of this name exists already.
    #[error("{kind} {key} already exists")]
    AlreadyExists {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
    },
    /// The object has changed since it was read, or is not the expected one.
    #[error("{kind} {key} has changed: {reason}; read it again and repeat the change")]
    Conflict {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// What does not match.
        reason: String,
    },
    /// Fields are invalid.
    #[error("{kind} {key} is invalid: {}", field::join(causes))]
    Invalid {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The first errors that were found, at most a hundred. If there are more, one without a path counts them.
        causes: Vec<FieldError>,
    },
    /// The kind is not registered.
    #[error("unknown kind {kind:?} in apiVersion {api_version:?}{hint}")]
    UnknownKind {
        /// The requested group and version.
        api_version: String,
        /// The requested kind.
        kind: String,
        /// A suggestion that can be appended to a sentence; empty if no name is similar.
        hint: String,
    },
    /// Another kind has the same name or plural.
    #[error("kind {kind} is registered already ({reason})")]
    KindExists {
        /// The kind.
        kind: GroupKind,
        /// What is the same.
        reason: String,
    },
    /// The namespace does not exist.
    #[error("namespace {namespace:?} of {kind} {key} not found: create it first")]
    NamespaceMissing {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The namespace.
        namespace: String,
    },
    /// The namespace is being deleted.
    #[error("namespace {namespace:?} is being deleted, {kind} {key} cannot be created in it")]
    NamespaceTerminating {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The namespace.
        namespace: String,
    },
    /// The object is too large to store.
    #[error("{kind} {key} is too large: {bytes} bytes, the limit is {limit}")]
    TooLarge {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The size of its JSON in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// A value or stored bytes that are not a valid object.
    #[error("{what} cannot be read: {message}")]
    Malformed {
        /// What was read.
        what: String,
        /// Why it is invalid.
        message: String,
    },
    /// A commit contains two changes of the same object.
    #[error("{kind} {key} occurs twice in one commit: combine the changes")]
    Twice {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
    },
    /// An admission plugin rejects the object.
    #[error("{kind} {key} is refused: {reason}")]
    Denied {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The plugin, and the reason.
        reason: String,
    },
    /// A webhook, which admission has called, rejects the object with a message of its own.
    #[error("{message}")]
    Rejected {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The status code for clients.
        code: u16,
        /// The webhook, and its reason.
        message: String,
    },
    /// Other writers kept changing something that the write depends on.
    #[error("{kind} {key} was not written: {reason} changed {attempts} times in a row; try again")]
    Contended {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// What kept changing.
        reason: &'static str,
        /// Number of attempts.
        attempts: u32,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
    /// A server-side apply would change fields of other managers.
    #[error(
        "{kind} {key} has fields of other managers: {}; leave them out, or force the apply",
        listed(conflicts)
    )]
    FieldConflict {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The fields and their managers.
        conflicts: Vec<Conflict>,
    },
    /// A patch is malformed, or does not fit the object.
    #[error("{kind} {key} cannot be patched: {source}")]
    Patch {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The reason.
        source: PatchError,
    },
    /// An admission plugin or a function of the kind panicked.
    #[error("{kind} {key} was not written: {message}")]
    Panicked {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// What panicked, and the message of the panic.
        message: String,
    },
    /// An admission plugin did not answer within [its time limit](crate::Admission::admit_timeout).
    #[error("{kind} {key} was not written: admission plugin {plugin} did not answer in time")]
    TimedOut {
        /// The kind.
        kind: GroupKind,
        /// The object.
        key: ObjectKey,
        /// The name of the plugin.
        plugin: &'static str,
    },
}

fn listed(conflicts: &[Conflict]) -> String {
    let each = conflicts.iter().map(|it| format!("{} ({})", it.path, it.manager));
    each.collect::<Vec<_>>().join(", ")
}

impl Error {
    /// Whether the write may have taken effect.
    #[must_use]
    pub fn certainty(&self) -> Certainty {
        match self {
            Self::Store(error) => error.certainty(),
            _ => Certainty::DefinitelyNot,
        }
    }

    /// Whether the object has changed since it was read.
    #[must_use]
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Conflict { .. } | Self::Contended { .. })
    }

    /// Whether the object does not exist.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::NotFound { .. })
    }

    /// Whether an object of this name exists already.
    #[must_use]
    pub fn is_already_exists(&self) -> bool {
        matches!(self, Self::AlreadyExists { .. })
    }

    /// The errors of an invalid object; empty for every other error.
    #[must_use]
    pub fn causes(&self) -> &[FieldError] {
        match self {
            Self::Invalid { causes, .. } => causes,
            _ => &[],
        }
    }

    /// The error with which an admission plugin rejects an object. The client receives the reason.
    pub fn denied(object: &Object, reason: impl Into<String>) -> Self {
        Self::Denied { kind: object.group_kind(), key: object.key(), reason: reason.into() }
    }

    pub(crate) fn invalid(object: &Object, causes: Vec<FieldError>) -> Self {
        let mut causes = field::Causes::from_iter(causes).listed();
        for cause in &mut causes {
            let text = cause.to_string();
            let advice = confusable::advice(&text);
            if !text.contains(&advice) {
                cause.message.push_str(&advice);
            }
        }
        let mut key = object.key();
        if key.name.is_empty() {
            key.name = object.metadata.generate_name.clone().unwrap_or_default();
        }
        Self::Invalid { kind: object.group_kind(), key, causes }
    }

    pub(crate) fn conflict(object: &Object, reason: impl Into<String>) -> Self {
        Self::Conflict { kind: object.group_kind(), key: object.key(), reason: reason.into() }
    }
}
