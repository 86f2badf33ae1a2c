//! Special rules for namespaces: the subresource `finalize`, and namespaces that cannot be deleted.
//!
//! Invariant: `spec.finalizers` changes only through the subresource. If a replaced manifest could remove them, a
//! deleted namespace would disappear at once and leave its objects behind.

use crate::protocol::response::Failure;
use quorate_resources::{Error, KindInfo, Object, ObjectKey};
use serde_json::{Value, json};

/// The name of the subresource.
pub(super) const PART: &str = "finalize";

const FIELD: &str = "finalizers";
/// Namespaces that cannot be deleted, because the control plane needs them.
const IMMORTAL_NAMESPACES: [&str; 3] = ["default", "kube-public", "kube-system"];

pub(super) fn is_one(info: &KindInfo) -> bool {
    info.group.is_empty() && info.kind == "Namespace"
}

/// Keeps the finalizers of a namespace unchanged, except in writes to the subresource.
pub(super) fn confine(info: &KindInfo, part: &str, object: &mut Object, live: &Object) {
    if !is_one(info) || part == PART {
        return;
    }
    let spec = object.body.entry("spec").or_insert_with(|| json!({}));
    let Some(spec) = spec.as_object_mut() else { return };
    match live.pointer("/spec/finalizers") {
        Some(kept) => drop(spec.insert(FIELD.to_owned(), Value::clone(kept))),
        None => drop(spec.remove(FIELD)),
    }
}

/// Refuses to delete the namespaces of the control plane.
pub(super) fn may_go(info: &KindInfo, key: &ObjectKey) -> Result<(), Failure> {
    if !is_one(info) || !IMMORTAL_NAMESPACES.contains(&key.name.as_str()) {
        return Ok(());
    }
    let reason = "this namespace may not be deleted".to_owned();
    Err(Error::Denied { kind: info.group_kind(), key: key.clone(), reason }.into())
}
