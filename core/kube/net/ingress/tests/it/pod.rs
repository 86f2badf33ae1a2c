//! A pod that serves HTTP and shuts down gracefully.

use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::header::{HOST, HeaderMap, HeaderValue};
use hyper::http::uri::Authority;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use quorate_seams::{Task, TaskSet, spawn};
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

type Body = http_body_util::combinators::BoxBody<Bytes, Infallible>;

pub(crate) struct Pod {
    pub(crate) address: SocketAddr,
    stopping: watch::Sender<bool>,
    _accepting: Task<()>,
}

impl Pod {
    /// Its responses contain its name, the method, path, length of the body, host, and what the headers say about the
    /// client.
    pub(crate) async fn start(name: &'static str) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let (address, stopping) = (listener.local_addr().unwrap(), watch::Sender::new(false));
        let mut stop = stopping.subscribe();
        let accepting = spawn(async move {
            let connections = Arc::new(TaskSet::new());
            loop {
                let accepted = tokio::select! {
                    accepted = listener.accept() => accepted.unwrap().0,
                    _ = stop.wait_for(|stop| *stop) => break,
                };
                connections.spawn(serve(name, accepted, stop.clone()));
            }
            drop(listener);
            // Requests in flight are completed.
            std::future::pending::<()>().await;
            drop(connections);
        });
        Self { address, stopping, _accepting: accepting }
    }

    /// Accepts no more connections, and closes each open one after its current response.
    pub(crate) fn stop(&self) {
        self.stopping.send_replace(true);
    }
}

async fn serve(name: &'static str, stream: TcpStream, mut stop: watch::Receiver<bool>) {
    let service = service_fn(move |request| answer(name, request));
    let builder = auto::Builder::new(hyper_util::rt::TokioExecutor::new());
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    tokio::select! {
        _ = connection.as_mut() => return,
        _ = stop.wait_for(|stop| *stop) => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

async fn answer(name: &str, request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
    let (head, body) = request.into_parts();
    let said = |name: &str| head.headers.get(name).and_then(|it| it.to_str().ok()).unwrap_or("-");
    let host = head.headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.or_else(|| head.uri.authority().map(Authority::as_str));
    let length = body.collect().await.map_or(0, |body| body.to_bytes().len());
    let text = format!(
        "{name} {} {} {length} {} {} {}",
        head.method,
        head.uri.path(),
        host.unwrap_or("-"),
        said("x-forwarded-proto"),
        said("x-forwarded-for")
    );
    if said("content-type") != "application/grpc" {
        return Ok(Response::builder()
            .header("x-uri", head.uri.to_string())
            .body(Full::from(text).boxed())
            .unwrap());
    }
    let status =
        HeaderMap::from_iter([("grpc-status".parse().unwrap(), HeaderValue::from_static("0"))]);
    let frames = [Ok(Frame::data(Bytes::from(text))), Ok(Frame::trailers(status))];
    Ok(Response::new(StreamBody::new(futures::stream::iter(frames)).boxed()))
}
