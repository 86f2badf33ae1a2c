//! The `tracing` span of a request. It ends when the head of the response is ready, also for a watch.
//!
//! Invariant: it contains no header, query, body or error message, and no path that a client can choose freely, such as
//! one that leads into a pod. Any of these may contain a secret.

use crate::access::{Action, Target, User};
use crate::protocol::request::Route;
use hyper::{Method, StatusCode};
use std::net::IpAddr;
use tracing::Span;
use tracing::field::Empty;

pub(super) fn request(method: &Method, from: Option<IpAddr>) -> Span {
    tracing::debug_span!(
        target: "quorate::span::api",
        "request",
        otel.kind = "server",
        http.request.method = method.as_str(),
        client.address = from.map(tracing::field::display),
        user.name = Empty,
        verb = Empty,
        group = Empty,
        resource = Empty,
        subresource = Empty,
        k8s.namespace.name = Empty,
        name = Empty,
        url.path = Empty,
        http.response.status_code = Empty,
        otel.status_code = Empty,
    )
}

pub(super) fn record_user(span: &Span, user: &User) {
    span.record("user.name", user.name.as_str());
}

pub(super) fn record_action(span: &Span, action: &Action, route: &Route<'_>) {
    if span.is_disabled() {
        return;
    }
    span.record("verb", action.verb.as_str());
    match &action.target {
        _ if !route.is_served() => {}
        Target::Resource(target) => {
            let fields = [
                ("group", &target.group),
                ("resource", &target.resource),
                ("subresource", &target.subresource),
                ("k8s.namespace.name", &target.namespace),
                ("name", &target.name),
            ];
            for (field, value) in fields.into_iter().filter(|(_, value)| !value.is_empty()) {
                span.record(field, value.as_str());
            }
        }
        Target::Path(_) if matches!(route, Route::Proxy(_) | Route::Node(_)) => {}
        Target::Path(path) => {
            span.record("url.path", path.as_str());
        }
    }
}

pub(super) fn record_status(span: &Span, status: StatusCode) {
    // Signed, because OpenTelemetry exports unsigned numbers as text.
    span.record("http.response.status_code", i64::from(status.as_u16()));
    if status.is_server_error() {
        span.record("otel.status_code", "error");
    }
}
