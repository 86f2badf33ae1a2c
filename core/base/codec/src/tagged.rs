//! Binary values in places that may also hold JSON. They begin with a byte that occurs in no UTF-8 text.

use crate::{Error, value};
use serde::Serialize;
use serde::de::DeserializeOwned;

const TAG: u8 = 0xc1;

/// As [`crate::to_vec`], after the tag.
///
/// # Errors
/// As [`crate::to_vec`].
pub fn to_vec<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, Error> {
    value::with_header(&[TAG], value)
}

/// Decodes a tagged value, or else JSON.
///
/// # Errors
/// The bytes are no value of this type.
pub fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> serde_json::Result<T> {
    match strip_tag(bytes) {
        Some(binary) => value::from_slice(binary).map_err(Error::into_serde),
        None => serde_json::from_slice(bytes),
    }
}

/// The binary value after the tag; `None` if there is no tag.
#[must_use]
pub fn strip_tag(bytes: &[u8]) -> Option<&[u8]> {
    bytes.strip_prefix(&[TAG])
}
