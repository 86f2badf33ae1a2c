//! Decodes objects in Kubernetes' protobuf format, in which Go clients send the built-in kinds.
//!
//! A table lists number, name and type of the fields of every message, and one decoder converts them to JSON.
//! Responses are never sent in this format, because every client accepts JSON.
//!
//! Invariant: no input causes a panic, unbounded recursion, or memory use beyond a small multiple of its
//! size.

mod decode;
mod table;
mod wire;

use serde_json::{Value, json};
use thiserror::Error;

/// The media type.
pub(crate) const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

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
    let message = table::of_kind(api_version, kind).ok_or_else(unknown)?;
    let mut fields = decode::message(message, envelope.raw)?;
    fields.insert("apiVersion".to_owned(), json!(api_version));
    fields.insert("kind".to_owned(), json!(kind));
    Ok(Value::Object(fields))
}

#[cfg(test)]
mod tests;
