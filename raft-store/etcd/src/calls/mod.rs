//! A layer that every call passes before it reaches a service: it checks the rules common to all
//! calls, and counts them.
//!
//! Invariants: a call refused here never reaches its service. Each call is counted once when it
//! starts and once when it ends, with the status code that its client received, or with `Canceled`
//! if the client disconnected before.

pub(crate) mod backlog;
mod body;
mod call_metrics;
mod deadline;
mod entry;
mod frames;
mod rules;

pub(crate) use body::{ResponseBody, trailers};
pub(crate) use call_metrics::{CODES, CallMetrics, MethodCounts};
pub(crate) use rules::Rules;

use backlog::Large;
use body::RequestBody;
use entry::Entry;
use futures::FutureExt;
use futures::future::BoxFuture;
use pin_project_lite::pin_project;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tower_layer::Layer;

/// Wraps a service in [`Calls`].
#[derive(Clone, Debug)]
pub(crate) struct CallsLayer {
    call_metrics: Arc<CallMetrics>,
    rules: Arc<Rules>,
}

impl CallsLayer {
    pub(crate) fn new(call_metrics: Arc<CallMetrics>, rules: Arc<Rules>) -> Self {
        Self { call_metrics, rules }
    }
}

impl<S> Layer<S> for CallsLayer {
    type Service = Calls<S>;

    fn layer(&self, inner: S) -> Calls<S> {
        Calls {
            inner,
            call_metrics: Arc::clone(&self.call_metrics),
            rules: Arc::clone(&self.rules),
        }
    }
}

/// A service whose gRPC calls are checked and counted. Requests for unknown methods pass unchecked.
#[derive(Clone, Debug)]
pub(crate) struct Calls<S> {
    inner: S,
    call_metrics: Arc<CallMetrics>,
    rules: Arc<Rules>,
}

impl<S> Service<Request<Body>> for Calls<S>
where
    S: Service<Request<RequestBody>, Response = Response<Body>>,
{
    type Response = Response<ResponseBody>;
    type Error = S::Error;
    type Future = Answer<S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(method) = self.call_metrics.find(request.uri().path()) else {
            let inner = self.inner.call(request.map(RequestBody::unknown));
            return Answer::Runs { inner, entry: None, leader_requirement: None, deadline: None };
        };
        let entry = Entry::begin(&self.call_metrics, method);
        match self.rules.admit(&self.call_metrics, method, request.headers()) {
            Err(refusal) => Answer::Refused { refusal: Some(refusal), entry: Some(entry) },
            Ok(leader_requirement) => {
                let deadline = self.rules.deadline(request.headers());
                let call_metrics = Arc::clone(&self.call_metrics);
                let request = request.map(|body| RequestBody::counted(body, call_metrics, method));
                let inner = self.inner.call(request);
                Answer::Runs { inner, entry: Some(entry), leader_requirement, deadline }
            }
        }
    }
}

pin_project! {
    /// A call in progress.
    #[project = Stage]
    pub(crate) enum Answer<F> {
        Runs {
            #[pin]
            inner: F,
            entry: Option<Entry>,
            leader_requirement: Option<rules::LeaderRequirement>,
            // Applies until the response starts.
            deadline: Option<BoxFuture<'static, ()>>,
        },
        Refused { refusal: Option<Status>, entry: Option<Entry> },
    }
}

impl<F, E> Future for Answer<F>
where
    F: Future<Output = Result<Response<Body>, E>>,
{
    type Output = Result<Response<ResponseBody>, E>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.project() {
            Stage::Refused { refusal, entry } => {
                let refusal = refusal
                    .take()
                    .unwrap_or_else(|| Status::internal("the call was polled after its end"));
                Poll::Ready(Ok(refused(&refusal, entry)))
            }
            Stage::Runs { inner, entry, leader_requirement, deadline } => {
                let Poll::Ready(response) = inner.poll(cx) else {
                    let Some(deadline) = deadline else { return Poll::Pending };
                    ready!(deadline.poll_unpin(cx));
                    return Poll::Ready(Ok(refused(&deadline::exceeded(), entry)));
                };
                let mut response = response?;
                if let Some(large) = response.extensions_mut().remove::<Large>() {
                    response = response.map(|body| large.body(body));
                }
                let Some(entry) = entry.take() else {
                    return Poll::Ready(Ok(response.map(ResponseBody::unknown)));
                };
                rules::translate(response.headers_mut());
                // A response that consists only of an error has its status in the headers.
                let failed = Status::from_header_map(response.headers());
                let leader_requirement = leader_requirement.take();
                Poll::Ready(Ok(match failed {
                    Some(failed) => {
                        entry.end(failed.code());
                        response.map(ResponseBody::unknown)
                    }
                    None => {
                        response.map(|body| ResponseBody::counted(body, entry, leader_requirement))
                    }
                }))
            }
        }
    }
}

fn refused(refusal: &Status, entry: &mut Option<Entry>) -> Response<ResponseBody> {
    if let Some(entry) = entry.take() {
        entry.end(refusal.code());
    }
    refusal.clone().into_http::<Body>().map(ResponseBody::unknown)
}
