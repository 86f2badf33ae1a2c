//! Plain HTTP endpoints beside the gateway: health, version and metrics.

mod checks;
mod cors;
pub(crate) mod gateway;
mod health;
pub(crate) mod metrics;
mod query;

pub(crate) use cors::check_pages;

use crate::context::Context;
use crate::version::{cluster_version, minor};
use axum::Router;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use metrics::metrics;
use std::sync::Arc;
use tonic::codegen::http::{StatusCode, header};

/// The routes for all listeners, including those for metrics only.
pub(crate) fn routes(context: &Context) -> Router {
    let shared = || Arc::clone(context);
    let (measured, told) = (shared(), shared());
    let router = Router::new()
        .route("/metrics", only_get(get(move || metrics(Arc::clone(&measured)))))
        .route("/version", only_get(get(move || version(Arc::clone(&told)))))
        .merge(health::routes(context));
    checks::routes(context, router)
}

/// Responds to other methods like Go's HTTP server.
fn only_get(route: MethodRouter) -> MethodRouter {
    route.fallback(async || {
        (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET")], "Method Not Allowed\n")
    })
}

pub(crate) fn json(code: StatusCode, body: String) -> Response {
    (code, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// The response for `/version`; `Status` and the metrics report the same.
async fn version(context: Context) -> Response {
    let version = &context.options.version;
    let cluster = cluster_version(version);
    let body = match minor(version) >= (3, 6) {
        true => format!(
            r#"{{"etcdserver":"{version}","etcdcluster":"{cluster}","storage":"{cluster}"}}"#
        ),
        false => format!(r#"{{"etcdserver":"{version}","etcdcluster":"{cluster}"}}"#),
    };
    json(StatusCode::OK, body)
}
