//! JSON that is read back as the value it was written from, or an error that names the field.
//!
//! JSON cannot hold every Rust value: `Some(f64::INFINITY)` and `Some(None)` both become `null`, and an untagged enum may be
//! read as another variant. So the JSON is decoded again, and both values are compared in serde's data model, which needs no
//! `PartialEq`. What a type does not show to a serializer, such as a skipped field, is not compared.
//!
//! Invariant: results and messages depend only on the value. State machines put them in the outcome of a command, so members
//! have to agree before either changes.
//!
//! ```
//! assert_eq!(quorate_codec::json::to_vec(&[Some(0.5), None]).unwrap(), b"[0.5,null]");
//! assert_eq!(quorate_codec::json::to_vec(&[None, Some(f64::NAN)]).unwrap_err().path, "[1]");
//! ```

mod byte;
mod error;
mod tape;
mod tree;

pub use error::{Error, ErrorKind};
pub use tree::Tree;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tape::Tape;

/// The same bytes as from `serde_json`, if they are read back as this value.
///
/// # Errors
/// The first field that cannot be written, cannot be read, or would be read as another value.
pub fn to_vec<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, Error> {
    let mut json = Vec::with_capacity(128);
    serde_json::to_writer(&mut json, value).map_err(|error| Error::encode(&json, &error))?;
    let read: T = serde_json::from_slice(&json).map_err(|error| Error::decode(&json, &error))?;
    check_read_back(value, &read, json.len())?;
    Ok(json)
}

/// Compares a value with what was decoded from its encoding, in any format. `bytes` is the size of that encoding.
///
/// # Errors
/// The first field that differs.
pub(crate) fn check_read_back<T: Serialize>(
    value: &T,
    read: &T,
    bytes: usize,
) -> Result<(), Error> {
    let written = Tape::sized(value, bytes)?;
    let read = Tape::sized(read, bytes)?;
    if written != read {
        written.to_tree().check_read_as(&read.to_tree())?;
    }
    Ok(())
}
