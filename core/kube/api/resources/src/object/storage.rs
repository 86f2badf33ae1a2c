//! The stored form of objects.
//!
//! The value is compact JSON of the whole object without `resourceVersion`, which is the key's modification
//! revision and is added when the object is decoded.

mod excerpt;
mod one_pass;

pub use excerpt::Excerpt;

use crate::{Error, Object};
use bytes::Bytes;
use quorate_store::KeyValue;
use quorate_types::limits::MAX_OBJECT_BYTES;

/// Prefix of every object's key.
pub(crate) const ROOT: &str = "/registry/";

/// Decodes a stored object. Its resource version is the revision of its last change.
///
/// # Errors
/// [`Error::Malformed`] if the bytes are not a valid object.
pub fn decode_stored(kv: &KeyValue) -> Result<Object, Error> {
    decode_excerpt(kv, Excerpt::Whole)
}

/// Decodes a stored object for a caller that needs only metadata and the wanted fields, which takes
/// a fraction of the time. The object may have more fields than these.
///
/// # Errors
/// As for [`decode_stored`], whatever is wanted.
pub fn decode_excerpt(kv: &KeyValue, wanted: Excerpt) -> Result<Object, Error> {
    decode(kv, wanted, true)
}

/// Like [`decode_excerpt`], for a caller that does not need the managed fields either.
#[doc(hidden)]
pub fn decode_unmanaged(kv: &KeyValue, wanted: Excerpt) -> Result<Object, Error> {
    decode(kv, wanted, false)
}

fn decode(kv: &KeyValue, wanted: Excerpt, managed_fields: bool) -> Result<Object, Error> {
    let read = one_pass::parse(&kv.value, wanted, managed_fields)
        .or_else(|_| serde_json::from_slice(&kv.value));
    let mut object = read.map_err(|error| Error::Malformed {
        what: format!("stored key {:?}", String::from_utf8_lossy(&kv.key)),
        message: error.to_string(),
    })?;
    object.metadata.resource_version = Some(kv.mod_revision);
    Ok(object)
}

/// The beginning of the metadata in a stored object, after group, version and kind.
const METADATA: &[u8] = br#""metadata":{"#;

/// Appends the JSON of a stored object with its resource version, without decoding the object.
///
/// # Errors
/// [`Error::Malformed`] if the bytes are not a valid object.
pub fn write_stored(kv: &KeyValue, text: &mut Vec<u8>) -> Result<(), Error> {
    let begins = kv.value.windows(METADATA.len()).position(|bytes| bytes == METADATA);
    let Some(begins) = begins.map(|at| at + METADATA.len()) else {
        let what = format!("stored key {:?}", String::from_utf8_lossy(&kv.key));
        return Err(Error::Malformed { what, message: "it has no metadata".to_owned() });
    };
    let (head, rest) = kv.value.split_at(begins);
    let version = format!(r#""resourceVersion":"{}""#, kv.mod_revision);
    // With room for a comma, and for the line break of a response.
    text.reserve(kv.value.len() + version.len() + 2);
    text.extend_from_slice(head);
    text.extend_from_slice(version.as_bytes());
    if !rest.starts_with(b"}") {
        text.push(b',');
    }
    text.extend_from_slice(rest);
    Ok(())
}

/// Whether decoding the JSON of an object gives an equal one. Only Rust code can build others.
pub(crate) fn round_trips(object: &Object) -> bool {
    let Object { api_version, kind, metadata, body } = object;
    let texts = [&metadata.generate_name, &metadata.namespace].into_iter().flatten();
    metadata.other.is_empty()
        && texts.chain([api_version, kind]).all(|text| !text.is_empty())
        && metadata.uid.as_ref().is_none_or(|uid| !uid.as_str().is_empty())
        && !body.keys().any(|name| matches!(name.as_str(), "apiVersion" | "kind" | "metadata"))
}

/// The JSON of an object.
pub(crate) fn to_json(object: &Object) -> serde_json::Result<Vec<u8>> {
    // Enough for most pods.
    let mut json = Vec::with_capacity(4096);
    serde_json::to_writer(&mut json, object)?;
    json.shrink_to_fit();
    Ok(json)
}

/// The stored form of an object.
pub(crate) fn encode(object: &mut Object) -> Result<Bytes, Error> {
    let version = object.metadata.resource_version.take();
    let encoded = to_json(object);
    object.metadata.resource_version = version;
    let bytes = encoded.map_err(|error| Error::Malformed {
        what: format!("{} {}", object.group_kind(), object.key()),
        message: error.to_string(),
    })?;
    if bytes.len() > MAX_OBJECT_BYTES {
        return Err(Error::TooLarge {
            kind: object.group_kind(),
            key: object.key(),
            bytes: bytes.len(),
            limit: MAX_OBJECT_BYTES,
        });
    }
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{LeaseId, Revision};
    use serde_json::json;

    #[test]
    fn stored_bytes_are_written_as_the_object() {
        for metadata in [json!({ "name": "a", "labels": { "\"metadata\":{": "x" } }), json!({})] {
            let kind = "\"metadata\":{";
            let value =
                json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata, "data": {} });
            let mut object = Object::from_value(value).unwrap();
            let kv = KeyValue {
                key: "k".into(),
                value: encode(&mut object).unwrap(),
                create_revision: Revision(7),
                mod_revision: Revision(9),
                version: 2,
                lease: LeaseId::NONE,
            };
            let mut text = Vec::new();
            write_stored(&kv, &mut text).unwrap();
            let written: Object = serde_json::from_slice(&text).unwrap();
            assert_eq!(written, decode_stored(&kv).unwrap());
            assert_eq!(written.metadata.resource_version, Some(Revision(9)));
            let damaged = KeyValue { value: "{}".into(), ..kv };
            assert!(write_stored(&damaged, &mut text).is_err());
        }
    }
}
