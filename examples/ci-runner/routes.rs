//! The service's own HTTP endpoints. They answer alike on every server.

use crate::credits::{Credits, INITIAL};
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, header::AUTHORIZATION};
use axum::middleware::map_request;
use axum::routing::{Router, get};
use quorate::prelude::{Handle, ObjectKey};
use quorate::server::access::{Tokens, User};
use std::sync::Arc;
use subtle::ConstantTimeEq;
use tokio::net::TcpListener;

type Answer = Result<String, (StatusCode, String)>;

pub(crate) fn routes(cluster: Handle) -> Router {
    Router::new()
        .route("/credits/{team}", get(credits))
        .route("/log/{build}", get(log))
        .route_layer(map_request(authenticate))
        .with_state(cluster)
}

/// Plain HTTP, so by default for this machine only: put a proxy with TLS in front of it.
pub(crate) async fn listener() -> std::io::Result<TcpListener> {
    TcpListener::bind(std::env::var("CI_LISTEN").as_deref().unwrap_or("127.0.0.1:8080")).await
}

/// Whoever shows this token may use these routes, and do everything through the mounted API. Without it, nobody may.
fn token() -> Option<String> {
    std::env::var("CI_ADMIN_TOKEN").ok().filter(|token| !token.is_empty())
}

pub(crate) fn administrator() -> Arc<Tokens> {
    let user = User::new("admin").with_group("system:masters");
    Arc::new(token().map_or_else(Tokens::new, |token| Tokens::new().with(token, user)))
}

async fn authenticate(request: Request) -> Result<Request, StatusCode> {
    let shown = request.headers().get(AUTHORIZATION).map_or(&[][..], |it| it.as_bytes());
    let is_right = token().is_some_and(|it| shown.ct_eq(format!("Bearer {it}").as_bytes()).into());
    if is_right { Ok(request) } else { Err(StatusCode::UNAUTHORIZED) }
}

async fn credits(State(cluster): State<Handle>, Path(team): Path<String>) -> Answer {
    let left = cluster.machine::<Credits>().map_err(failed)?.get(&format!("team/{team}")).await;
    Ok(left.map_err(failed)?.unwrap_or(INITIAL).to_string())
}

async fn log(State(cluster): State<Handle>, Path(build): Path<String>) -> Answer {
    let pod = ObjectKey::namespaced("default", build);
    cluster.logs(&pod, "build", &Default::default()).await.map_err(failed)
}

fn failed(error: impl ToString) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}
