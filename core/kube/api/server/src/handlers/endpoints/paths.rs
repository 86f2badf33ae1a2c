//! Additional paths of the application, served with the API's authentication and authorization.

use crate::handlers::Call;
use crate::metrics::LongRunning;
use crate::protocol::leader::RequiresLeader;
use crate::protocol::request::Query;
use crate::protocol::response::{Failure, Reply, Streamed, reply};
use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use hyper::StatusCode;
use serde_json::{Value, json};
use std::fmt;
use std::io;
use std::sync::Arc;

/// Answers requests at additional paths. The caller is already authenticated and authorized: it is an administrator,
/// or one of its roles lists the path among its `nonResourceURLs`.
#[async_trait]
pub trait Paths: Send + Sync + fmt::Debug + 'static {
    /// Whether a path belongs to this application.
    fn contains(&self, path: &str) -> bool;

    /// Answers a request.
    async fn answer(&self, request: PathRequest<'_>) -> PathReply;
}

/// A request at a path of the application.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct PathRequest<'r> {
    /// `GET`, `POST` and so on.
    pub method: &'r str,
    /// The path, without parameters.
    pub path: &'r str,
    /// The body as JSON; null if it is empty.
    pub body: &'r Value,
    query: &'r Query,
}

impl<'r> PathRequest<'r> {
    /// The value of a query parameter.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&'r str> {
        self.query.text(name)
    }
}

/// The response to a [`PathRequest`].
#[derive(Debug)]
pub struct PathReply(Reply);

impl PathReply {
    /// A JSON value with status 200.
    #[must_use]
    pub fn value(value: &Value) -> Self {
        Self(reply::value(200, value, crate::protocol::media::Encoding::Json))
    }

    /// An error as a Kubernetes `Status`.
    #[must_use]
    pub fn refused(code: u16, message: impl Into<String>) -> Self {
        let code = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let reason: String =
            code.canonical_reason().unwrap_or_default().split_whitespace().collect();
        let status = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": message.into(), "reason": reason, "code": code.as_u16(),
        });
        Self(reply::value(code.as_u16(), &status, crate::protocol::media::Encoding::Json))
    }

    /// A stream of bytes that cannot fail; see [`PathReply::try_stream`] for one that can.
    #[must_use]
    pub fn stream(pieces: BoxStream<'static, Bytes>) -> Self {
        Self::try_stream(pieces.map(Ok).boxed())
    }

    /// A stream of bytes. The first error aborts the response, so that the client sees that it is incomplete.
    #[must_use]
    pub fn try_stream(pieces: BoxStream<'static, io::Result<Bytes>>) -> Self {
        let mut reply = reply::stream("application/octet-stream", pieces);
        reply.extensions_mut().insert(Streamed);
        Self(reply)
    }

    /// A stream without a natural end. When the server stops, it ends the response with an error.
    #[must_use]
    pub fn lasting(pieces: BoxStream<'static, Bytes>) -> Self {
        let Self(mut reply) = Self::stream(pieces);
        reply.extensions_mut().insert(LongRunning);
        Self(reply)
    }

    /// The same for a stream that reports changes in the store. Like a watch, it is aborted or refused while the server
    /// has no leader.
    #[must_use]
    pub fn watch(pieces: BoxStream<'static, Bytes>) -> Self {
        let Self(mut reply) = Self::lasting(pieces);
        reply.extensions_mut().insert(RequiresLeader);
        Self(reply)
    }
}

impl From<PathReply> for hyper::Response<crate::ResponseBody> {
    fn from(reply: PathReply) -> Self {
        reply.0
    }
}

/// Answers a request at a path that is not part of the API.
pub(crate) async fn answer(paths: &[Arc<dyn Paths>], call: &Call) -> Result<Reply, Failure> {
    let paths = paths.iter().find(|paths| paths.contains(&call.path)).ok_or(Failure::NoSuchPath)?;
    let body = if call.body.is_empty() { Value::Null } else { call.object()? };
    let (method, path) = (call.method.as_str(), call.path.as_str());
    let PathReply(reply) =
        paths.answer(PathRequest { method, path, body: &body, query: &call.query }).await;
    if reply.extensions().get::<RequiresLeader>().is_some() {
        call.require_leader()?;
    }
    Ok(reply)
}
