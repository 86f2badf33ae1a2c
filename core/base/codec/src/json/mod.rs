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
pub(crate) use tape::Tape;

/// The same bytes as from `serde_json`, if they are read back as this value.
///
/// # Errors
/// The first field that cannot be written, cannot be read, or would be read as another value.
pub fn to_vec<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, Error> {
    let written = Tape::of(value);
    check_depth(&written)?;
    let mut json = Vec::with_capacity(128);
    serde_json::to_writer(&mut json, value).map_err(|error| Error::encode(&json, &error))?;
    let read: T = serde_json::from_slice(&json).map_err(|error| Error::decode(&json, &error))?;
    check_read_as(&written?, &read)?;
    Ok(json)
}

/// Fails if a value was too deep to be recorded, so that no encoder may recurse into it. Other errors are left to the
/// encoder, whose messages are better.
pub(crate) fn check_depth(written: &Result<Tape, Error>) -> Result<(), Error> {
    match written {
        Err(error) if error.message == crate::value::TOO_DEEP => Err(error.clone()),
        _ => Ok(()),
    }
}

/// Compares a value with what was decoded from its encoding, in any format.
///
/// # Errors
/// The first field that differs.
pub(crate) fn check_read_back<T: Serialize>(value: &T, read: &T) -> Result<(), Error> {
    check_read_as(&Tape::of(value)?, read)
}

/// As [`check_read_back`], for a value that is already recorded.
pub(crate) fn check_read_as<T: Serialize>(written: &Tape, read: &T) -> Result<(), Error> {
    let read = Tape::sized(read, written.len())?;
    if *written != read {
        written.to_tree().check_read_as(&read.to_tree())?;
    }
    Ok(())
}
