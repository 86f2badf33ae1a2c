//! Requests to a pod with HTTP/2 do not affect each other.

use crate::client::connect;
use crate::protocols::{frame, next_frame, raw_pod};
use crate::world::World;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_http::Connection;
use quorate_seams::{TaskSet, spawn};
use quorate_test_support::soon;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

static LARGE: [u8; 4 << 20] = [0; 4 << 20];

/// A pod that allows two streams. It echoes bodies, except at `/large`, where it reads nothing.
async fn serve(listener: TcpListener) {
    let connections = TaskSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let service = service_fn(|request: Request<Incoming>| async move {
            let is_large = request.uri().path() == "/large";
            let body = if is_large {
                Bytes::from_static(&LARGE)
            } else {
                request.collect().await?.to_bytes()
            };
            Ok::<_, hyper::Error>(Response::new(Full::new(body)))
        });
        let mut builder = Builder::new(TokioExecutor::new());
        let connection =
            builder.max_concurrent_streams(2).serve_connection(TokioIo::new(stream), service);
        connections.spawn(async move { drop(connection.await) });
    }
}

async fn call(
    client: &mut Connection<Full<Bytes>>,
    path: &str,
    body: &'static str,
) -> Response<Incoming> {
    let request =
        Request::post(format!("http://a.test{path}")).header("content-type", "application/grpc");
    soon(client.send(request.body(Full::from(body)).unwrap())).await.unwrap()
}

async fn assert_echo(client: &mut Connection<Full<Bytes>>) {
    let answer = call(client, "/", "hello").await;
    assert_eq!(soon(answer.collect()).await.unwrap().to_bytes(), "hello");
}

#[tokio::test]
async fn paused_and_cancelled_downloads_hold_up_no_other_request() {
    let world = World::start().await;
    let _pod = spawn(serve(raw_pod(&world).await));
    let mut client = Connection::http2(connect(world.http).await).await.unwrap();
    let mut paused = Vec::new();
    for _ in 0..6 {
        paused.push(call(&mut client, "/large", "").await);
        assert_echo(&mut client).await;
    }
    let last = paused.pop().unwrap();
    assert_eq!(soon(last.collect()).await.unwrap().to_bytes().len(), LARGE.len());
    drop(paused);
    assert_echo(&mut client).await;
}

#[tokio::test]
async fn a_refused_request_is_sent_again_with_its_body() {
    const DATA: u8 = 0;
    let go_away = frame(7, 0, 0, &[0; 8]);
    let refused_stream = frame(3, 0, 1, &[0, 0, 0, 7]);
    for refusal in [go_away, refused_stream] {
        let world = World::start().await;
        let listener = raw_pod(&world).await;
        let _pod = spawn(async move {
            let mut first = listener.accept().await.unwrap().0;
            let mut preface = [0; 24];
            first.read_exact(&mut preface).await.unwrap();
            while next_frame(&mut first).await != (DATA, 1) {}
            let settings = frame(4, 0, 0, &[]);
            first.write_all(&[settings, refusal].concat()).await.unwrap();
            serve(listener).await;
        });
        assert_echo(&mut Connection::http2(connect(world.http).await).await.unwrap()).await;
    }
}
