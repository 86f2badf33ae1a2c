//! Kubernetes' protobuf format, in which Go clients send the built-in kinds.
//!
//! A [table](quorate_resources::canonical::table) lists number, name and type of the fields of every message, and
//! one decoder and one encoder convert them to and from JSON. Objects are stored as JSON, so a client that accepts
//! both formats gets protobuf only where that [spares it much work](is_worthwhile).
//!
//! Invariant: no input causes a panic, unbounded recursion, or memory use beyond a small multiple of its
//! size.

mod decode;
mod encode;
pub(crate) mod response;
mod wire;

use bytes::Bytes;
use quorate_resources::KindInfo;
use quorate_resources::canonical::table::{self, Message};
use serde::Deserialize;
use serde_json::{Value, json};
use thiserror::Error;
pub(crate) use wire::Writer;

/// The media type.
pub(crate) const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

/// The media type of watches.
pub(crate) const WATCH_MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf;stream=watch";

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

/// Whether lists and watches of a kind, in this version, are sent in protobuf to clients that also accept JSON. A Go
/// client decodes them in half the time. Secrets and `ConfigMap`s are mostly text, which is cheaper to copy as it is.
pub(crate) fn is_worthwhile(info: &KindInfo, api_version: &str) -> bool {
    let is_text = info.group.is_empty() && matches!(info.kind.as_str(), "Secret" | "ConfigMap");
    info.is_built_in()
        && info.custom.is_none()
        && !is_text
        && of_kind(api_version, &info.kind).is_some()
}

/// Encodes the JSON of an object without an envelope; `None` if the kind has no message.
pub(crate) fn transcode(api_version: &str, kind: &str, json: &[u8]) -> Option<Bytes> {
    let message = encode::message(of_kind(api_version, kind)?, json)?;
    Some(message.into_boxed_slice().into())
}

/// Encodes an object without an envelope; `None` if the kind has no message.
pub(crate) fn message(object: &Value) -> Option<Bytes> {
    let json = object.to_string();
    transcode(object["apiVersion"].as_str()?, object["kind"].as_str()?, json.as_bytes())
}

/// Encodes the JSON of an object with its envelope; `None` if the kind has no message.
fn to_bytes(json: &[u8]) -> Option<Vec<u8>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct TypeMeta {
        api_version: String,
        kind: String,
    }
    let TypeMeta { api_version, kind } = serde_json::from_slice(json).ok()?;
    let raw = transcode(&api_version, &kind, json)?;
    let mut bytes = envelope_head(&api_version, &kind, raw.len());
    bytes.extend_from_slice(&raw);
    Some(bytes)
}

/// What precedes this many bytes of items in a list of a kind; `None` if the kind has no message.
pub(crate) fn list_head(
    api_version: &str,
    kind: &str,
    metadata: &Value,
    length: usize,
) -> Option<Vec<u8>> {
    of_kind(api_version, kind)?;
    let mut list = Writer::default();
    list.bytes(1, &transcode(META, "ListMeta", metadata.to_string().as_bytes())?);
    let mut head = envelope_head(api_version, &format!("{kind}List"), list.0.len() + length);
    head.append(&mut list.0);
    Some(head)
}

/// Appends a message as an item of a list.
pub(crate) fn write_item(message: &[u8], out: &mut Vec<u8>) {
    let mut list = Writer(std::mem::take(out));
    list.bytes(2, message);
    *out = list.0;
}

/// How many bytes [`write_item`] appends.
pub(crate) fn item_length(message: &[u8]) -> usize {
    let mut head = Writer::default();
    head.begin(2, message.len());
    head.0.len() + message.len()
}

/// Appends a message as an event of a watch, preceded by its length.
pub(crate) fn write_event(
    event_type: &str,
    api_version: &str,
    kind: &str,
    message: &[u8],
    out: &mut Vec<u8>,
) {
    let envelope = envelope_head(api_version, kind, message.len());
    let mut object = Writer::default();
    object.begin(1, envelope.len() + message.len());
    object.0.extend(envelope);
    let mut event = Writer::default();
    event.bytes(1, event_type.as_bytes());
    event.begin(2, object.0.len() + message.len());
    event.0.extend(object.0);
    out.extend(u32::try_from(event.0.len() + message.len()).unwrap_or(u32::MAX).to_be_bytes());
    out.extend(event.0);
    out.extend_from_slice(message);
}

/// What precedes a message of this length.
fn envelope_head(api_version: &str, kind: &str, length: usize) -> Vec<u8> {
    let mut types = Writer::default();
    types.bytes(1, api_version.as_bytes());
    types.bytes(2, kind.as_bytes());
    let mut envelope = Writer(MAGIC.to_vec());
    envelope.bytes(1, &types.0);
    envelope.begin(2, length);
    envelope.0
}

/// The message of a kind. Those of `meta.k8s.io` appear with the API version of any group.
fn of_kind(api_version: &str, kind: &str) -> Option<&'static Message> {
    let is_common = matches!(kind, "DeleteOptions" | "PartialObjectMetadata" | "Status");
    table::of_kind(if is_common { META } else { api_version }, kind)
}

#[cfg(test)]
mod tests;
