//! Limits how deeply the values of an object are nested.
//!
//! JSON parsers give up at some depth, `serde_json` at 128 levels. An object that is stored with more can never be
//! listed, changed or deleted again, and everything that works through a value recursively needs stack for each level.
//!
//! Invariant: a stored object can be parsed, also with its `managedFields` and within a list, an event or a review.

use crate::field::is_within;
use crate::{Error, FieldError, Object};

/// The most levels of objects and lists in a field such as `spec`, the field itself included.
const MAX_LEVELS: usize = 80;
/// The same in `metadata`, where `managedFields` repeats the structure of the other fields below some levels of its own.
const MAX_METADATA_LEVELS: usize = 100;

/// Fails with the first field that is nested too deeply.
pub(crate) fn check(object: &Object) -> Result<(), Error> {
    let body = object.body.iter().map(|(name, value)| (name.as_str(), value, MAX_LEVELS));
    let managed = object.metadata.managed_fields.iter().map(|entry| &entry.fields);
    let metadata = managed.chain(object.metadata.other.values());
    let mut fields = body.chain(metadata.map(|value| ("metadata", value, MAX_METADATA_LEVELS)));
    match fields.find(|(_, value, limit)| !is_within(value, *limit)) {
        Some((name, _, limit)) => {
            let message = format!("must not be nested more than {limit} levels deep");
            Err(Error::invalid(object, vec![FieldError::invalid(name, message)]))
        }
        None => Ok(()),
    }
}
