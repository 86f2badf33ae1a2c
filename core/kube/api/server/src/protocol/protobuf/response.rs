//! Converts responses with one object from JSON, for clients that accept nothing but protobuf.

use super::{MEDIA_TYPE, to_bytes};
use crate::protocol::response::{Failure, Reply};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::header::{CONTENT_TYPE, HeaderValue};

/// The response in protobuf. Lists and watches are in that format already.
pub(crate) async fn convert(reply: Reply) -> Result<Reply, Failure> {
    let media_type = reply.headers().get(CONTENT_TYPE);
    if media_type.is_some_and(|it| it.as_bytes().starts_with(MEDIA_TYPE.as_bytes())) {
        return Ok(reply);
    }
    let (mut head, body) = reply.into_parts();
    let Ok(json) = body.collect().await;
    let bytes = to_bytes(&json.to_bytes()).ok_or(Failure::NotAcceptable)?;
    head.headers.insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
    Ok(Reply::from_parts(head, Full::new(Bytes::from(bytes)).boxed_unsync()))
}
