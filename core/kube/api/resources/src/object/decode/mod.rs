//! Decodes JSON into Rust types, with the path of every error.
//!
//! A serde deserializer over JSON values. It keeps track of the path, so that errors name the field, and
//! knows the fields of each struct, so that errors about unknown fields suggest a similar one.

mod error;
mod source;
mod value;

pub(crate) use error::DecodeError;
pub(crate) use value::Fields;

use crate::field::Path;
use crate::ownership::ManagedFields;
use crate::stack::on_large_stack;
use crate::{FieldError, Metadata, Object};
use serde::de::DeserializeOwned;
use serde_json::Value;
use value::Cursor;

/// Decodes a value and ignores unknown fields. Paths in errors start with `path`.
pub(crate) fn lenient<T: DeserializeOwned>(value: &Value, path: &str) -> Result<T, FieldError> {
    let path = Path::Root(path);
    T::deserialize(Cursor { value, path: &path, fields: Fields::AnyAllowed })
        .map_err(DecodeError::into_field_error)
}

/// Decodes an object.
pub(crate) fn object<T: DeserializeOwned>(
    object: &Object,
    fields: Fields,
) -> Result<T, FieldError> {
    from_parts(object, &to_json(&object.metadata)?, fields)
}

/// Checks that an object can be decoded, and has no unknown fields.
pub(crate) fn check<T: DeserializeOwned>(object: &Object) -> Result<(), FieldError> {
    from_parts::<T>(object, &without_field_sets(&object.metadata)?, Fields::KnownOnly).map(drop)
}

/// The sets of managed fields may be any JSON, so there is nothing to check in them.
fn without_field_sets(metadata: &Metadata) -> Result<Value, FieldError> {
    let entries = metadata.managed_fields.iter().map(ManagedFields::without_fields);
    to_json(&metadata.with_managed_fields(entries.collect()))
}

fn to_json(metadata: &Metadata) -> Result<Value, FieldError> {
    serde_json::to_value(metadata)
        .map_err(|error| FieldError::invalid("metadata", error.to_string()))
}

fn from_parts<T: DeserializeOwned>(
    object: &Object,
    metadata: &Value,
    fields: Fields,
) -> Result<T, FieldError> {
    let decode = || T::deserialize(source::ObjectSource { object, metadata, fields });
    // A schema is the only recursive type of Kubernetes.
    let has_schema = object.kind == "CustomResourceDefinition";
    let decoded = if has_schema { on_large_stack(decode) } else { decode() };
    decoded.map_err(DecodeError::into_field_error)
}

#[cfg(test)]
mod tests;
