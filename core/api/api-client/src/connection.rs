//! One connection to one server.

use crate::Call;
use crate::server::Server;
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderValue, UPGRADE, USER_AGENT,
};
use hyper::rt::{Executor, Read, Write};
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_seams::{Task, TaskSet, spawn};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// After this time without any data from the server, it is pinged.
const PING: Duration = Duration::from_secs(5);
/// The time limit for the answer to a ping.
const PONG: Duration = Duration::from_secs(5);

/// The sending side of a connection.
pub(crate) enum Sender {
    /// HTTP/2: any number of requests at the same time.
    Many(http2::SendRequest<Full<Bytes>>),
    /// HTTP/1.1: one request.
    One(http1::SendRequest<Full<Bytes>>),
}

/// A connection and the task that runs it. Dropping the task closes the connection and ends all
/// requests on it.
pub(crate) struct Connection {
    pub(crate) sender: Sender,
    pub(crate) runs: Task<()>,
}

/// The headers with which every request identifies its sender.
pub(crate) struct Sent<'a> {
    pub(crate) name: &'a HeaderValue,
    pub(crate) token: Option<&'a HeaderValue>,
}

impl Connection {
    pub(crate) async fn open(server: &Server, tls: Option<Arc<ClientConfig>>) -> io::Result<Self> {
        let stream = TcpStream::connect((server.host.as_str(), server.port)).await?;
        // Small requests must not wait for each other (Nagle's algorithm). If this fails, they are
        // only slower.
        let _ = stream.set_nodelay(true);
        if !server.secure {
            return one(stream).await;
        }
        let tls = tls.ok_or_else(|| {
            io::Error::other("https needs a trusted certificate: set ClientOptions::trust")
        })?;
        let name = ServerName::try_from(server.host.clone()).map_err(io::Error::other)?;
        let stream = TlsConnector::from(tls).connect(name, stream).await?;
        match stream.get_ref().1.alpn_protocol() {
            Some(b"h2") => many(stream).await,
            _ => one(stream).await,
        }
    }
}

async fn one<S>(stream: S) -> io::Result<Connection>
where
    TokioIo<S>: Read + Write + Unpin + Send + 'static,
{
    let (sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    let runs = spawn(async move {
        // The request that waits for a response receives the error.
        let _ = connection.with_upgrades().await;
    });
    Ok(Connection { sender: Sender::One(sender), runs })
}

async fn many<S>(stream: S) -> io::Result<Connection>
where
    TokioIo<S>: Read + Write + Unpin + Send + 'static,
{
    let tasks = Arc::new(TaskSet::new());
    let (sender, connection) = http2::Builder::new(Streams(Arc::clone(&tasks)))
        .timer(TokioTimer::new())
        .keep_alive_interval(PING)
        .keep_alive_timeout(PONG)
        .keep_alive_while_idle(true)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(io::Error::other)?;
    let runs = spawn(async move {
        // As above. The tasks of the streams end with the connection.
        let _ = connection.await;
        drop(tasks);
    });
    Ok(Connection { sender: Sender::Many(sender), runs })
}

/// Spawns the tasks of a connection's streams.
#[derive(Clone)]
struct Streams(Arc<TaskSet>);

impl<F> Executor<F> for Streams
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, future: F) {
        self.0.spawn(async move {
            future.await;
        });
    }
}

impl Sender {
    /// Sends a request, and waits for the head of the response.
    pub(crate) async fn ask(
        &mut self,
        server: &Server,
        call: &Call,
        sent: &Sent<'_>,
    ) -> hyper::Result<Response<Incoming>> {
        let authority = server.authority();
        match self {
            Self::Many(sender) => {
                let uri = format!("{server}{}", call.path);
                sender.send_request(request(&uri, call, sent)).await
            }
            Self::One(sender) => {
                let mut request = request(&call.path, call, sent);
                if let Ok(host) = HeaderValue::try_from(authority) {
                    request.headers_mut().insert(HOST, host);
                }
                sender.send_request(request).await
            }
        }
    }
}

fn request(uri: &str, call: &Call, sent: &Sent<'_>) -> Request<Full<Bytes>> {
    let mut request = Request::new(Full::new(call.body.clone()));
    *request.method_mut() = call.method.clone();
    // Paths are built from escaped parts. One that is invalid nevertheless becomes `/`.
    *request.uri_mut() = uri.parse().unwrap_or_default();
    let headers = request.headers_mut();
    headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    headers.insert(USER_AGENT, sent.name.clone());
    if let Some(token) = sent.token {
        headers.insert(AUTHORIZATION, token.clone());
    }
    if let Some(protocol) = call.protocol {
        headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static(protocol));
    }
    if !call.body.is_empty() {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    }
    request
}
