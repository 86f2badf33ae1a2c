//! The body of a relayed request outlasts the response, as that of a local one does.

use crate::grpc_relay::Pair;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use axum::routing::post;
use futures::channel::mpsc::unbounded;
use quorate_test_support::soon;
use std::time::Duration;
use tower_service::Service;

#[tokio::test]
async fn a_handler_that_has_responded_gets_the_rest_of_the_body() {
    let (report, mut stored) = tokio::sync::mpsc::unbounded_channel();
    let accept = async move |body: Body| {
        quorate_runtime::seams::spawn_detached(async move {
            report.send(to_bytes(body, usize::MAX).await.map(|it| it.len())).unwrap();
        });
        StatusCode::ACCEPTED
    };
    let mut pair = Pair::start(Router::new().route("/", post(accept)), Duration::ZERO).await;
    let (chunks, body) = unbounded::<Result<Vec<u8>, std::io::Error>>();
    let response = pair
        .relaying
        .call(Request::post("/").body(Body::from_stream(body)).unwrap())
        .await
        .unwrap();
    assert_eq!(response.status(), StatusCode::ACCEPTED);
    drop(response);
    for _ in 0..10 {
        chunks.unbounded_send(Ok(vec![0; 100_000])).unwrap();
    }
    drop(chunks);
    assert_eq!(soon(stored.recv()).await.unwrap().unwrap(), 1_000_000);
}
