//! The stricter rules for events that are written through `events.k8s.io`.

use crate::handlers::Call;
use crate::protocol::response::Failure;
use quorate_kinds::Event;
use quorate_resources::{Error, FieldError, FieldReason, Object};

/// Refuses an event that only the core group would accept. `live` is the event that it replaces.
pub(super) fn check(call: &Call, object: &Object, live: Option<&Object>) -> Result<(), Failure> {
    if call.served_version.as_ref().is_none_or(|served| served.group != "events.k8s.io") {
        return Ok(());
    }
    let mut causes = quorate_kinds::event_faults(object, live);
    if causes.is_empty() {
        return Ok(());
    }
    // What cannot be decoded is not validated.
    if let Err(error) = object.decode::<Event>() {
        let undecodable =
            |cause: &FieldError| FieldError::new(&cause.path, FieldReason::Type, &cause.message);
        causes = error.causes().iter().map(undecodable).collect();
    }
    Err(Error::Invalid { kind: object.group_kind(), key: object.key(), causes }.into())
}
