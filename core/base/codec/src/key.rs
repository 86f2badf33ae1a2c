//! Keys as bytes that sort as the keys do.
//!
//! | type | bytes |
//! |---|---|
//! | integer, `char` | big-endian in its own width, with the sign bit inverted if it has one |
//! | `bool`, `Option`, enum | one byte for the position of the variant, then its fields |
//! | tuple, array, struct | the fields, one after the other |
//! | string, bytes, list | the items, then 0; a 1 precedes each item that is empty or begins with 0 or 1 |
//! | [`Descending`] | its content, with all bits inverted |
//!
//! Invariant: no key's bytes begin with those of another key of the same type. So the keys whose first fields are equal are
//! exactly those that begin with the bytes of these fields.

mod by_encoding;
mod de;
mod impls;
mod ser;
#[cfg(test)]
mod tests;

pub use by_encoding::ByEncoding;

use crate::shape::Place;
use crate::{Error, ErrorKind};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt::Debug;

/// Ends a list.
const END: u8 = 0;
/// Precedes an item that could be taken for [`END`] or for this.
const ESCAPE: u8 = 1;
/// The name under which [`Descending`] is serialized.
const DESCENDING: &str = "quorate::Descending";

/// A type that can be a key. Its `Ord` is the order of its stored bytes, so a range reads only the rows that it returns.
///
/// Integers, strings, bytes, `bool`, `char`, `SystemTime`, `Duration` and IP addresses are keys, and so are options, tuples,
/// arrays and lists of keys. Derive `Key` for a struct or an enum of your own. The derive also implements `PartialOrd` and
/// `Ord`, field by field. For a type of another crate, use [`Sortable`](crate::Sortable) or [`ByEncoding`].
///
/// Keys are stored without names or types. Once some are stored, the only compatible changes are to rename fields and
/// variants, and to add variants at the end of an enum.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a `Key`",
    note = "for a type of your own, replace `PartialOrd` and `Ord` by `Key` in its `#[derive(..)]`",
    note = "wrap a time or a decimal in `Sortable`, use `Descending` instead of `Reverse`, and enable the feature `uuid` for a `Uuid`",
    note = "wrap any other type in `ByEncoding`, which also opens the keys that release 0.5 has stored with that type"
)]
pub trait Key: Serialize + DeserializeOwned + Ord + Clone + Debug + Send + Sync + 'static {
    /// Adds the parts of the type to a shape.
    #[doc(hidden)]
    fn describe(place: &mut Place<'_>);

    /// Whether serde writes the fields of the value in their order, and nothing else. A derive cannot see whether
    /// `Serialize` is written by hand.
    #[doc(hidden)]
    fn is_encoded_as_declared(&self) -> bool {
        true
    }
}

/// A part of a key that sorts from high to low. It replaces [`std::cmp::Reverse`], which serde does not show to an encoder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename = "quorate::Descending")]
pub struct Descending<T>(pub T);

impl<T: Ord> Ord for Descending<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        other.0.cmp(&self.0)
    }
}

impl<T: Ord> PartialOrd for Descending<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Encodes a key, its first fields, or a borrowed form such as `str`.
///
/// # Errors
/// It has a float, a map or a time before 1970, or omits a field.
pub fn to_vec<Q: Serialize + ?Sized>(key: &Q) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    append(&mut bytes, key)?;
    Ok(bytes)
}

/// As [`to_vec`], for a key that is to be stored.
///
/// # Errors
/// Also if it would not be read back as it is.
pub fn to_vec_checked<K: Key>(key: &K) -> Result<Vec<u8>, Error> {
    let bytes = to_vec(key)?;
    check(key, &bytes)?;
    Ok(bytes)
}

/// The checks of [`to_vec_checked`], for a key that is already encoded.
#[doc(hidden)]
pub fn check<K: Key>(key: &K, bytes: &[u8]) -> Result<(), Error> {
    if from_slice::<K>(bytes).map_err(Error::on_read_back)? != *key {
        return Err(Error::new(ErrorKind::Altered, "would be read back as another key"));
    }
    if !key.is_encoded_as_declared() {
        return Err(Error::encode(
            "its `Serialize` does not write its fields as they are: derive `Serialize`, or use `ByEncoding` instead of deriving `Key`",
        ));
    }
    Ok(())
}

/// As [`to_vec`], at the end of a buffer.
///
/// # Errors
/// As [`to_vec`]. The buffer may then have a part of the key.
pub fn append<Q: Serialize + ?Sized>(bytes: &mut Vec<u8>, key: &Q) -> Result<(), Error> {
    ser::Encoder::new(bytes).field(key)
}

/// The bytes with which all strings begin that begin with `text`.
#[must_use]
pub fn text_prefix(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    ser::Encoder::new(&mut bytes).escaped(text.as_bytes());
    bytes
}

/// Decodes a key.
///
/// # Errors
/// The bytes are no key of this type.
pub fn from_slice<K: DeserializeOwned>(mut bytes: &[u8]) -> Result<K, Error> {
    let key = take(&mut bytes)?;
    if !bytes.is_empty() {
        return Err(Error::decode("the key is too long for its type"));
    }
    Ok(key)
}

/// Decodes the key at the start of `bytes`, and leaves what follows it.
///
/// # Errors
/// As [`from_slice`].
pub fn take<K: DeserializeOwned>(bytes: &mut &[u8]) -> Result<K, Error> {
    let mut decoder = de::Decoder::new(bytes);
    let key = K::deserialize(&mut decoder)?;
    *bytes = decoder.rest;
    Ok(key)
}
