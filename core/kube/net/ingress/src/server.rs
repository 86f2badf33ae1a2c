//! Accepts connections, and routes each request to its backend.
//!
//! Invariants: no more connections are served than [`IngressOptions::max_connections`](crate::IngressOptions); a
//! client that connects and sends nothing is disconnected after [`HEADER_TIMEOUT`]; a change of routes affects no open
//! connection.

use crate::certificates::self_signed;
use crate::forward::{Answer, own};
use crate::headers::ClientInfo;
use crate::live::Live;
use crate::pool::Tasks;
use crate::route::{Route, to_https};
use crate::upload_budget::UploadBudget;
use crate::upstream::Upstream;
use crate::workers::{Worker, Workers};
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper::header::{HOST, HeaderValue, UPGRADE};
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use quorate_http::Http2Limits;
use quorate_network::keep_alive;
use quorate_seams::sync::RwLock;
use quorate_seams::{Seams, timeout};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::convert::Infallible;
use std::fmt;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio_rustls::TlsAcceptor;

/// Timeout of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the head of a request, and for idle connections.
const HEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for the reply to a keep-alive ping of HTTP/2.
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause after a failed accept, which is usually caused by a lack of file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);

/// The permit of a client connection and the thread that serves it. An upgraded connection holds both until it ends.
pub(crate) type ConnectionSlot = Arc<(OwnedSemaphorePermit, Arc<Worker>)>;

/// Serves the requests of all listeners.
pub(crate) struct Server {
    pub(crate) live: RwLock<Live>,
    /// It is made for the first client that needs it.
    pub(crate) default_certificate: OnceLock<Option<Arc<CertifiedKey>>>,
    pub(crate) https_port: u16,
    pub(crate) workers: Workers,
    pub(crate) seams: Seams,
    pub(crate) places: Arc<Semaphore>,
    pub(crate) uploads: Arc<UploadBudget>,
    pub(crate) connections: Tasks,
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("live", &self.live).finish_non_exhaustive()
    }
}

impl Server {
    /// Finds the rule of a request, and its pods if it has a backend.
    fn find(&self, host: &str, path: &str) -> Option<(Arc<Route>, Option<Arc<Upstream>>)> {
        let live = self.live.read();
        let route = live.routes.find(host, path)?;
        Some((Arc::clone(route), live.upstream(route).cloned()))
    }

    fn certificate(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        self.live.read().certificate(host).cloned()
    }

    /// Accepts connections for as long as it is polled. Open connections outlive it.
    pub(crate) async fn accept(self: Arc<Self>, listener: TcpListener, at: SocketAddr, tls: bool) {
        let tls = tls.then(|| self.acceptor()).flatten();
        loop {
            match quorate_http::descriptors::accept(&listener).await {
                Ok((stream, from)) => {
                    // Not earlier: an idle listener would keep a permit from the others. The semaphore is never closed.
                    let Ok(place) = Arc::clone(&self.places).acquire_owned().await else { return };
                    // Small responses must not be delayed, and clients may vanish without closing the connection. A
                    // connection without these options works as well.
                    let _ = stream.set_nodelay(true);
                    let _ = keep_alive(&stream);
                    let asked = ClientInfo::new(from.ip().to_canonical(), at, tls.is_some());
                    let worker = self.workers.least_busy().await;
                    let (server, tls) = (Arc::clone(&self), tls.clone());
                    let place = ConnectionSlot::new((place, Arc::clone(&worker)));
                    let serve = |stream| server.serve(stream, tls, asked, place);
                    if let Err(error) = worker.serve(stream, &self.connections, serve) {
                        tracing::debug!(%error, "cannot serve a connection");
                    }
                }
                Err(error) => {
                    tracing::warn!(%at, %error, "cannot accept a connection");
                    self.seams.clock.sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    fn acceptor(self: &Arc<Self>) -> Option<TlsAcceptor> {
        let builder = quorate_tls::server_builder().ok()?.with_no_client_auth();
        let mut config = builder.with_cert_resolver(Arc::new(Resolver(Arc::clone(self))));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Some(TlsAcceptor::from(Arc::new(config)))
    }

    /// Serves one connection.
    async fn serve(
        self: Arc<Self>,
        stream: TcpStream,
        tls: Option<TlsAcceptor>,
        asked: ClientInfo,
        place: ConnectionSlot,
    ) {
        let Some(tls) = tls else { return self.http(stream, asked, place).await };
        match timeout(&*self.seams.clock, HANDSHAKE_TIMEOUT, tls.accept(stream)).await {
            Some(Ok(stream)) => self.http(stream, asked, place).await,
            Some(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
            None => tracing::debug!("TLS handshake timed out"),
        }
    }

    async fn http<S>(self: Arc<Self>, stream: S, asked: ClientInfo, place: ConnectionSlot)
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let (clock, begun) = (Arc::clone(&self.seams.clock), Arc::new(Notify::new()));
        let heard = Arc::clone(&begun);
        let tasks = self.connections.clone();
        // One counter for each connection: requests clone it, and all threads would contend for a shared one.
        let by = Arc::new((self, asked, place));
        let service = service_fn(move |mut request: Request<Incoming>| {
            heard.notify_one();
            if request.headers().contains_key(UPGRADE) {
                // The connection may be upgraded, and then keeps its permit.
                request.extensions_mut().insert(ConnectionSlot::clone(&by.2));
            }
            let by = Arc::clone(&by);
            async move {
                let (server, asked, place) = &*by;
                Ok::<Answer, Infallible>(server.answer(request, asked, &place.1).await)
            }
        });
        let mut builder = auto::Builder::new(tasks);
        builder.http1().timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
        let limits = Http2Limits::WORKLOAD_SERVER;
        builder
            .http2()
            .timer(TokioTimer::new())
            .keep_alive_interval(HEADER_TIMEOUT)
            .keep_alive_timeout(PING_TIMEOUT)
            .max_header_list_size(quorate_http::MAX_HEADER_BYTES)
            .initial_stream_window_size(limits.stream_window)
            .initial_connection_window_size(limits.connection_window())
            .max_concurrent_streams(limits.max_streams)
            .max_pending_accept_reset_streams(limits.max_pending_resets())
            .max_local_error_reset_streams(limits.max_error_resets());
        let mut connection =
            pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), service));
        // Until the client sends something, the version of HTTP is unknown, and hyper applies the timeouts of neither.
        let ended = tokio::select! {
            biased;
            ended = connection.as_mut() => Some(ended),
            () = silence(&*clock, &begun) => None,
        };
        match ended {
            Some(Ok(())) => {}
            Some(Err(error)) => tracing::debug!(%error, "connection ended"),
            None => tracing::debug!("client connected but sent no request in time"),
        }
    }

    async fn answer(
        &self,
        mut request: Request<Incoming>,
        asked: &ClientInfo,
        by: &Worker,
    ) -> Answer {
        if request.method() == Method::CONNECT {
            return own(StatusCode::METHOD_NOT_ALLOWED);
        }
        let named = request.uri().authority().map(|authority| authority.as_str().as_bytes());
        let named = named.and_then(|name| HeaderValue::from_bytes(name).ok());
        let host = named.or_else(|| request.headers().get(HOST).cloned());
        let host = host.unwrap_or_else(|| HeaderValue::from_static(""));
        let Ok(name) = host.to_str() else { return own(StatusCode::BAD_REQUEST) };
        let Some((route, upstream)) = self.find(name, request.uri().path()) else {
            return own(StatusCode::NOT_FOUND);
        };
        let settings = &*route.settings;
        if !asked.secure
            && (settings.force_ssl_redirect
                || (settings.ssl_redirect && self.certificate(name).is_some()))
            && let Some(redirect) = to_https(name, self.https_port, request.uri())
        {
            return redirect;
        }
        let origin = settings.cors.as_ref().and_then(|cors| cors.allowed_origin(request.headers()));
        let is_preflight = origin.is_some() && request.method() == Method::OPTIONS;
        let mut answer = match (route.prepare(&mut request, asked), upstream) {
            (Err(answer), _) => answer,
            (Ok(()), None) => own(StatusCode::SERVICE_UNAVAILABLE),
            (Ok(()), _) if is_preflight => {
                own(StatusCode::NO_CONTENT).map(|_| Either::Right(Full::default()))
            }
            (Ok(()), Some(upstream)) => {
                by.forwarder
                    .forward(&upstream, settings, request, asked, &host, &self.uploads)
                    .await
            }
        };
        if let Some(cors) = &settings.cors {
            cors.add_headers(answer.headers_mut(), origin);
        }
        answer
    }
}

/// Ends if the client sends no request in time.
async fn silence(clock: &dyn quorate_seams::Clock, begun: &Notify) {
    if timeout(clock, HEADER_TIMEOUT, begun.notified()).await.is_some() {
        std::future::pending::<()>().await;
    }
}

/// Finds the certificate for the host that a client names (SNI).
#[derive(Debug)]
struct Resolver(Arc<Server>);

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let own = self.0.certificate(hello.server_name().unwrap_or_default());
        let make = || {
            self_signed().inspect_err(|error| tracing::warn!(%error, "no default certificate")).ok()
        };
        own.or_else(|| self.0.default_certificate.get_or_init(make).clone())
    }
}
