//! The HTTP server in front of a component. It speaks HTTP/1.1, and HTTP/2 with prior knowledge.
//!
//! ```text
//! listener ── accept ── connection ── request ── guest: one store, metered with all others of its task
//! ```
//!
//! Invariant: everything that runs for a task is in the task's own set and ends with it.

use crate::run::End;
use crate::service::Service;
use futures::FutureExt;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use quorate_http::{Http2Limits, NonEmptyFrames};
use quorate_seams::TaskSet;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use wasmtime::error::Context as _;
use wasmtime_wasi_http::WasiBody;

/// Maximum number of connections per port; others wait.
const MAX_CONNECTIONS: usize = 4096;
const BACKLOG: u32 = 1024;
/// Time limit for receiving the head of a request, which is also the limit for idle connections.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a task continues to answer requests after a stop request: until other nodes no longer
/// send it new ones.
const LINGER: Duration = Duration::from_millis(500);
/// Pause after a failed `accept`, which is mostly due to a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// After an answer that took less than this, the other requests that have arrived run before it is sent. Guests then run back
/// to back, and so do the writes, which saves a quarter of the CPU under load. Slower guests would only wait longer.
const QUICK_ANSWER: Duration = Duration::from_micros(500);

/// The server of one task.
pub(crate) struct Server {
    service: Arc<Service>,
    http: auto::Builder<Spawner>,
    tasks: Spawner,
    /// Whether connections should close after the current response.
    leaving: watch::Sender<bool>,
}

/// The task's background tasks. Weak, because the code that runs the task owns them.
#[derive(Clone)]
struct Spawner(Weak<TaskSet>);

/// Held by everything that has work to do for the task. Nothing is ever sent over this channel.
type Busy = mpsc::Sender<Infallible>;

/// What the requests of one connection share, so that they do not contend for the server's reference counts.
struct Connection {
    server: Arc<Server>,
    busy: Busy,
    client: SocketAddr,
    own: SocketAddr,
}

/// Listens at all these addresses.
///
/// # Errors
/// An address cannot be used. The text says which, and why.
pub(crate) fn listen(addresses: &BTreeSet<SocketAddr>) -> wasmtime::Result<Vec<TcpListener>> {
    let open = |address: &SocketAddr| {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        socket.bind(*address)?;
        socket.listen(BACKLOG)
    };
    addresses.iter().map(|at| open(at).with_context(|| format!("listening at {at}"))).collect()
}

impl Server {
    /// Answers requests until the task is stopped, and then finishes the pending ones.
    pub(crate) fn serve(
        service: Arc<Service>,
        listeners: Vec<TcpListener>,
        tasks: &Arc<TaskSet>,
    ) -> impl Future<Output = End> + use<> {
        let tasks = Spawner(Arc::downgrade(tasks));
        let leaving = watch::Sender::new(false);
        Arc::new(Self { service, http: http(tasks.clone()), tasks, leaving }).run(listeners)
    }

    async fn run(self: Arc<Self>, listeners: Vec<TcpListener>) -> End {
        let (busy, mut idle) = mpsc::channel(1);
        for listener in listeners {
            self.tasks.spawn(Arc::clone(&self).accept(listener, busy.clone()));
        }
        drop(busy);
        self.tasks.spawn(Arc::clone(&self.service).expire());
        self.service.context.control.left().await;
        self.service.meter.clock.sleep(LINGER).await;
        self.leaving.send_replace(true);
        // Returns when all senders have been dropped.
        let _ = idle.recv().await;
        End::Code(0)
    }

    /// Waits until connections should close.
    async fn left(&self) {
        // This fails only without a sender, and `self` holds one.
        let _ = self.leaving.subscribe().wait_for(|leaving| *leaving).await;
    }

    async fn accept(self: Arc<Self>, listener: TcpListener, busy: Busy) {
        let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let mut left = pin!(self.left());
        // The semaphore is never closed.
        while let Ok(place) = Arc::clone(&places).acquire_owned().await {
            let accepted = tokio::select! {
                () = &mut left => return,
                accepted = quorate_http::descriptors::accept(&listener) => accepted,
            };
            match accepted {
                Ok((stream, _)) => {
                    self.tasks.spawn(Arc::clone(&self).serve_connection(
                        stream,
                        place,
                        busy.clone(),
                    ));
                }
                Err(_) => self.service.meter.clock.sleep(ACCEPT_RETRY_DELAY).await,
            }
        }
    }

    /// Serves one connection, which holds its permit until it closes.
    async fn serve_connection(
        self: Arc<Self>,
        stream: TcpStream,
        _place: OwnedSemaphorePermit,
        busy: Busy,
    ) {
        let (Ok(client), Ok(own)) = (stream.peer_addr(), stream.local_addr()) else { return };
        if !self.service.context.reach.accepts(client.ip(), own.port()).await {
            return;
        }
        // This avoids delays between small responses. If it fails, they are only slower.
        let _ = stream.set_nodelay(true);
        let is_used = AtomicBool::new(false);
        let origin = Arc::new(Connection { server: Arc::clone(&self), busy, client, own });
        let answer = service_fn(|request| {
            is_used.store(true, Ordering::Relaxed);
            Arc::clone(&origin).answer(request).map(Ok::<_, Infallible>)
        });
        // Hyper's own time limits begin only once it knows the version.
        let unused = async {
            self.service.meter.clock.sleep(HEADER_TIMEOUT).await;
            if is_used.load(Ordering::Relaxed) {
                std::future::pending::<()>().await;
            }
        };
        let mut connection = pin!(self.http.serve_connection(TokioIo::new(stream), answer));
        // Errors are ignored, because a client may disconnect at any time.
        tokio::select! {
            _ = connection.as_mut() => return,
            () = unused => return,
            () = self.left() => connection.as_mut().graceful_shutdown(),
        }
        let _ = connection.await;
    }
}

impl Connection {
    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Response<NonEmptyFrames<WasiBody>> {
        let service = &self.server.service;
        let depth = service.context.reach.calls.depth_of((self.client, self.own));
        let arrival = service.meter.clock.now();
        let (response, rest) = service.answer(request, self.client, depth).await;
        if let Some(rest) = rest {
            let busy = self.busy.clone();
            self.server.tasks.spawn(rest.map(|()| drop(busy)));
        } else if service.meter.clock.now() - arrival < QUICK_ANSWER {
            tokio::task::yield_now().await;
        }
        response.map(NonEmptyFrames::new)
    }
}

impl Spawner {
    /// Runs a future until it ends or the task does.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        if let Some(tasks) = self.0.upgrade() {
            tasks.spawn(work);
        }
    }
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Spawner {
    fn execute(&self, work: F) {
        self.spawn(work);
    }
}

fn http(tasks: Spawner) -> auto::Builder<Spawner> {
    let limits = Http2Limits::WORKLOAD_SERVER;
    let mut builder = auto::Builder::new(tasks);
    builder.http1().timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(HEADER_TIMEOUT)
        .initial_stream_window_size(limits.stream_window)
        .initial_connection_window_size(limits.connection_window())
        .max_concurrent_streams(limits.max_streams)
        .max_pending_accept_reset_streams(limits.max_pending_resets())
        .max_local_error_reset_streams(limits.max_error_resets());
    builder
}
