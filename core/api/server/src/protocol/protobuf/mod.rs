//! Kubernetes' protobuf format, in which Go clients send the built-in kinds.
//!
//! A [table](quorate_resources::canonical::table) lists number, name and type of the fields of every message, and
//! one decoder and one encoder convert them to and from JSON. Objects are stored as JSON, so responses are in this
//! format only for clients that accept nothing else.
//!
//! Invariant: no input causes a panic, unbounded recursion, or memory use beyond a small multiple of its
//! size.

mod decode;
mod encode;
pub(crate) mod response;
mod wire;

use quorate_resources::canonical::table::{self, Message};
use serde_json::{Value, json};
use thiserror::Error;
pub(crate) use wire::Writer;

/// The media type.
pub(crate) const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

/// The API version of the messages that all groups share.
const META: &str = "meta.k8s.io/v1";

/// The prefix of every object.
const MAGIC: &[u8] = b"k8s\0";

/// Why bytes cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum ProtobufError {
    #[error("the prefix of Kubernetes objects is missing")]
    Prefix,
    #[error("message {message} is truncated")]
    Truncated { message: String },
    #[error("field {field} of message {message} has an unexpected wire type or value")]
    Field { message: String, field: String },
    #[error("messages are nested too deeply")]
    Depth,
    #[error(
        "kind {kind:?} of apiVersion {api_version:?} is not supported in protobuf format: send JSON"
    )]
    Unknown { api_version: String, kind: String },
}

/// Decodes an object with its envelope to JSON.
pub(crate) fn object(bytes: &[u8]) -> Result<Value, ProtobufError> {
    let envelope = bytes.strip_prefix(MAGIC).ok_or(ProtobufError::Prefix)?;
    let envelope = wire::Envelope::read(envelope)?;
    let (api_version, kind) = (envelope.api_version, envelope.kind);
    let unknown =
        || ProtobufError::Unknown { api_version: api_version.to_owned(), kind: kind.to_owned() };
    let message = of_kind(api_version, kind).ok_or_else(unknown)?;
    let mut fields = decode::message(message, envelope.raw)?;
    fields.insert("apiVersion".to_owned(), json!(api_version));
    fields.insert("kind".to_owned(), json!(kind));
    Ok(Value::Object(fields))
}

/// Encodes an object or a list with its envelope; `None` if the kind has no message.
fn to_bytes(object: &Value) -> Option<Vec<u8>> {
    let (api_version, kind) = (object["apiVersion"].as_str()?, object["kind"].as_str()?);
    let raw = match kind.strip_suffix("List") {
        None => encode::message(of_kind(api_version, kind)?, object),
        Some(item) => {
            let (head, item) = (table::of_kind(META, "ListMeta")?, of_kind(api_version, item)?);
            let mut list = Writer::default();
            list.bytes(1, &encode::message(head, &object["metadata"]).0);
            for one in object["items"].as_array()? {
                list.bytes(2, &encode::message(item, one).0);
            }
            list
        }
    };
    let (mut types, mut envelope) = (Writer::default(), Writer(MAGIC.to_vec()));
    types.bytes(1, api_version.as_bytes());
    types.bytes(2, kind.as_bytes());
    envelope.bytes(1, &types.0);
    envelope.bytes(2, &raw.0);
    Some(envelope.0)
}

/// The message of a kind. Those of `meta.k8s.io` appear with the API version of any group.
fn of_kind(api_version: &str, kind: &str) -> Option<&'static Message> {
    let is_common = matches!(kind, "DeleteOptions" | "PartialObjectMetadata" | "Status");
    table::of_kind(if is_common { META } else { api_version }, kind)
}

#[cfg(test)]
mod tests;
