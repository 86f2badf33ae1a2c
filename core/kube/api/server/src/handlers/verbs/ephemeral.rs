//! The subresource `ephemeralcontainers` of pods, by which `kubectl debug` adds containers to a running pod.
//!
//! Invariant: the list of ephemeral containers changes only through this subresource, which changes nothing
//! else.

use super::resize;
use crate::protocol::response::Failure;
use quorate_resources::{Error, FieldError, FieldReason, KindInfo, Object};
use serde_json::Value;

/// The name of the subresource.
pub(super) const PART: &str = "ephemeralcontainers";

const FIELD: &str = "ephemeralContainers";

/// Limits a change through the subresource to these containers. Rejects other changes of them, and
/// does the same for [`resize`].
pub(super) fn confine(
    info: &KindInfo,
    part: &str,
    object: &mut Object,
    live: &Object,
) -> Result<(), Failure> {
    let is_pod = info.group.is_empty() && info.kind == "Pod";
    if part == PART {
        let wanted = take(object);
        reset(object, live);
        if let Some(spec) = object.body.get_mut("spec").and_then(Value::as_object_mut) {
            match wanted {
                Some(wanted) => drop(spec.insert(FIELD.to_owned(), wanted)),
                None => drop(spec.remove(FIELD)),
            }
        }
    } else if is_pod && part.is_empty() && given(object) != given(live) {
        let message = "pod updates may not change ephemeral containers: use `kubectl debug`, or the \
                       subresource ephemeralcontainers";
        return Err(forbidden(live, "spec", message));
    } else if is_pod {
        return resize::confine(info, part, object, live);
    }
    Ok(())
}

/// Discards all changes of a pod.
pub(super) fn reset(object: &mut Object, live: &Object) {
    object.body.clone_from(&live.body);
    object.metadata.labels.clone_from(&live.metadata.labels);
    object.metadata.annotations.clone_from(&live.metadata.annotations);
    object.metadata.finalizers.clone_from(&live.metadata.finalizers);
    object.metadata.owner_references.clone_from(&live.metadata.owner_references);
}

/// The refusal of a change of a pod's field.
pub(super) fn forbidden(live: &Object, path: &str, message: &str) -> Failure {
    let causes = vec![FieldError::new(path, FieldReason::Forbidden, message)];
    Failure::Objects(Error::Invalid { kind: live.group_kind(), key: live.key(), causes })
}

/// The ephemeral containers of an object; an empty list counts as none.
fn given(object: &Object) -> Option<&Value> {
    let found = object.pointer("/spec/ephemeralContainers")?;
    Some(found).filter(|found| found.as_array().is_none_or(|items| !items.is_empty()))
}

fn take(object: &mut Object) -> Option<Value> {
    object.body.get_mut("spec")?.as_object_mut()?.remove(FIELD)
}
