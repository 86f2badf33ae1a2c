//! The HTTP server of every service.
//!
//! After it is told to stop, it keeps serving for a while, until it gets no new connections, and closes each connection
//! after a response: so no request is lost when a pod terminates. Connections also close after a number of requests,
//! which spreads clients over newer pods.

use super::{Reason, Refusal, Reply, Request, Service};
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{
    CACHE_CONTROL, CONNECTION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue,
};
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_metrics::{FORMAT, Page, Type};
use quorate_seams::{SharedClock, SystemClock, TaskSet, timeout};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Semaphore, watch};

/// Limit on simultaneous connections; further ones wait.
const CONNECTIONS: usize = 1024;
/// Limit on the requests of one connection.
const REQUESTS: u32 = 100;
/// Limit on the size of a body.
const MAX_BODY_BYTES: usize = 64 * 1024;
/// A larger body is read up to this size, because a client that is still sending does not read the response.
const MAX_DISCARDED_BYTES: usize = 16 * 1024 * 1024;
/// Timeout for a request to arrive, and for an idle connection.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the server keeps serving after it is told to stop: longer than the proxy takes to send it nothing more.
const DRAIN: Duration = Duration::from_secs(1);
/// The pages load nothing from other hosts, and inline scripts are forbidden.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; base-uri 'none'; \
     form-action 'none'; frame-ancestors 'none'",
);

/// A server that is bound to its address, and serves once [`run`](Self::run) is called.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
}

struct Shared {
    service: Box<dyn AnyService>,
    clock: SharedClock,
    requests: AtomicU64,
    draining: AtomicBool,
}

/// An object-safe [`Service`].
trait AnyService: Send + Sync {
    fn answer(&self, request: Request) -> BoxFuture<'_, Result<Reply, Refusal>>;
    fn is_ready(&self) -> bool;
    fn measure(&self, page: &mut Page);
}

impl<S: Service> AnyService for S {
    fn answer(&self, request: Request) -> BoxFuture<'_, Result<Reply, Refusal>> {
        Box::pin(Service::answer(self, request))
    }

    fn is_ready(&self) -> bool {
        Service::is_ready(self)
    }

    fn measure(&self, page: &mut Page) {
        Service::measure(self, page);
    }
}

/// Waits for SIGTERM, the signal that tells a pod to stop.
pub async fn terminated() {
    match signal(SignalKind::terminate()) {
        Ok(mut signal) => drop(signal.recv().await),
        Err(error) => {
            tracing::error!(%error, "cannot receive signals: there will be no graceful shutdown");
            std::future::pending::<()>().await;
        }
    }
}

impl Server {
    /// Binds an address such as `127.0.0.1:8080`.
    ///
    /// # Errors
    /// The address is in use, or does not belong to this machine.
    pub async fn bind(address: &str) -> io::Result<Self> {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("{address}: {error}"));
        Ok(Self { listener: TcpListener::bind(address).await.map_err(named)? })
    }

    /// The address on which it listens.
    ///
    /// # Errors
    /// The system does not provide the address.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves until `until` is ready, and then until there are no more requests.
    pub async fn run(self, service: impl Service, until: impl Future<Output = ()> + Send) {
        self.run_any(Box::new(service), Box::pin(until)).await;
    }

    async fn run_any(self, service: Box<dyn AnyService>, until: BoxFuture<'_, ()>) {
        let (requests, draining) = (AtomicU64::new(0), AtomicBool::new(false));
        let shared = Arc::new(Shared { service, clock: SystemClock::shared(), requests, draining });
        let (close, closing) = watch::channel(false);
        let connections = TaskSet::new();
        let mut accepting = Box::pin(accept(self.listener, &shared, &connections, closing));
        tokio::select! {
            () = &mut accepting => {}
            () = until => {}
        }
        shared.draining.store(true, Ordering::Relaxed);
        timeout(&*shared.clock, DRAIN, &mut accepting).await;
        drop(accepting);
        close.send_replace(true);
        // Every connection holds a receiver.
        timeout(&*shared.clock, READ_TIMEOUT, close.closed()).await;
    }
}

async fn accept(
    listener: TcpListener,
    shared: &Arc<Shared>,
    connections: &TaskSet,
    closing: watch::Receiver<bool>,
) {
    let places = Arc::new(Semaphore::new(CONNECTIONS));
    while let Ok(place) = places.clone().acquire_owned().await {
        match listener.accept().await {
            Ok((stream, _)) => {
                let (shared, closing) = (shared.clone(), closing.clone());
                connections.spawn(async move {
                    shared.connection(stream, closing).await;
                    drop(place);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                shared.clock.sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

impl Shared {
    async fn connection(&self, stream: TcpStream, mut closing: watch::Receiver<bool>) {
        // A connection without this option is only slower.
        let _ = stream.set_nodelay(true);
        let answered = AtomicU32::new(0);
        let answer = service_fn(|request| {
            let last = answered.fetch_add(1, Ordering::Relaxed) + 1 >= REQUESTS;
            self.respond(request, last)
        });
        let mut served = pin!(
            hyper::server::conn::http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(READ_TIMEOUT)
                .serve_connection(TokioIo::new(stream), answer)
        );
        // An error means that the client has disconnected or does not speak HTTP, and has got a response if possible.
        tokio::select! {
            _ = served.as_mut() => return,
            () = async { drop(closing.wait_for(|closing| *closing).await) } => {}
        }
        served.as_mut().graceful_shutdown();
        let _ = served.await;
    }

    async fn respond(
        &self,
        request: hyper::Request<Incoming>,
        last: bool,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let outcome = match timeout(&*self.clock, READ_TIMEOUT, read(request)).await {
            Some(Ok(request)) => self.answer(request).await,
            Some(Err(refusal)) => Err(refusal),
            None => Err(Refusal::new(StatusCode::REQUEST_TIMEOUT, "request body timeout")),
        };
        let (status, reply) = match outcome {
            Ok(reply) => (StatusCode::OK, reply),
            Err(Refusal { status, reason }) => {
                let reply = Reply::json(&Reason { error: reason });
                (status, reply.unwrap_or_else(|_| Reply::text("text/plain", "")))
            }
        };
        let mut response = Response::new(Full::new(reply.body));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(reply.kind));
        headers.insert("x-content-type-options", HeaderValue::from_static("nosniff"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(CONTENT_SECURITY_POLICY, POLICY);
        if last || self.draining.load(Ordering::Relaxed) {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response)
    }

    async fn answer(&self, request: Request) -> Result<Reply, Refusal> {
        match request.path.as_str() {
            "/healthz" => Ok(Reply::text("text/plain", "ok\n")),
            "/readyz" if self.service.is_ready() => Ok(Reply::text("text/plain", "ok\n")),
            "/readyz" => Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "not ready yet")),
            "/metrics" => {
                let mut page = Page::default();
                let requests = self.requests.load(Ordering::Relaxed);
                page.one(
                    "http_requests_total",
                    Type::Counter,
                    "Requests to the service.",
                    requests,
                );
                self.service.measure(&mut page);
                Ok(Reply::text(FORMAT, page.into_text()))
            }
            _ => {
                self.requests.fetch_add(1, Ordering::Relaxed);
                self.service.answer(request).await
            }
        }
    }
}

async fn read(request: hyper::Request<Incoming>) -> Result<Request, Refusal> {
    let (head, mut body) = request.into_parts();
    let (mut bytes, mut size) = (Vec::new(), 0);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error))?;
        let Ok(data) = frame.into_data() else { continue };
        size += data.len();
        if size <= MAX_BODY_BYTES {
            bytes.extend_from_slice(&data);
        } else if size > MAX_DISCARDED_BYTES {
            break;
        }
    }
    if size > MAX_BODY_BYTES {
        let reason = format!("the body is larger than {MAX_BODY_BYTES} bytes");
        return Err(Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, reason));
    }
    let (path, query) =
        (head.uri.path().to_owned(), head.uri.query().unwrap_or_default().to_owned());
    Ok(Request { method: head.method, path, query, body: bytes.into() })
}
