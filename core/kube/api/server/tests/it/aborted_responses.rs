//! Responses that end early.

use crate::client::{Client, MAPS, map, raw_get};
use crate::proxy::Ports;
use crate::world::{World, create, listen, pod};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, iter};
use http_body_util::BodyExt;
use hyper::Response;
use hyper::body::Incoming;
use quorate_macros::async_impl;
use quorate_resources::{GroupKind, ObjectKey};
use quorate_server::{
    Api, LogQuery, PathReply, PathRequest, Paths, PodConnection, PodLogs, PodStreamError,
};
use quorate_store::Txn;
use serde_json::json;
use std::io::{self, Read};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// A log whose second line cannot be read.
#[derive(Debug)]
struct Truncated;

#[async_impl]
impl PodLogs for Truncated {
    async fn output(
        &self,
        _: &ObjectKey,
        _: &str,
        _: &LogQuery,
        _: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, String> {
        let lines = [Ok(Bytes::from("one\n")), Err(io::Error::other("the disk is broken"))];
        Ok(iter(lines).boxed())
    }
}

#[async_impl]
impl Paths for Truncated {
    fn contains(&self, path: &str) -> bool {
        path == "/torn"
    }

    async fn answer(&self, _: PathRequest<'_>) -> PathReply {
        let pieces = [Ok(Bytes::from("one\n")), Err(io::Error::other("the disk is broken"))];
        PathReply::try_stream(iter(pieces).boxed())
    }
}

/// A pod that sends less than it announces.
fn truncated_port(_: &ObjectKey, _: u16) -> Result<PodConnection, PodStreamError> {
    let (near, mut far) = tokio::io::duplex(4096);
    drop(quorate_seams::spawn_detached(async move {
        assert_ne!(far.read(&mut [0; 4096]).await.unwrap(), 0);
        far.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\none\n").await.unwrap();
    }));
    Ok(Box::new(near))
}

/// The body of a response that must begin well and then fail.
async fn aborted(response: Response<Incoming>) -> Vec<u8> {
    assert_eq!(response.status(), 200);
    let (mut body, mut bytes) = (response.into_body(), Vec::new());
    while let Ok(frame) = body.frame().await.expect("the response does not end normally") {
        bytes.extend_from_slice(&frame.into_data().unwrap());
    }
    bytes
}

/// Stores a ConfigMap that cannot be decoded, after all others.
async fn damage(world: &World) {
    let info = world.objects.registry().require(&GroupKind::new("", "ConfigMap")).unwrap();
    let key = info.storage_key(&ObjectKey::namespaced("default", "z"));
    world.objects.store().txn(Txn::put(key, "damaged")).await.unwrap();
}

#[tokio::test]
async fn a_list_that_breaks_off_is_aborted() {
    let world = World::start().await;
    for number in 0..100 {
        let mut object = map(&format!("m{number}"));
        object["metadata"]["namespace"] = json!("default");
        create(&world.objects, object).await;
    }
    damage(&world).await;
    let path = format!("{MAPS}?labelSelector=n");
    let plain = Client::new(&world).await.send("GET", &path, &[], "").await;
    assert!(aborted(plain).await.starts_with(b"{"));
    let gzip = [("accept-encoding", "gzip")];
    let packed = Client::new(&world).await.send("GET", &path, &gzip, "").await;
    assert_eq!(packed.headers()["content-encoding"], "gzip");
    let packed = aborted(packed).await;
    assert!(flate2::read::GzDecoder::new(&packed[..]).read_to_end(&mut Vec::new()).is_err());
}

#[tokio::test]
async fn a_watch_that_cannot_send_an_event_is_aborted() {
    let world = World::start().await;
    let from = world.objects.store().status().revision;
    let path = format!("{MAPS}?watch=true&labelSelector=n&resourceVersion={from}");
    let watch = Client::new(&world).await.send("GET", &path, &[], "").await;
    damage(&world).await;
    let events = String::from_utf8(aborted(watch).await).unwrap();
    assert!(events.starts_with(r#"{"type":"ERROR""#) && events.contains("/z"), "{events}");
}

#[tokio::test]
async fn a_truncated_proxied_response_is_aborted() {
    let world = World::start().await;
    create(&world.objects, pod("web", "web")).await;
    let api = Api::new(world.objects.clone()).with_logs(Arc::new(Truncated));
    let api = api.with_streams(Arc::new(Ports(truncated_port))).with_paths(Arc::new(Truncated));
    let server = listen(api).await;
    let pod = "/api/v1/namespaces/default/pods/web";
    for path in [format!("{pod}/log?follow=true"), format!("{pod}/proxy/"), "/torn".to_owned()] {
        let response = Client::to(server.address()).await.send("GET", &path, &[], "").await;
        assert_eq!(aborted(response).await, b"one\n", "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_log_that_breaks_off_has_no_end() {
    let world = World::start().await;
    create(&world.objects, pod("web", "web")).await;
    let api = Api::new(world.objects.clone()).with_logs(Arc::new(Truncated));
    let server = listen(api).await;
    for query in ["", "?follow=true"] {
        let path = format!("/api/v1/namespaces/default/pods/web/log{query}");
        let mut stream = raw_get(&server, &path).await;
        let mut answer = Vec::new();
        // The connection may also end with an error.
        let _ = stream.read_to_end(&mut answer).await;
        let answer = String::from_utf8(answer).unwrap();
        assert!(answer.starts_with("HTTP/1.1 200 OK") && answer.contains("one\n"), "{answer}");
        assert!(!answer.ends_with("0\r\n\r\n"), "{answer}");
    }
    server.stop().await;
}
