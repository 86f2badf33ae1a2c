//! Responses: status, headers and body.

use crate::protocol::media::Encoding;
use crate::protocol::response::{BodyError, Failure};
use crate::protocol::{protobuf, yaml};
use bytes::Bytes;
use futures::Stream;
use futures::StreamExt;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;
use hyper::header::{CONTENT_TYPE, ETAG, HeaderName, HeaderValue, RETRY_AFTER, WARNING};
use hyper::{Response, StatusCode};
use quorate_resources::{Error, Registry};
use serde::Serialize;
use serde_json::Value;
use std::convert::Infallible;
use std::io;

/// The body of a response.
pub type ResponseBody = UnsyncBoxBody<Bytes, Infallible>;

/// A response.
pub(crate) type Reply = Response<ResponseBody>;

/// Headers of servers that share their capacity fairly among users: clients that see them turn off their own rate
/// limits.
const FLOW_CONTROL_HEADERS: [HeaderName; 2] = [
    HeaderName::from_static("x-kubernetes-pf-flowschema-uid"),
    HeaderName::from_static("x-kubernetes-pf-prioritylevel-uid"),
];
/// Every user is a flow of its own. The UID is zero because no `FlowSchema` object describes it.
const NIL_UID: HeaderValue = HeaderValue::from_static("00000000-0000-0000-0000-000000000000");

fn with(code: u16, media_type: &'static str, body: ResponseBody) -> Reply {
    let mut reply = Response::new(body);
    *reply.status_mut() = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    let cache = HeaderName::from_static("cache-control");
    reply.headers_mut().insert(cache, HeaderValue::from_static("no-cache, private"));
    reply
}

/// Plain text.
pub(crate) fn text(code: u16, text: impl Into<Bytes>) -> Reply {
    with(code, "text/plain; charset=utf-8", Full::new(text.into()).boxed_unsync())
}

/// Bytes of a media type.
pub(crate) fn bytes(media_type: &'static str, bytes: Bytes) -> Reply {
    with(200, media_type, Full::new(bytes).boxed_unsync())
}

/// A document with its entity tag; without a body if that is the tag of the client's copy.
pub(crate) fn tagged(
    media_type: &'static str,
    bytes: Bytes,
    tag: u64,
    cached: Option<u64>,
) -> Reply {
    let (code, bytes) = if cached == Some(tag) { (304, Bytes::new()) } else { (200, bytes) };
    let mut reply = with(code, media_type, Full::new(bytes).boxed_unsync());
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{tag:016X}\"")) {
        reply.headers_mut().insert(ETAG, tag);
    }
    reply
}

/// A value as JSON or YAML.
pub(crate) fn value(code: u16, value: &Value, encoding: Encoding) -> Reply {
    let mut text = value.to_string().into_bytes();
    text.push(b'\n');
    written(code, text, encoding)
}

/// Anything that can be serialized, written as JSON directly.
pub(crate) fn direct<T: Serialize>(
    code: u16,
    content: &T,
    encoding: Encoding,
) -> Result<Reply, Failure> {
    Ok(written(code, line(content)?, encoding))
}

/// Content as one line of JSON.
pub(crate) fn line<T: Serialize>(content: &T) -> Result<Vec<u8>, Failure> {
    let mut text = serde_json::to_vec(content).map_err(|error| {
        Failure::Objects(Error::Malformed {
            what: "the answer".to_owned(),
            message: error.to_string(),
        })
    })?;
    text.push(b'\n');
    Ok(text)
}

/// Text that is JSON already.
pub(crate) fn written(code: u16, text: Vec<u8>, encoding: Encoding) -> Reply {
    let text = if encoding == Encoding::Yaml { yaml::from_json(&text) } else { text };
    with(code, media_type(encoding), Full::new(text.into()).boxed_unsync())
}

/// A response that is produced while it is sent. It is aborted if the stream yields an error.
pub(crate) fn stream(
    media_type: &'static str,
    parts: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
) -> Reply {
    let body_error = BodyError::default();
    let frames = body_error.record(parts).map(|part| Ok(Frame::data(part)));
    let mut reply = with(200, media_type, StreamBody::new(frames).boxed_unsync());
    reply.extensions_mut().insert(body_error);
    reply
}

/// A list that is produced in pieces.
pub(crate) fn pieces(
    pieces: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    encoding: Encoding,
) -> Reply {
    let mut reply = match encoding {
        Encoding::Protobuf => stream(protobuf::MEDIA_TYPE, pieces),
        Encoding::Json | Encoding::Yaml => stream(media_type(encoding), pieces),
    };
    reply.extensions_mut().insert(Streamed);
    reply
}

/// The media type of text. A client that wants protobuf gets JSON where there is no message.
pub(crate) fn media_type(encoding: Encoding) -> &'static str {
    match encoding {
        Encoding::Json | Encoding::Protobuf => "application/json",
        Encoding::Yaml => "application/yaml",
    }
}

/// A stream of plain text.
pub(crate) fn text_stream(parts: impl Stream<Item = io::Result<Bytes>> + Send + 'static) -> Reply {
    stream("text/plain; charset=utf-8", parts)
}

/// A failure.
pub(crate) fn failure(failure: &Failure, registry: &Registry, encoding: Encoding) -> Reply {
    let status = failure.status(registry);
    let mut reply = value(failure.code(), &status, encoding);
    if let Some(seconds) = status.pointer("/details/retryAfterSeconds").and_then(Value::as_u64) {
        reply.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    if let Failure::Denied { warnings, .. } = failure { warn(reply, warnings) } else { reply }
}

/// Marks a response of a server that shares its capacity fairly among users.
pub(crate) fn fair(reply: &mut Reply) {
    for name in FLOW_CONTROL_HEADERS {
        reply.headers_mut().insert(name, NIL_UID);
    }
}

/// The most bytes of warnings in one response: clients refuse long headers. Kubernetes has the same limit.
const MAX_WARNINGS: usize = 4096;

/// Adds warnings, which clients show to their users.
pub(crate) fn warn(mut reply: Reply, warnings: &[String]) -> Reply {
    let mut bytes = 0;
    for text in warnings {
        let text = text.replace('\\', "\\\\").replace('"', "\\\"").replace(['\n', '\r'], " ");
        bytes += text.len();
        if bytes > MAX_WARNINGS {
            break;
        }
        if let Ok(value) = HeaderValue::from_bytes(format!("299 - \"{text}\"").as_bytes()) {
            reply.headers_mut().append(WARNING, value);
        }
    }
    reply
}

/// Marks a response that is produced in pieces and will end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Streamed;
