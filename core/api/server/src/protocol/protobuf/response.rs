//! Converts responses from JSON, for clients that accept nothing but protobuf.

use super::wire::Writer;
use super::{MEDIA_TYPE, to_bytes};
use crate::protocol::response::{Failure, Reply, Streamed};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use serde_json::Value;

/// The longest JSON that is converted. A message begins with its length, so a list cannot be sent while it is read.
const MAX_BYTES: usize = 32 << 20;

/// A response with an object or a list.
pub(crate) async fn whole(reply: Reply) -> Result<Reply, Failure> {
    let (mut head, body) = reply.into_parts();
    let too_long = |_| {
        let mib = MAX_BYTES >> 20;
        Failure::bad(format!("the list has more than {mib} MiB: set a limit, or accept JSON"))
    };
    let json = Limited::new(body, MAX_BYTES).collect().await.map_err(too_long)?.to_bytes();
    let value: Value = serde_json::from_slice(&json)
        .map_err(|_| Failure::Internal("the list could not be read to its end".to_owned()))?;
    let bytes = to_bytes(&value).ok_or(Failure::NotAcceptable)?;
    head.extensions.remove::<Streamed>();
    head.headers.insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
    Ok(Reply::from_parts(head, Full::new(Bytes::from(bytes)).boxed_unsync()))
}

/// A watch, whose pieces are whole lines.
pub(crate) fn watch(mut reply: Reply) -> Reply {
    let media_type = HeaderValue::from_static("application/vnd.kubernetes.protobuf;stream=watch");
    reply.headers_mut().insert(CONTENT_TYPE, media_type);
    reply.map(|body| body.map_frame(|frame| frame.map_data(|it| events(&it))).boxed_unsync())
}

/// Each event is preceded by its length.
fn events(lines: &[u8]) -> Bytes {
    let mut frames = Vec::new();
    for event in serde_json::Deserializer::from_slice(lines).into_iter::<Value>().flatten() {
        let (mut object, mut out) = (Writer::default(), Writer::default());
        object.bytes(1, &to_bytes(&event["object"]).unwrap_or_default());
        out.bytes(1, event["type"].as_str().unwrap_or_default().as_bytes());
        out.bytes(2, &object.0);
        frames.extend(u32::try_from(out.0.len()).unwrap_or(u32::MAX).to_be_bytes());
        frames.extend(out.0);
    }
    frames.into()
}
