//! Errors that a new object inherits from its controller.
//!
//! A workload that was stored under looser rules may have a template that is invalid today. It must
//! still be able to replace its pods, so the control plane may create objects with the same errors.
//! Clients may not.

use super::Objects;
use super::plan::PlannedChange;
use crate::{Error, FieldError, ObjectKey};

impl Objects {
    /// Whether a creation has failed only for errors that the object's controller has too.
    pub(super) async fn is_inherited(&self, planned: &PlannedChange<'_>, error: &Error) -> bool {
        let is_own_creation = planned.old.is_none() && self.request().is_none();
        let metadata = &planned.next.metadata;
        if let Error::Invalid { causes, .. } = error
            && let Some(reference) = metadata.controller().filter(|_| is_own_creation)
            && let Ok(info) = self.registry().resolve(&reference.api_version, &reference.kind)
            && info.is_built_in()
            && let key =
                (ObjectKey { namespace: metadata.namespace.clone(), name: reference.name.clone() })
            && let Ok(Some(mut owner)) = self.find(info, &key).await
            && owner.metadata.uid.as_ref() == Some(&reference.uid)
        {
            info.fill(&mut owner);
            let known = info.faults(&owner, None);
            return causes.iter().all(|cause| known.iter().any(|known| is_copy(cause, known)));
        }
        false
    }
}

/// A template lies at another path than its copy, and controllers add to its lists.
fn is_copy(one: &FieldError, other: &FieldError) -> bool {
    let field = |fault: &FieldError| {
        let last = fault.path.rsplit('.').next().unwrap_or_default();
        last.split('[').next().map(str::to_owned)
    };
    one.reason == other.reason && one.message == other.message && field(one) == field(other)
}
