//! Admission: plugins that check and change objects before they are written.

mod guarded;
mod pod_security;

pub use guarded::Guarded;

use crate::{Change, Error, GroupKind, Object, ObjectKey, Objects};
use async_trait::async_trait;
use quorate_store::{Compare, Op};
use serde_json::Value;
use std::fmt::Debug;
use std::time::Duration;

/// The most that Kubernetes allows a webhook.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// The operation on an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Operation {
    /// It is created.
    Create,
    /// An update of anything but its status.
    Update,
    /// Its deletion is requested.
    Delete,
}

/// What a plugin adds to the transaction that writes the object, for example the update of a counter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claims {
    /// Conditions. If one of them fails, admission runs again with current objects.
    pub compares: Vec<Compare>,
    /// Writes to keys that nothing else in the transaction writes.
    pub ops: Vec<Op>,
}

/// A change as it will be written.
#[derive(Clone, Copy, Debug)]
pub struct Admitted<'a> {
    /// The operation.
    pub operation: Operation,
    /// The object after the change; for a deletion its last state.
    pub object: &'a Object,
    /// The object before the change; `None` if it is created.
    pub old: Option<&'a Object>,
}

/// A request to a subresource with contents of its own, such as `exec` or `eviction` of a pod. It
/// does not write the object.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct PartRequest {
    /// The kind of the object.
    pub kind: GroupKind,
    /// The object.
    pub key: ObjectKey,
    /// The name of the subresource.
    pub part: String,
    /// Whether a connection is opened; otherwise the content counts as created.
    pub connects: bool,
    /// The body of the request, with `apiVersion` and `kind`.
    pub content: Value,
}

impl PartRequest {
    /// A request that creates something in a subresource.
    #[must_use]
    pub fn new(kind: GroupKind, key: ObjectKey, part: impl Into<String>, content: Value) -> Self {
        Self { kind, key, part: part.into(), connects: false, content }
    }

    /// The same request, if it opens a connection, as `exec` does.
    #[must_use]
    pub fn connecting(self) -> Self {
        Self { connects: true, ..self }
    }
}

/// A call that a plugin needs. Kinds have no group here, so the plugin still has to check that.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdmissionRule<'k> {
    /// [`Admission::admit`] for a new object of this kind.
    Create(&'k str),
    /// The same for an update.
    Update(&'k str),
    /// The same for a deletion.
    Delete(&'k str),
    /// [`Admission::admit_status`].
    Status(&'k str),
    /// [`Admission::admit_all`].
    Transaction,
}

impl<'k> AdmissionRule<'k> {
    /// All operations on a kind.
    #[must_use]
    pub fn all(kind: &'k str) -> Vec<Self> {
        vec![Self::Create(kind), Self::Update(kind), Self::Delete(kind)]
    }
}

/// Rejects, changes or counts objects before they are written.
///
/// A panic fails the write of that object with [`Error::Panicked`].
#[async_trait]
pub trait Admission: Send + Sync + Debug + 'static {
    /// Name for error messages.
    fn name(&self) -> &'static str;

    /// The calls in which it has something to do; `None` for all. It is asked once.
    #[doc(hidden)]
    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        None
    }

    /// Handles an object after defaults were set and before it is validated. Changes to a deleted
    /// object are ignored. It may be called several times for one write, so it must not write by
    /// itself, but return claims.
    ///
    /// # Errors
    /// The object is rejected, preferably with [`Error::denied`] or [`Error::Invalid`].
    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error>;

    /// Handles a new status that a client of the API writes. The control plane's own are not subject to admission.
    ///
    /// # Errors
    /// The status is rejected.
    async fn admit_status(
        &self,
        _objects: &Objects,
        _object: &mut Object,
        _old: &Object,
    ) -> Result<(), Error> {
        Ok(())
    }

    /// Checks a request to a subresource.
    ///
    /// # Errors
    /// The request is rejected.
    async fn admit_part(&self, _objects: &Objects, _request: &PartRequest) -> Result<(), Error> {
        Ok(())
    }

    /// Handles all changes of a transaction together, after each was admitted: for limits that concern
    /// several objects. The returned changes are added to the transaction without admission. If one of their
    /// objects has changed since it was read, admission runs again with current objects.
    ///
    /// # Errors
    /// The transaction is rejected.
    async fn admit_all(
        &self,
        _objects: &Objects,
        _changes: &[Admitted<'_>],
    ) -> Result<Vec<Change>, Error> {
        Ok(Vec::new())
    }

    /// How long a call may take; 30 seconds by default. After that it is dropped, and the write fails with
    /// [`Error::TimedOut`].
    fn admit_timeout(&self) -> Option<Duration> {
        Some(TIMEOUT)
    }
}
