//! The JSON gateway: every method of etcd's services as a POST request below `/v3/`.
//!
//! Invariants: the gateway calls the gRPC services, so the same rules apply to both. It uses
//! message descriptions instead of message types. A streaming response has one line per message,
//! and a client that disconnects ends the call.

mod call;
mod failure;
mod json;
mod routes;

pub(crate) use routes::ROUTES;

use crate::calls::Calls;
use crate::calls::backlog::encode;
use crate::context::ServerOptions;
use crate::descriptors::Descriptors;
use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use bytes::Bytes;
use call::{Caller, Messages};
use failure::{broken, failed};
use futures::stream::{self, BoxStream, StreamExt};
use json::Values;
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::codegen::http::{HeaderName, HeaderValue, StatusCode, header};
use tonic::service::Routes;

/// Path prefixes of the routes; the older one is for clients of etcd 3.3 and 3.4.
const PREFIXES: [&str; 2] = ["/v3", "/v3beta"];
/// The header that etcd's gateway adds to each response.
const GATEWAY_HEADER: (HeaderName, HeaderValue) = (
    HeaderName::from_static("grpc-metadata-content-type"),
    HeaderValue::from_static("application/grpc"),
);

/// Creates the routes for all described methods.
///
/// As in etcd, all gateway requests together count as one client of the services, so their number
/// is limited to the streams that one client may have.
pub(crate) fn router(
    calls: &Calls<Routes>,
    descriptors: &Descriptors,
    options: &ServerOptions,
) -> Router {
    let mut router = Router::new();
    // Base64 makes the largest request a third longer.
    let most_bytes = options.max_request_bytes.saturating_add(512 * 1024).saturating_mul(2);
    let most =
        usize::try_from(options.max_streams).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
    let room = Arc::new(Semaphore::new(most));
    for (path, method) in ROUTES {
        let Some(descriptor) = descriptors.method(method) else { continue };
        for prefix in PREFIXES {
            let caller = Caller { calls: calls.clone(), room: Arc::clone(&room) };
            let descriptor = descriptor.clone();
            let handler = move |request: Request| {
                let (caller, descriptor) = (caller.clone(), descriptor.clone());
                Handler { caller, path: method, method: descriptor, most_bytes }.answer(request)
            };
            let route = post(handler)
                .fallback(async || (StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n"));
            router = router.route(&format!("{prefix}{path}"), route);
        }
    }
    let unknown = async || (StatusCode::NOT_FOUND, "Not Found\n");
    for prefix in PREFIXES {
        router = router.route(&format!("{prefix}/{{*rest}}"), axum::routing::any(unknown));
    }
    router
}

/// Handles one request for its method.
struct Handler {
    caller: Caller,
    path: &'static str,
    method: MethodDescriptor,
    /// Size limit for a JSON value in bytes.
    most_bytes: usize,
}

impl Handler {
    async fn answer(self, request: Request) -> Response {
        let streams = self.method.is_server_streaming();
        let answered = match streams {
            true => self.stream(request).await,
            false => self.unary(request).await,
        };
        answered.unwrap_or_else(|status| failed(&status))
    }

    async fn unary(mut self, request: Request) -> Result<Response, Status> {
        let (parts, body) = request.into_parts();
        let body = axum::body::to_bytes(body, self.most_bytes).await;
        let body = body.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let message = json::read(&self.method.input(), &body)?;
        let messages = stream::iter([message]);
        let mut answers = self.caller.call(self.path, &parts.headers, messages).await?;
        let answer = answers.next().await.unwrap_or_else(|| Ok(Bytes::new()))?;
        if let Some(after) = answers.next().await {
            after?;
        }
        let json = encode(answer.len(), || json::write(&self.method.output(), answer))?;
        let text = String::from_utf8(json).map_err(|error| Status::internal(error.to_string()))?;
        let mut response = crate::http::json(StatusCode::OK, text);
        response.headers_mut().insert(GATEWAY_HEADER.0, GATEWAY_HEADER.1);
        Ok(response)
    }

    async fn stream(mut self, request: Request) -> Result<Response, Status> {
        let (parts, body) = request.into_parts();
        let (body, most_bytes) = (body.into_data_stream().boxed(), self.most_bytes);
        let mut sent = BodyValues { body, values: Values::default(), most_bytes };
        let input = self.method.input();
        // Parsed before the call starts, so that an invalid first message is answered with its own
        // error.
        let first = match sent.next().await? {
            Some(first) => Some(json::read(&input, &first)?),
            None if self.method.is_client_streaming() => None,
            None => Some(Vec::new()),
        };
        let rest = match self.method.is_client_streaming() {
            true => sent.messages(input).boxed(),
            false => stream::empty().boxed(),
        };
        let messages = stream::iter(first).chain(rest);
        let answers = self.caller.call(self.path, &parts.headers, messages).await?;
        let lines = lines(answers, self.method.output());
        let kind =
            [(header::CONTENT_TYPE, HeaderValue::from_static("application/json")), GATEWAY_HEADER];
        Ok((kind, Body::from_stream(lines)).into_response())
    }
}

/// The response messages as lines; an error is the last line.
fn lines(
    answers: Messages,
    output: MessageDescriptor,
) -> BoxStream<'static, Result<Bytes, std::convert::Infallible>> {
    stream::unfold(Some((answers, output)), async |state| {
        let (mut answers, output) = state?;
        let line = answers.next().await?.and_then(|answer| line(&output, answer));
        Some(match line {
            Ok(line) => (Ok(line), Some((answers, output))),
            Err(status) => (Ok(broken(&status).into()), None),
        })
    })
    .boxed()
}

fn line(output: &MessageDescriptor, answer: Bytes) -> Result<Bytes, Status> {
    let json = encode(answer.len(), || json::write(output, answer))?;
    Ok([&b"{\"result\":"[..], &json, b"}\n"].concat().into())
}

/// The JSON values in a request body.
struct BodyValues {
    body: BoxStream<'static, Result<Bytes, axum::Error>>,
    values: Values,
    most_bytes: usize,
}

impl BodyValues {
    /// The next value; `None` after the last one.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(value) = self.values.next()? {
                return Ok(Some(value));
            }
            if self.values.held() > self.most_bytes {
                return Err(Status::invalid_argument("the value is too large"));
            }
            match self.body.next().await {
                Some(Ok(piece)) => self.values.push(&piece),
                Some(Err(error)) => return Err(Status::cancelled(error.to_string())),
                None if self.values.is_empty() => return Ok(None),
                None => return Err(Status::invalid_argument("unexpected EOF")),
            }
        }
    }

    /// The remaining values as encoded messages; the stream ends at the first invalid one.
    fn messages(self, input: MessageDescriptor) -> impl futures::Stream<Item = Vec<u8>> + Send {
        stream::unfold((self, input), async |(mut sent, input)| {
            let value = sent.next().await.ok()??;
            let message = json::read(&input, &value).ok()?;
            Some((message, (sent, input)))
        })
    }
}
