//! The service's own HTTP endpoints. They answer alike on every server.

use crate::credits::{Credits, INITIAL};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{Router, get};
use quorate::prelude::{Handle, ObjectKey};
use quorate::server::access::{Tokens, User};
use std::sync::Arc;
use tokio::net::TcpListener;

type Answer = Result<String, (StatusCode, String)>;

pub(crate) fn routes(cluster: Handle) -> Router {
    Router::new()
        .route("/credits/{team}", get(credits))
        .route("/log/{build}", get(log))
        .with_state(cluster)
}

/// Plain HTTP, so by default for this machine only: put a proxy with TLS in front of it.
pub(crate) async fn listener() -> std::io::Result<TcpListener> {
    TcpListener::bind(std::env::var("CI_LISTEN").as_deref().unwrap_or("127.0.0.1:8080")).await
}

/// Whoever shows the token in `CI_ADMIN_TOKEN` may do everything through the mounted API.
pub(crate) fn administrator() -> Arc<Tokens> {
    let token = std::env::var("CI_ADMIN_TOKEN").into_iter().filter(|token| !token.is_empty());
    let user = User::new("admin").with_group("system:masters");
    Arc::new(token.fold(Tokens::new(), |all, token| all.with(token, user.clone())))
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
