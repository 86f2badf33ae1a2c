//! Calls of gRPC, for probes and plugins. Each has a connection of its own.
//!
//! Unstable: only for Quorate's own crates.

use crate::support::BoxError;
use bytes::{Buf, Bytes, BytesMut};
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderMap, TE, USER_AGENT};
use prost::Message;
use quorate_http::{Connection, Io};
use quorate_types::ContextError;

/// Length of the header of a message: a compression flag and the message's length.
const HEADER: usize = 5;

/// A call whose responses are being read.
#[derive(Debug)]
pub struct Call {
    body: Incoming,
    buffer: BytesMut,
    _connection: Connection<Full<Bytes>>,
}

impl Call {
    /// Sends a request to `http://AUTHORITY/SERVICE/METHOD`.
    pub async fn start(
        stream: impl Io,
        url: &str,
        user_agent: &str,
        request: &[u8],
    ) -> Result<Self, BoxError> {
        let mut connection = Connection::http2(stream).await?;
        let body = [&[0][..], &u32::try_from(request.len())?.to_be_bytes(), request].concat();
        let request = Request::post(url)
            .header(CONTENT_TYPE, "application/grpc")
            .header(TE, "trailers")
            .header(USER_AGENT, user_agent)
            .body(Full::from(body))?;
        let response = connection.send(request).await?;
        // A response without a message carries its status in the headers.
        check_status(response.headers())?;
        Ok(Self { body: response.into_body(), buffer: BytesMut::new(), _connection: connection })
    }

    /// The next response, of at most `limit` bytes; `None` after the last.
    pub async fn next<M: Message + Default>(
        &mut self,
        limit: usize,
    ) -> Result<Option<M>, BoxError> {
        loop {
            if let Some(message) = take_message(&mut self.buffer, limit)? {
                return Ok(Some(M::decode(message)?));
            }
            let Some(frame) = self.body.frame().await.transpose()? else { return Ok(None) };
            frame.trailers_ref().map_or(Ok(()), check_status)?;
            self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    }

    /// The only response.
    pub async fn only<M: Message + Default>(mut self, limit: usize) -> Result<M, BoxError> {
        let response = self.next(limit).await?.ok_or("the response has no message")?;
        self.next::<M>(limit).await?;
        Ok(response)
    }
}

/// Removes the first message from a buffer, if it is complete.
pub fn take_message(buffer: &mut BytesMut, limit: usize) -> Result<Option<Bytes>, BoxError> {
    let Some(mut length) = buffer.get(1..HEADER) else { return Ok(None) };
    let length = usize::try_from(length.get_u32())?;
    if length > limit {
        return Err(format!("a message exceeds the limit of {limit} bytes").into());
    }
    Ok((buffer.len() >= HEADER + length)
        .then(|| buffer.split_to(HEADER + length).freeze().slice(HEADER..)))
}

fn check_status(headers: &HeaderMap) -> Result<(), ContextError> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match text("grpc-status") {
        "" | "0" => Ok(()),
        code => Err(format!("gRPC status {code} {}", text("grpc-message")).into()),
    }
}
