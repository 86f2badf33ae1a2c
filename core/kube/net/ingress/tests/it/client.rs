//! Clients of the proxy.

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use quorate_seams::{Task, spawn};
use quorate_test_support::eventually;
use std::net::SocketAddr;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// A connection that stays open.
pub(crate) struct Client {
    sender: SendRequest<Full<Bytes>>,
    _running: Task<()>,
}

impl Client {
    pub(crate) async fn connect(to: SocketAddr) -> Self {
        Self::over(connect(to).await).await
    }

    pub(crate) async fn over(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        let (sender, connection) = handshake(TokioIo::new(stream)).await.unwrap();
        let running = spawn(async move { drop(connection.await) });
        Self { sender, _running: running }
    }

    pub(crate) async fn send(&mut self, request: Request<Full<Bytes>>) -> Response<Incoming> {
        self.sender.ready().await.unwrap();
        self.sender.send_request(request).await.unwrap()
    }

    /// Sends a request. Returns the status and text of the response.
    pub(crate) async fn ask(
        &mut self,
        method: &str,
        host: &str,
        path: &str,
        body: &str,
    ) -> (u16, String) {
        let request = Request::builder().method(method).uri(path).header("host", host);
        let request = request.body(Full::from(body.to_owned())).unwrap();
        text(self.send(request).await).await
    }
}

/// Connects to an address, and retries until somebody listens there.
pub(crate) async fn connect(to: SocketAddr) -> TcpStream {
    eventually(&format!("somebody listens at {to}"), async move || TcpStream::connect(to).await)
        .await
}

/// Repeats a request until the response starts with `begins`.
pub(crate) async fn until(to: SocketAddr, host: &str, path: &str, begins: &str) {
    let answered = async || get(to, host, path).await.1.starts_with(begins);
    eventually(&format!("{host}{path} is answered by {begins}"), answered).await;
}

pub(crate) async fn text(answer: Response<Incoming>) -> (u16, String) {
    let status: StatusCode = answer.status();
    let body = answer.into_body().collect().await.unwrap().to_bytes();
    (status.as_u16(), String::from_utf8_lossy(&body).into_owned())
}

/// Sends a `GET` request on a connection of its own.
pub(crate) async fn get(to: SocketAddr, host: &str, path: &str) -> (u16, String) {
    Client::connect(to).await.ask("GET", host, path, "").await
}
