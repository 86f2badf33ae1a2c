//! The patches that clients send: lists of operations, merge patches, strategic merge patches.
//!
//! Pure: a patch and a document give a document or a reason. Server-side apply is
//! [`crate::ownership`].

mod json;
mod merge;
mod strategic;

pub use json::json_patch;
pub use merge::merge_patch;
pub use strategic::{strategic_patch, strategic_patch_owned};

use crate::schema::Schema;
use serde_json::Value;
use thiserror::Error;

/// A change to some fields of an object, as for `kubectl patch --type`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Patch {
    /// A list of operations (RFC 6902). With `test`, the change depends on a value.
    Json(Value),
    /// The fields to set (RFC 7396). Null removes a field, and a list replaces the whole list.
    Merge(Value),
    /// The same, but lists of the built-in kinds are merged, such as containers by their names.
    Strategic(Value),
}

impl Patch {
    /// The patched document. Only a strategic merge patch needs the schema.
    ///
    /// # Errors
    /// The patch is malformed, or does not fit the document.
    pub fn apply(
        &self,
        mut document: Value,
        schema: Option<Schema<'_>>,
    ) -> Result<Value, PatchError> {
        match self {
            Self::Json(patch) => json_patch(&document, patch),
            Self::Merge(patch) if patch.is_object() => {
                merge_patch(&mut document, patch);
                Ok(document)
            }
            Self::Merge(_) => {
                Err(PatchError::malformed("a merge patch of an object must be an object"))
            }
            Self::Strategic(patch) => strategic_patch_owned(document, patch, schema),
        }
    }
}

/// Why a patch cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PatchError {
    /// The patch itself is invalid.
    #[error("{0}")]
    Malformed(String),
    /// The patch is valid, but does not fit the document.
    #[error("{0}")]
    Inapplicable(String),
}

/// How the message about a failed `test` ends.
const TEST_FAILED: &str = "failed: test failed";

impl PatchError {
    /// Whether a `test` operation of a JSON patch has found another value.
    #[must_use]
    pub fn is_failed_test(&self) -> bool {
        matches!(self, Self::Inapplicable(message) if message.ends_with(TEST_FAILED))
    }

    fn malformed(message: impl Into<String>) -> Self {
        Self::Malformed(message.into())
    }

    fn inapplicable(message: impl Into<String>) -> Self {
        Self::Inapplicable(message.into())
    }
}

#[cfg(test)]
mod tests;
