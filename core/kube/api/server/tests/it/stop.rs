//! A server that stops: it completes requests in progress, and ends watches.

use crate::client::raw_get;
use crate::world::{World, create, listen, pod};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, iter};
use quorate_macros::async_impl;
use quorate_resources::ObjectKey;
use quorate_seams::spawn;
use quorate_server::{Api, LogQuery, PodLogs};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncReadExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;

/// A log that can be read only after the test allows it.
#[derive(Debug, Default)]
struct Slow {
    asked: Notify,
    read: Notify,
}

#[async_impl]
impl PodLogs for Slow {
    async fn output(
        &self,
        _: &ObjectKey,
        _: &str,
        _: &LogQuery,
        _: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, String> {
        self.asked.notify_one();
        self.read.notified().await;
        Ok(iter([Ok(Bytes::from("all of it\n"))]).boxed())
    }
}

#[tokio::test]
async fn requests_under_way_are_answered_and_watches_are_broken_off() {
    let world = World::start().await;
    create(&world.objects, pod("web", "web")).await;
    let logs = Arc::new(Slow::default());
    let api = Api::new(world.objects.clone()).with_logs(logs.clone());
    let server = listen(api).await;
    let address = server.address();

    let mut watch = raw_get(&server, "/api/v1/namespaces/default/pods?watch=true").await;
    let mut line = String::new();
    while !line.contains("ADDED") {
        line.clear();
        assert_ne!(watch.read_line(&mut line).await.unwrap(), 0, "the watch has begun");
    }
    let mut log = raw_get(&server, "/api/v1/namespaces/default/pods/web/log").await;
    logs.asked.notified().await;
    let stopping = spawn(server.stop());

    // The watch ends without being closed by the client, and without the last chunk.
    let mut rest = Vec::new();
    let _ = watch.read_to_end(&mut rest).await;
    assert!(!rest.ends_with(b"0\r\n\r\n"), "{}", String::from_utf8_lossy(&rest));
    assert!(!stopping.is_finished(), "a request is under way");
    assert!(TcpStream::connect(address).await.is_err(), "nobody else is let in");

    logs.read.notify_one();
    let mut answer = String::new();
    log.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 OK") && answer.contains("all of it"), "{answer}");
    assert_eq!(stopping.join().await, Some(()));
}
