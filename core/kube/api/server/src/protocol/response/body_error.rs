//! Responses that end early, in a way that tells clients that data is missing.
//!
//! A [`ResponseBody`] cannot fail. The producer records its error beside the body, and the server ends the body with
//! that error: over HTTP/1.1 without the last chunk, over HTTP/2 with a reset.

use crate::ResponseBody;
use bytes::Bytes;
use futures::stream::{Stream, StreamExt, once};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::Response;
use hyper::body::Body;
use quorate_http::NonEmptyFrames;
use quorate_seams::sync::Mutex;
use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::sync::Arc;

/// The body that is sent.
pub(crate) type SentBody = UnsyncBoxBody<Bytes, io::Error>;

/// Makes a response of [`Api::handle`](crate::Api::handle) fail if its body breaks off, as when the store fails in the
/// middle of a long list. Without this, such a body just ends. [`Server`](crate::Server) does it for every response;
/// call it if you send responses with an HTTP server of your own.
#[must_use]
pub fn abort_on_error(
    response: Response<ResponseBody>,
) -> Response<UnsyncBoxBody<Bytes, io::Error>> {
    into_sent(response)
}

/// [`abort_on_error`] for a body that is not boxed yet.
pub(crate) fn into_sent(
    response: Response<impl Body<Data = Bytes, Error = Infallible> + Send + Unpin + 'static>,
) -> Response<SentBody> {
    let body_error = response.extensions().get::<BodyError>().cloned();
    response.map(|body| {
        let body = NonEmptyFrames::new(body).map_err(|never| match never {}).boxed_unsync();
        match body_error {
            Some(body_error) => body_error.end(body),
            None => body,
        }
    })
}

/// The error that ended a response early, if any. It is an extension of the response.
#[derive(Clone, Debug, Default)]
pub(crate) struct BodyError(Arc<Mutex<Option<io::Error>>>);

impl BodyError {
    pub(crate) fn is_recorded(&self) -> bool {
        self.0.lock().is_some()
    }

    /// The stream up to its first error, which is recorded.
    pub(crate) fn record<T, S>(&self, parts: S) -> impl Stream<Item = T> + Send + use<T, S>
    where
        T: Send,
        S: Stream<Item = io::Result<T>> + Send,
    {
        parts.scan(self.clone(), |own, part| {
            ready(part.map_err(|error| *own.0.lock() = Some(error)).ok())
        })
    }

    /// The body, followed by the recorded error, if any.
    fn end(self, body: SentBody) -> SentBody {
        let error = once(async move {
            let error = self.0.lock().take()?;
            // After an error, the connection drops data that it has not sent yet.
            tokio::task::yield_now().await;
            Some(Err(error))
        });
        StreamBody::new(BodyStream::new(body).chain(error.filter_map(ready))).boxed_unsync()
    }
}
