//! HTTP between the services of the movie recommender, and to browsers.
//!
//! This is a package of its own because it is compiled with optimizations even for tests. Only its outermost functions
//! are generic, so that hyper's code is compiled here and not in the crates that use it.
//!
//! Every service has the routes `/healthz`, `/readyz` and `/metrics`; a [`Service`] adds its own.

mod client;
mod server;

pub use client::{Answer, HttpClient, RequestError};
pub use server::{Server, terminated};

use hyper::body::Bytes;
use hyper::{Method, StatusCode};
use quorate_metrics::Page;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Display;
use std::future::Future;
use std::sync::Arc;
use thiserror::Error;

/// A request with its whole body.
#[derive(Clone, Debug)]
pub struct Request {
    /// Its method.
    pub method: Method,
    path: String,
    query: String,
    /// Its body.
    pub body: Bytes,
}

/// A response with the status 200.
#[derive(Clone, Debug)]
pub struct Reply {
    kind: &'static str,
    body: Bytes,
}

/// An error response, with its reason.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{status}: {reason}")]
pub struct Refusal {
    status: StatusCode,
    reason: String,
}

/// The body of an error response.
#[derive(Debug, Serialize, Deserialize)]
struct Reason {
    error: String,
}

/// The part of a server in which services differ.
pub trait Service: Send + Sync + 'static {
    /// Answers a request.
    fn answer(&self, request: Request) -> impl Future<Output = Result<Reply, Refusal>> + Send;

    /// Whether the service is ready to respond: the result of `/readyz`.
    fn is_ready(&self) -> bool {
        true
    }

    /// Adds the service's own metrics.
    fn measure(&self, _page: &mut Page) {}
}

impl<S: Service> Service for Arc<S> {
    fn answer(&self, request: Request) -> impl Future<Output = Result<Reply, Refusal>> + Send {
        S::answer(self, request)
    }

    fn is_ready(&self) -> bool {
        S::is_ready(self)
    }

    fn measure(&self, page: &mut Page) {
        S::measure(self, page);
    }
}

impl Request {
    /// The segments of the path.
    #[must_use]
    pub fn path(&self) -> Vec<&str> {
        self.path.split('/').skip(1).collect()
    }

    /// Path and query, as the client has sent them.
    #[must_use]
    pub fn target(&self) -> String {
        if self.query.is_empty() {
            self.path.clone()
        } else {
            format!("{}?{}", self.path, self.query)
        }
    }

    /// A parameter of the query, not decoded.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let mut pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// Parses the body as JSON.
    ///
    /// # Errors
    /// The body is not the expected JSON.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Refusal> {
        serde_json::from_slice(&self.body)
            .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, format!("the body: {error}")))
    }

    /// The response for an unknown route.
    #[must_use]
    pub fn unknown(&self) -> Refusal {
        let reason = format!("there is no {} {}", self.method, self.path);
        Refusal::new(StatusCode::NOT_FOUND, reason)
    }
}

impl Reply {
    /// A body of any media type.
    pub fn text(kind: &'static str, body: impl Into<Bytes>) -> Self {
        Self { kind, body: body.into() }
    }

    /// A value as JSON.
    ///
    /// # Errors
    /// The value cannot be serialized.
    pub fn json(value: &impl Serialize) -> Result<Self, Refusal> {
        let body = serde_json::to_vec(value)
            .map_err(|error| Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, error))?;
        Ok(Self::text("application/json", body))
    }
}

impl Refusal {
    /// An error response with this reason.
    pub fn new(status: StatusCode, reason: impl Display) -> Self {
        Self { status, reason: reason.to_string() }
    }
}
