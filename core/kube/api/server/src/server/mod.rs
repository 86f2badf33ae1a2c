//! Serves the API on a socket.
//!
//! Invariants: the number of connections never exceeds [`ServerOptions::max_connections`], and one user with very
//! many connections cannot keep others out; TLS handshake, request headers and request body each have a time limit;
//! the memory held for clients is limited across all connections; all tasks of a connection end with the server,
//! which completes requests in progress first; a server without a leader ends its watches and connections, so that
//! clients move to another one.

mod browser;
pub(crate) mod tls;

use crate::Api;
use crate::access::PeerCertificates;
use crate::handlers::streams::UpgradeSpawner;
use crate::metrics::LongRunning;
use crate::protocol::flow_control::{Client, ConnectionTable};
use crate::protocol::leader::{Leader, LeaderMonitor, RequiresLeader};
use crate::protocol::response::body_error::into_sent;
use crate::protocol::response::{Reply, SentBody, Streamed};
use crate::protocol::subprotocol_token::read_token;
use browser::Connection;
use futures::stream::{StreamExt, unfold};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::{Body, Incoming};
use hyper::header::UPGRADE;
use hyper::rt::{Executor, Read, Write};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_http::descriptors::{self, Callers};
use quorate_http::{Http2Limits, MAX_HEADER_BYTES, Monitored};
use quorate_seams::{SharedClock, Task, TaskSet, spawn, timeout};
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::num::NonZero;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tls::ServerTls;
use tokio::net::{TcpListener, TcpStream, ToSocketAddrs};
use tokio::sync::{OwnedSemaphorePermit, watch};

/// Time limit of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit of request headers, and of idle HTTP/1.1 connections.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// An HTTP/2 connection that is idle for this time is pinged.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(30);
/// How long to wait for the response to a ping, which on a slow link may be queued behind a list.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(25);
/// The most headers of a request in HTTP/1.1. A proxy that impersonates a user sends one for each group.
const MAX_HEADERS: usize = 1000;
/// The default limit of connections.
const MAX_CONNECTIONS: usize = 10_000;
/// How long to wait after a failed accept, which is usually caused by a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The smallest limit of memory held for clients: two pages of the largest size.
const MIN_UNREAD_BYTES: usize = 8 << 20;
/// How long requests in progress may take when the server stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// A running server. Dropping it closes all connections.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    accepting: Task<()>,
    _monitoring: Task<()>,
    connections: Arc<TaskSet>,
    /// Becomes true when the server stops; every connection that still serves requests holds a receiver.
    stopping: Arc<watch::Sender<bool>>,
    clock: SharedClock,
}

/// Settings of a server.
#[derive(Clone, Debug)]
pub struct ServerOptions {
    tls: Option<ServerTls>,
    connections: usize,
    unread: Option<usize>,
    rate: Option<NonZero<u64>>,
}

impl Default for ServerOptions {
    /// Default limits, without TLS.
    fn default() -> Self {
        Self { tls: None, connections: MAX_CONNECTIONS, unread: None, rate: None }
    }
}

impl ServerOptions {
    /// Default limits, without TLS.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// With TLS, for HTTP/2 and HTTP/1.1.
    #[must_use]
    pub fn tls(mut self, tls: ServerTls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// The most concurrent connections; 10,000 by default. Further clients wait until a connection ends. If one user
    /// has more than a tenth of them, the server closes the least recently used one of that user. The tunnels of
    /// nodes do not count.
    #[must_use]
    pub fn max_connections(mut self, connections: usize) -> Self {
        self.connections = connections.max(1);
        self
    }

    /// The most memory for responses that clients have not read yet and for bodies that they are sending, for all
    /// clients of the API together; 128 MiB by default, and at least 8 MiB. One user gets at most half of what others
    /// leave. When the limit is reached, lists and bodies wait, and the server disconnects clients that have made no
    /// progress for two seconds.
    #[must_use]
    pub fn max_unread_bytes(mut self, bytes: usize) -> Self {
        self.unread = Some(bytes.max(MIN_UNREAD_BYTES));
        self
    }

    /// How many bytes of lists and large request bodies each user may move per second while other users send requests,
    /// after a burst of eight times as many. By default 16 MiB for each processor; 0 means no limit.
    #[must_use]
    pub fn max_bytes_per_second(mut self, bytes: u64) -> Self {
        self.rate = Some(NonZero::new(bytes).unwrap_or(NonZero::<u64>::MAX));
        self
    }
}

impl Server {
    /// Serves HTTP/1.1 without TLS: for loopback, or behind a proxy that terminates TLS.
    ///
    /// # Errors
    /// The address is not available.
    pub async fn start(api: Api, address: impl ToSocketAddrs) -> io::Result<Self> {
        Self::start_with(api, address, ServerOptions::new()).await
    }

    /// Serves with the given options.
    ///
    /// # Errors
    /// The address is not available.
    pub async fn start_with(
        api: Api,
        address: impl ToSocketAddrs,
        options: ServerOptions,
    ) -> io::Result<Self> {
        Self::on(api, TcpListener::bind(address).await?, options)
    }

    /// Serves on a socket that already listens, for example one that was bound at startup or passed on by a
    /// supervisor.
    ///
    /// # Errors
    /// The address of the socket cannot be determined.
    pub fn on(api: Api, listener: TcpListener, options: ServerOptions) -> io::Result<Self> {
        let address = listener.local_addr()?;
        api.flow_control().configure(options.unread, options.rate);
        let (clock, connections) = (api.clock(), Arc::new(TaskSet::new()));
        let stopping = Arc::new(watch::Sender::new(false));
        let leader = LeaderMonitor::default();
        let monitoring = spawn(leader.clone().run(api.objects().clone()));
        // The table shares connections fairly only if it is full before the descriptors run out.
        let room = Callers::Clients.limit() / 4 * 3;
        let acceptor = Acceptor {
            api,
            tls: options.tls,
            connections: Arc::clone(&connections),
            stopping: Arc::clone(&stopping),
            leader,
            table: ConnectionTable::new(options.connections.min(room)),
        };
        let accepting = spawn(acceptor.accept(listener));
        Ok(Self { address, accepting, _monitoring: monitoring, connections, stopping, clock })
    }

    /// The address on which it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops listening, completes requests in progress for up to ten seconds, and closes all connections.
    /// Watches, followed logs and sessions with pods are closed at once.
    #[quorate_macros::boxed]
    pub async fn stop(self) {
        self.accepting.stop().await;
        self.stopping.send_replace(true);
        if timeout(&*self.clock, SHUTDOWN_TIMEOUT, self.stopping.closed()).await.is_none() {
            tracing::warn!(
                "aborting requests that did not finish within {SHUTDOWN_TIMEOUT:?} of the shutdown"
            );
        }
        self.connections.stop().await;
    }
}

/// Accepts and serves connections.
#[derive(Clone)]
struct Acceptor {
    api: Api,
    tls: Option<ServerTls>,
    connections: Arc<TaskSet>,
    stopping: Arc<watch::Sender<bool>>,
    leader: LeaderMonitor,
    table: ConnectionTable,
}

impl Acceptor {
    fn signals(&self) -> Signals {
        Signals { stopping: self.stopping.subscribe(), leader: self.leader.subscribe() }
    }

    fn handler(
        &self,
        connection: Connection,
        certificates: Option<PeerCertificates>,
    ) -> Arc<Handler> {
        let certificates = certificates.filter(|chain| !chain.0.is_empty());
        Arc::new(Handler {
            api: self.api.clone(),
            connection,
            certificates,
            signals: self.signals(),
        })
    }

    async fn accept(self, listener: TcpListener) {
        loop {
            match descriptors::accept(&listener).await {
                Ok((stream, _)) => {
                    // Small responses must not be delayed. If this fails, they are only slower.
                    let _ = stream.set_nodelay(true);
                    let permit = self.table.acquire().await;
                    self.connections.spawn(self.clone().serve(stream, permit));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    self.api.clock().sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }

    /// Serves one connection. Its permit is held until the connection and everything upgraded from it have ended.
    async fn serve(mut self, stream: TcpStream, permit: OwnedSemaphorePermit) {
        let from = stream.peer_addr().ok().map(|from| from.ip());
        self.api = self.api.called_from(from);
        let client = self.api.flow_control().client();
        let permit = Arc::new(self.table.insert(client.clone(), permit));
        let tasks = Arc::clone(&self.connections);
        let connection = Connection { tasks, permit, client: client.clone() };
        tokio::select! {
            () = self.talk(Monitored::new(stream), connection) => {}
            () = client.disconnected() => tracing::warn!(
                ?from,
                "closed a client connection to stay within the connection and memory limits"
            ),
        }
    }

    async fn talk(&self, stream: Monitored, connection: Connection) {
        match &self.tls {
            None => self.http1(stream, None, connection).await,
            // Boxed: there may be very many connections, and those without TLS stay smaller.
            Some(tls) => Box::pin(self.talk_tls(tls, stream, connection)).await,
        }
    }

    async fn talk_tls(&self, tls: &ServerTls, stream: Monitored, connection: Connection) {
        let shaken = timeout(&*self.api.clock(), HANDSHAKE_TIMEOUT, tls.accept(stream)).await;
        let stream = match shaken {
            Some(Ok(stream)) => stream,
            Some(Err(error)) => return tracing::debug!(%error, "TLS handshake failed"),
            None => return tracing::debug!("TLS handshake timed out"),
        };
        let certificates = Some(PeerCertificates(tls::peer_certificates(&stream)));
        match tls::is_http2(&stream) {
            // Boxed: there may be very many connections, and those with HTTP/1.1 stay smaller.
            true => Box::pin(self.http2(stream, certificates, connection)).await,
            false => self.http1(stream, certificates, connection).await,
        }
    }

    async fn http1<S>(
        &self,
        stream: S,
        certificates: Option<PeerCertificates>,
        connection: Connection,
    ) where
        TokioIo<S>: Read + Write + Unpin + Send + 'static,
    {
        let (mut signals, handler) = (self.signals(), self.handler(connection, certificates));
        let service = service_fn(move |mut request: Request<Incoming>| {
            if request.headers().contains_key(UPGRADE) {
                let Connection { tasks, permit, .. } = handler.connection.clone();
                request.extensions_mut().insert(UpgradeSpawner::new(tasks, permit));
                request.extensions_mut().insert(handler.connection.clone());
            }
            // Boxed: its memory is free again while the response is sent, which may take hours.
            Box::pin(answer(Arc::clone(&handler), request))
        });
        let mut connection = pin!(
            http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(HEADER_TIMEOUT)
                .max_buf_size(MAX_HEADER_BYTES as usize)
                .max_headers(MAX_HEADERS)
                .serve_connection(TokioIo::new(stream), service)
                .with_upgrades()
        );
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = Box::pin(signals.close_connection()) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "connection ended");
        }
    }

    async fn http2<S>(
        &self,
        stream: S,
        certificates: Option<PeerCertificates>,
        connection: Connection,
    ) where
        TokioIo<S>: Read + Write + Unpin + Send + 'static,
    {
        let (mut signals, handler) = (self.signals(), self.handler(connection, certificates));
        let service = service_fn(move |request| Box::pin(answer(Arc::clone(&handler), request)));
        let limits = Http2Limits::API_SERVER;
        let connection = http2::Builder::new(Spawner(Arc::clone(&self.connections)))
            .timer(TokioTimer::new())
            .keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
            .max_concurrent_streams(limits.max_streams)
            .max_header_list_size(MAX_HEADER_BYTES)
            .max_pending_accept_reset_streams(limits.max_pending_resets())
            .max_local_error_reset_streams(limits.max_error_resets())
            .initial_stream_window_size(limits.stream_window)
            .initial_connection_window_size(limits.connection_window())
            .serve_connection(TokioIo::new(stream), service);
        let mut connection = pin!(connection);
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = Box::pin(signals.close_connection()) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "connection ended");
        }
    }
}

/// The events that end connections and long-lived responses.
#[derive(Clone)]
struct Signals {
    stopping: watch::Receiver<bool>,
    leader: Leader,
}

impl Signals {
    /// Waits until a connection should take no further requests. Clients choose a server only when they connect, so
    /// one without a leader closes its connections again and again.
    async fn close_connection(&mut self) {
        tokio::select! {
            () = stops(&mut self.stopping) => {}
            () = self.leader.reported_lost() => {}
        }
    }

    /// Waits until a long-lived response has to be aborted, and returns the reason.
    async fn abort_response(&mut self, requires_leader: bool) -> &'static str {
        tokio::select! {
            () = stops(&mut self.stopping) => "the server is shutting down",
            () = self.leader.lost(), if requires_leader => "the server has no leader",
        }
    }
}

/// Waits until the server stops.
async fn stops(stopping: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone, and the server with it.
    let _ = stopping.wait_for(|stopping| *stopping).await;
}

/// What the requests of one connection share.
struct Handler {
    api: Api,
    connection: Connection,
    certificates: Option<PeerCertificates>,
    signals: Signals,
}

async fn answer(
    handler: Arc<Handler>,
    mut request: Request<Incoming>,
) -> Result<Response<SentBody>, Infallible> {
    let Handler { api, connection: Connection { client, permit, .. }, certificates, signals } =
        &*handler;
    if let Some(certificates) = certificates {
        request.extensions_mut().insert(certificates.clone());
    }
    request.extensions_mut().insert(client.clone());
    signals.leader.mark(request.extensions_mut());
    let mut reply = reply(api, request, signals).await;
    let lasts = reply.extensions().get::<LongRunning>().is_some();
    let reserves = reply.extensions().get::<Streamed>().is_some();
    let requires_leader = reply.extensions().get::<RequiresLeader>().is_some();
    // The user may be known by now.
    let client = reply.extensions_mut().remove::<Client>().unwrap_or_else(|| client.clone());
    permit.touch(&client);
    let reply = into_sent(reply.map(|body| client.sent(body, reserves)));
    Ok(reply.map(|body| match lasts && !body.is_end_stream() {
        true => until_aborted(body, signals.clone(), requires_leader),
        false => body,
    }))
}

/// Answers a request for the dashboard, or passes it to the API.
async fn reply(api: &Api, mut request: Request<Incoming>, signals: &Signals) -> Reply {
    #[cfg(feature = "dashboard")]
    if let Some(reply) = crate::dashboard::answer(&request) {
        return reply;
    }
    browser::drop_origin_of_program(&mut request);
    if let Some(reply) = browser::refusal(&request) {
        return reply;
    }
    read_token(request.headers_mut());
    // An aggregated server has WebSockets of its own.
    match browser::is_watch(&request) && api.aggregator().backend(request.uri().path()).is_none() {
        // Boxed, so that the futures of other requests stay small.
        true => {
            let mut signals = signals.clone();
            let stops = async move {
                signals.abort_response(true).await;
            };
            Box::pin(browser::watch(api, request, stops)).await
        }
        false => api.handle(request).await,
    }
}

/// Ends a long-lived response with an error when the server stops or loses its leader. Clients that watch see that
/// there may be more events, which another server has.
fn until_aborted(body: SentBody, signals: Signals, requires_leader: bool) -> SentBody {
    let state = Some((BodyStream::new(body), signals));
    let frames = unfold(state, move |state| async move {
        let (mut frames, mut signals) = state?;
        tokio::select! {
            // Data that is ready is still sent.
            biased;
            frame = frames.next() => Some((frame?, Some((frames, signals)))),
            reason = signals.abort_response(requires_leader) => {
                Some((Err(io::Error::other(reason)), None))
            }
        }
    });
    StreamBody::new(frames).boxed_unsync()
}

/// Runs the tasks of HTTP/2 connections in the server's task set.
#[derive(Clone)]
struct Spawner(Arc<TaskSet>);

impl<F> Executor<F> for Spawner
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, future: F) {
        self.0.spawn(future);
    }
}

#[cfg(test)]
mod tests;
