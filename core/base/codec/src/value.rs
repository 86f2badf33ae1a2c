//! Values as MessagePack.
//!
//! Types with two forms, such as addresses and UUIDs, have the one that they have in JSON: serde reads no other within
//! flattened fields and internally tagged enums.

use crate::Error;
use crate::canonical::{Canonical, Observer};
use crate::json::{self, Tape};
use crate::rewrite::Rewrite;
use rmp::decode::MessageLen;
use rmp_serde::config::BytesMode;
use rmp_serde::decode::Error::InvalidMarkerRead;
use rmp_serde::{Deserializer, Serializer};
use serde::Serialize;
use serde::de::{Deserialize, DeserializeOwned, IgnoredAny};

/// How deep lists, maps, structs and variants may be nested, so that every member has the stack to decode them.
pub(crate) const MAX_DEPTH: usize = 64;

/// How often [`is_same`] looks whether the order of a map changes. Two entries keep theirs half of the time.
const ORDER_TRIALS: usize = 32;

/// The message for a value that is nested more deeply.
pub const TOO_DEEP: &str = "it has more than 64 levels of nesting";

/// Encodes a value. Fields and variants are stored by name, so they can be added and reordered. Hash maps and hash sets are
/// sorted, unless they are flattened.
///
/// Bytes cost their size, also in a plain `Vec<u8>`. The exception is a value with a `Vec<u8>` in a flattened field, or in an
/// untagged or internally tagged enum: serde reads that only from a list of numbers, which takes up to twice the space.
///
/// # Errors
/// The value cannot be written, or would not be read back as it is, like `Some(None)`.
pub fn to_vec<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, Error> {
    with_header(&[], value)
}

/// Decodes a value.
///
/// # Errors
/// The bytes are no value of this type.
pub fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    decode(bytes).or_else(|error| {
        // Another type may have written bytes where this one reads only a list, as in an untagged enum.
        let rewrites = [Rewrite::BytesAsLists, Rewrite::BytesAsListsButIntegers].into_iter();
        let mut others = rewrites.filter_map(|it| it.apply(bytes)).filter(|other| other != bytes);
        others.find_map(|other| decode(&other).ok()).ok_or(error)
    })
}

/// Whether two encodings are of the same value, and differ at most in the order of its hash maps and hash sets. That order
/// is an accident in what release 0.4.0 has written, and in a flattened map.
#[must_use]
pub fn is_same<T: Serialize + DeserializeOwned>(first: &[u8], second: &[u8]) -> bool {
    if first == second {
        return true;
    }
    if first.len() != second.len() {
        return false;
    }
    // A type that ignores a part of the value cannot tell whether that has changed.
    let encode_again = |bytes: &[u8]| {
        to_vec(&from_slice::<T>(bytes).ok()?).ok().filter(|again| again.len() == bytes.len())
    };
    let Some((once, other)) = encode_again(first).zip(encode_again(second)) else { return false };
    if once == other {
        return true;
    }
    // Maps whose order has a meaning come out the same each time.
    let is_accidental = || (0..ORDER_TRIALS).any(|_| encode_again(first).as_ref() != Some(&once));
    Rewrite::SortedMaps.apply(&once) == Rewrite::SortedMaps.apply(&other) && is_accidental()
}

/// Decodes without any rewriting. A value is written only if this function reads it back.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    let mut deserializer = Deserializer::from_read_ref(bytes).with_human_readable();
    deserializer.set_max_depth(MAX_DEPTH + 1);
    let value = T::deserialize(&mut deserializer).map_err(Error::decode)?;
    match IgnoredAny::deserialize(&mut deserializer) {
        // There is not another byte.
        Err(InvalidMarkerRead(_)) => Ok(value),
        _ => Err(Error::decode("other bytes follow the value")),
    }
}

pub(crate) fn with_header<T: Serialize + DeserializeOwned>(
    header: &[u8],
    value: &T,
) -> Result<Vec<u8>, Error> {
    let convert = |error: json::Error| Error::new(error.kind, error);
    let written = Tape::of(value);
    json::check_depth(&written).map_err(convert)?;
    let encode = |mode| {
        let mut bytes = Vec::with_capacity(128);
        bytes.extend_from_slice(header);
        write(&mut bytes, value, mode, ())?;
        check_depth(&bytes[header.len()..])?;
        let read: T = decode(&bytes[header.len()..]).map_err(Error::on_read_back)?;
        let written = written.as_ref().map_err(|error| convert(error.clone()))?;
        json::check_read_as(written, &read).map_err(convert)?;
        Ok::<_, Error>(bytes)
    };
    encode(BytesMode::ForceIterables).or_else(|_| encode(BytesMode::Normal))
}

/// Encodes a value that has just been decoded, without reading it back.
pub(crate) fn to_vec_unchecked<T: Serialize>(value: &T) -> Result<Vec<u8>, Error> {
    to_vec_observed(value, ())
}

/// Encodes a value in one pass, and checks nothing.
pub(crate) fn to_vec_observed<T: Serialize>(
    value: &T,
    observer: impl Observer,
) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::with_capacity(128);
    write(&mut bytes, value, BytesMode::ForceIterables, observer)?;
    Ok(bytes)
}

fn write<T: Serialize>(
    bytes: &mut Vec<u8>,
    value: &T,
    mode: BytesMode,
    observer: impl Observer,
) -> Result<(), Error> {
    let mut serializer =
        Serializer::new(bytes).with_struct_map().with_human_readable().with_bytes(mode);
    Canonical(value, observer).serialize(&mut serializer).map_err(Error::encode)
}

/// The decoder has a limit of its own, which does not count variants.
fn check_depth(bytes: &[u8]) -> Result<(), Error> {
    let too_deep = |_| Error::encode(TOO_DEEP);
    MessageLen::with_limits(MAX_DEPTH, usize::MAX).incremental_len(bytes).map_err(too_deep)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorKind;
    use serde::Deserialize;
    use std::collections::{BTreeMap, HashSet};
    use std::fmt::Debug;
    use std::net::IpAddr;

    fn round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) -> Vec<u8> {
        let bytes = to_vec(&value).unwrap();
        assert_eq!(from_slice::<T>(&bytes).unwrap(), value);
        bytes
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Command {
        Put { id: u32, data: Vec<u8> },
    }

    #[test]
    fn the_format_has_names_and_raw_bytes() {
        let bytes = round_trip(Command::Put { id: 7, data: vec![0xff, 0xfe] });
        assert_eq!(bytes, b"\x81\xa3Put\x82\xa2id\x07\xa4data\xc4\x02\xff\xfe");
    }

    #[test]
    fn fields_and_variants_can_be_added_removed_and_widened() {
        #[derive(Debug, PartialEq, Deserialize)]
        enum Later {
            Clear,
            Put { note: Option<String>, id: u64 },
        }
        let bytes = to_vec(&Command::Put { id: 7, data: vec![1] }).unwrap();
        assert_eq!(from_slice(&bytes), Ok(Later::Put { note: None, id: 7 }));
    }

    #[test]
    fn values_that_serde_buffers_are_read_back() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(tag = "type")]
        enum Tagged {
            Packet { from: IpAddr, data: Vec<u8> },
        }
        round_trip(Tagged::Packet { from: [10, 0, 0, 1].into(), data: vec![200; 3] });
        round_trip(serde_json::json!({ "a": [1, -2, 0.5, null, "b"] }));
    }

    #[test]
    fn sets_wide_numbers_and_composite_map_keys_are_read_back() {
        round_trip((0..100).collect::<HashSet<u8>>());
        round_trip((u128::MAX, i128::MIN, Some(f64::INFINITY)));
        round_trip(BTreeMap::from([((1, 2), 3)]));
    }

    #[test]
    fn bytes_that_only_begin_like_a_value_are_refused() {
        assert_eq!(from_slice(b"q"), Ok(113));
        assert!(from_slice::<u8>(b"quorate").is_err());
    }

    #[test]
    fn the_deepest_value_fits_a_small_stack() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        enum Nested {
            Leaf,
            Variant(Box<Self>),
        }
        quorate_test_support::on_small_stack(|| {
            let nested = |depth| (0..depth).fold(Nested::Leaf, |it, _| Nested::Variant(it.into()));
            round_trip(nested(MAX_DEPTH));
            round_trip(
                (0..MAX_DEPTH).fold(serde_json::json!(1), |it, _| serde_json::json!({ "a": it })),
            );
            assert!(to_vec(&nested(MAX_DEPTH + 1)).unwrap_err().to_string().contains("nesting"));
        });
    }

    #[test]
    fn a_value_that_would_change_is_refused_with_its_field() {
        let error = to_vec(&[None, Some(None::<u8>)]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Altered);
        assert_eq!(error.to_string(), "[1]: Some(None) would be read back as None");
    }
}
