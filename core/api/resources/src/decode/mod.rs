//! Decodes JSON into Rust types, with the path of every error.
//!
//! A serde deserializer over JSON values. It keeps track of the path, so that errors name the field, and
//! knows the fields of each struct, so that errors about unknown fields suggest a similar one.

mod error;
mod source;
mod value;

pub(crate) use error::DecodeError;
pub(crate) use value::Fields;

use crate::{FieldError, Object};
use serde::de::DeserializeOwned;
use serde_json::Value;
use value::{Cursor, Path};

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
    let metadata = serde_json::to_value(&object.metadata)
        .map_err(|error| FieldError::invalid("metadata", error.to_string()))?;
    let source = source::ObjectSource { object, metadata: &metadata, fields };
    T::deserialize(source).map_err(DecodeError::into_field_error)
}

#[cfg(test)]
mod tests;
