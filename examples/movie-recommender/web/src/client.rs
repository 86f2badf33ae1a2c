//! An HTTP client for other services.

use super::{Reason, Refusal, Reply};
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use quorate_seams::{SharedClock, SystemClock, timeout};
use serde::de::DeserializeOwned;
use std::time::Duration;
use thiserror::Error;

/// Timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an idle connection is kept: shorter than servers keep it.
const IDLE: Duration = Duration::from_secs(5);

/// The error of a request without a response.
#[derive(Clone, Debug, Error)]
#[error("{url}: {reason}")]
pub struct RequestError {
    url: String,
    reason: String,
}

/// A response of any status.
#[derive(Clone, Debug)]
pub struct Answer {
    /// Its status.
    pub status: StatusCode,
    /// Its body.
    pub body: Bytes,
}

/// A client that reuses its connections.
#[derive(Clone, Debug)]
pub struct HttpClient {
    client: Client<HttpConnector, Full<Bytes>>,
    clock: SharedClock,
}

impl Default for HttpClient {
    fn default() -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE)
            .build(connector);
        Self { client, clock: SystemClock::shared() }
    }
}

impl HttpClient {
    /// Sends a `GET` request.
    ///
    /// # Errors
    /// There is no response.
    pub fn get<'a>(&'a self, url: &'a str) -> BoxFuture<'a, Result<Answer, RequestError>> {
        // Boxed, so that it is compiled in this crate, with optimizations.
        Box::pin(self.send(Method::GET, url, Bytes::new()))
    }

    /// Sends a request. If the connection breaks, an idempotent request is sent once more.
    ///
    /// # Errors
    /// There is no response.
    pub async fn send(
        &self,
        method: Method,
        url: &str,
        body: impl Into<Bytes>,
    ) -> Result<Answer, RequestError> {
        let body = body.into();
        match self.once(method.clone(), url, body.clone()).await {
            Err(_) if method.is_idempotent() => self.once(method, url, body).await,
            outcome => outcome,
        }
    }

    async fn once(&self, method: Method, url: &str, body: Bytes) -> Result<Answer, RequestError> {
        let lost = |reason: String| RequestError { url: url.to_owned(), reason };
        let request = Request::builder().method(method).uri(url).body(Full::new(body));
        let request = request.map_err(|error| lost(error.to_string()))?;
        let answer = async {
            let response =
                self.client.request(request).await.map_err(|error| lost(chain(&error)))?;
            let status = response.status();
            let body = response.into_body().collect().await.map_err(|error| lost(chain(&error)))?;
            Ok(Answer { status, body: body.to_bytes() })
        };
        let answer = timeout(&*self.clock, REQUEST_TIMEOUT, answer).await;
        answer.unwrap_or_else(|| Err(lost(format!("no answer within {REQUEST_TIMEOUT:?}"))))
    }
}

impl Answer {
    /// Turns the response of another service into one of this service.
    ///
    /// # Errors
    /// The status is an error.
    pub fn pass_on(self) -> Result<Reply, Refusal> {
        if self.status.is_success() {
            return Ok(Reply::text("application/json", self.body));
        }
        let reason = serde_json::from_slice::<Reason>(&self.body);
        let reason = reason.map_or_else(|_| self.status.to_string(), |reason| reason.error);
        Err(Refusal::new(self.status, reason))
    }

    /// Parses the body of a successful response.
    ///
    /// # Errors
    /// The status is an error, or the body is not the expected JSON.
    pub fn json<T: DeserializeOwned>(self) -> Result<T, Refusal> {
        let reply = self.pass_on()?;
        serde_json::from_slice(&reply.body)
            .map_err(|error| Refusal::new(StatusCode::BAD_GATEWAY, error))
    }
}

/// An error with its causes, which hyper's own text leaves out.
fn chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
