//! The canonical form of the built-in kinds: the JSON that Kubernetes writes after it has read an object into its Go
//! types.
//!
//! Many fields are left out if they are zero, others are always present, and quantities and times have one spelling.
//! Objects are stored in this form, so code that compares a desired object with a stored one should use [`same`].
//!
//! Invariants: the form is idempotent, and means the same to `k8s-openapi` as the original. Unknown fields and values
//! of the wrong type stay, so that decoding reports them.

mod conforms;
pub(crate) mod list_items;
mod quantity;
#[doc(hidden)]
pub mod table;
mod walk;

pub(crate) use conforms::conforms;

use crate::{FieldError, Object};
use serde_json::Value;
use table::Message;
use walk::{Pass, Walk};

/// Converts an object to the canonical form. Objects of other than the built-in kinds are unchanged.
pub fn canonicalize(object: &mut Object) {
    if let Some(message) = table::of_kind(&object.api_version, &object.kind) {
        Walk::new(Pass::Complete).body(message, &mut object.body);
    }
}

/// Like [`canonicalize`], for the JSON of an object. Its metadata is unchanged.
pub fn canonicalize_value(object: &mut Value) {
    let text = |name: &str| object.get(name).and_then(Value::as_str).unwrap_or_default();
    let message = table::of_kind(text("apiVersion"), text("kind"));
    if let (Some(message), Value::Object(fields)) = (message, object) {
        Walk::new(Pass::Complete).body(message, fields);
    }
}

/// Whether two objects are equal in the canonical form.
#[must_use]
pub fn same(one: &Object, other: &Object) -> bool {
    if one.metadata != other.metadata {
        return false;
    }
    let canonical = |object: &Object| {
        let mut object = object.clone();
        canonicalize(&mut object);
        object
    };
    one == other || canonical(one) == canonical(other)
}

/// Whether an object has this status already, or will have the same after it is written.
#[must_use]
pub fn has_status(object: &Object, status: &Value) -> bool {
    let Some(present) = object.body.get("status") else { return false };
    let as_stored = |message| {
        let mut status = status.clone();
        complete_status(message, &mut status);
        status == *present
    };
    present == status || table::of_kind(&object.api_version, &object.kind).is_some_and(as_stored)
}

/// Prepares an object for its defaults: removes nulls and zeros that stand for missing fields, and respells values.
/// Returns the values that cannot be read.
pub(crate) fn read(message: &Message, object: &mut Object) -> Vec<FieldError> {
    let mut walk = Walk::new(Pass::Read);
    walk.body(message, &mut object.body);
    walk.faults()
}

/// Converts the status of a kind to the canonical form.
pub(crate) fn complete_status(message: &Message, status: &mut Value) {
    if let Some(field) = message.member("status") {
        Walk::new(Pass::Complete).values(field, status);
    }
}

#[cfg(test)]
mod tests;
