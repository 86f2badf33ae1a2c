//! Components that answer HTTP requests.
//!
//! The executor listens at the addresses that the pod declares. Each request has its own instance,
//! which is dropped after the response. So a faulty request cannot harm another one, and an idle
//! application holds nothing but its sockets. A task can ask to keep instances instead (`reuse`).
//!
//! ```text
//! listener ── accept ── connection ── request ── guest: one store, metered with all others of its task
//! ```
//!
//! Invariants: if a client disconnects before the response has begun, its guest is ended;
//! everything that runs for a task is in the task's own set and ends with it.

use crate::guest::TaskContext;
use crate::handler::{HandlerPre, Responder, authority};
use crate::quota::Meter;
use crate::reuse::IdleInstances;
use crate::run::{End, end_of};
use bytes::Bytes;
use futures::future::FutureExt;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioTimer;
use quorate_seams::{Task, TaskSet, spawn};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use wasmtime::Engine;
use wasmtime::error::Context as _;
use wasmtime_wasi_http::io::TokioIo;
use wasmtime_wasi_http::p2::body::HyperOutgoingBody;

/// Maximum number of concurrent requests per task; others wait. Each uses instances from the pool.
const MAX_REQUESTS: usize = 128;
/// Maximum number of connections per task; others wait.
const MAX_CONNECTIONS: usize = 1024;
/// Time limit for receiving the head of a request, which is also the limit for idle connections.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a task continues to answer requests after a stop request: until other nodes no longer
/// send it new ones.
const LINGER: Duration = Duration::from_millis(500);
/// Pause after a failed `accept`, which is mostly due to a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

type Body = HyperOutgoingBody;

/// A task that answers requests.
pub(crate) struct Service {
    pre: HandlerPre,
    engine: Engine,
    context: TaskContext,
    meter: Meter,
    idle: IdleInstances,
    requests: Arc<Semaphore>,
    /// Whether connections should close after the current response.
    leaving: watch::Sender<bool>,
    /// The task's background tasks. Weak, because the code that runs the task owns them.
    tasks: Weak<TaskSet>,
}

/// Held by everything that has work to do for the task. Nothing is ever sent over this channel.
type Busy = mpsc::Sender<Infallible>;

/// Listens at all these addresses.
///
/// # Errors
/// An address cannot be used. The text says which, and why.
pub(crate) fn listen(addresses: &[SocketAddr]) -> wasmtime::Result<Vec<TcpListener>> {
    let open = |address: &SocketAddr| {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        TcpListener::from_std(listener)
    };
    addresses.iter().map(|at| open(at).with_context(|| format!("listening at {at}"))).collect()
}

/// Waits until connections should close.
async fn left(mut leaving: watch::Receiver<bool>) {
    // This fails only without a sender, which lives as long as the service.
    let _ = leaving.wait_for(|leaving| *leaving).await;
}

impl Service {
    pub(crate) fn new(
        pre: HandlerPre,
        engine: Engine,
        context: TaskContext,
        meter: Meter,
        tasks: &Arc<TaskSet>,
    ) -> wasmtime::Result<Arc<Self>> {
        let (requests, leaving) =
            (Arc::new(Semaphore::new(MAX_REQUESTS)), watch::Sender::new(false));
        let tasks = Arc::downgrade(tasks);
        let idle = IdleInstances::new(&context.spec, meter.clock.clone())?;
        Ok(Arc::new(Self { pre, engine, context, meter, idle, requests, leaving, tasks }))
    }

    /// Answers requests until the task is stopped, and then finishes the pending ones.
    pub(crate) async fn serve(self: Arc<Self>, listeners: Vec<TcpListener>) -> End {
        let (busy, mut idle) = mpsc::channel(1);
        for listener in listeners {
            self.spawn(Arc::clone(&self).accept(listener, busy.clone()));
        }
        drop(busy);
        let this = Arc::clone(&self);
        self.spawn(async move { this.idle.expire().await });
        self.context.control.left().await;
        self.meter.clock.sleep(LINGER).await;
        self.leaving.send_replace(true);
        // Returns when all senders have been dropped.
        let _ = idle.recv().await;
        End::Code(0)
    }

    /// Runs a future until it ends or the task does.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        if let Some(tasks) = self.tasks.upgrade() {
            tasks.spawn(work);
        }
    }

    async fn accept(self: Arc<Self>, listener: TcpListener, busy: Busy) {
        let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let mut left = pin!(left(self.leaving.subscribe()));
        // The semaphore is never closed.
        while let Ok(place) = Arc::clone(&places).acquire_owned().await {
            let accepted = tokio::select! {
                () = &mut left => return,
                accepted = quorate_http::descriptors::accept(&listener) => accepted,
            };
            match accepted {
                Ok((stream, _)) => {
                    self.spawn(Arc::clone(&self).serve_connection(stream, place, busy.clone()));
                }
                Err(_) => self.meter.clock.sleep(ACCEPT_RETRY_DELAY).await,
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
        // This avoids delays between small responses. If it fails, they are only slower.
        let _ = stream.set_nodelay(true);
        let this = Arc::clone(&self);
        let answer = service_fn(move |request| {
            let (this, busy) = (Arc::clone(&this), busy.clone());
            async move { Ok::<_, Infallible>(this.answer(request, busy).await) }
        });
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
        let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), answer));
        // Errors are ignored, because a client may disconnect at any time.
        tokio::select! {
            _ = connection.as_mut() => {}
            () = left(self.leaving.subscribe()) => {
                connection.as_mut().graceful_shutdown();
                let _ = connection.await;
            }
        }
    }

    async fn answer(self: Arc<Self>, request: Request<Incoming>, busy: Busy) -> Response<Body> {
        let asked = format!("{} {}", request.method(), request.uri().path());
        match self.ask(request, &asked, busy).await {
            Ok(response) => response,
            Err(Refusal { status, reason }) => {
                self.context.log.note(&format!("{asked}: {reason}"));
                refused(status)
            }
        }
    }

    /// Has a guest answer a request, and returns when the response begins.
    async fn ask(
        self: &Arc<Self>,
        request: Request<Incoming>,
        asked: &str,
        busy: Busy,
    ) -> Result<Response<Body>, Refusal> {
        if authority(&request).is_none() {
            let reason = "the request has no valid Host header".to_owned();
            return Err(Refusal { status: StatusCode::BAD_REQUEST, reason });
        }
        let place = Arc::clone(&self.requests).acquire_owned().await;
        let (responder, answered) = oneshot::channel();
        let this = Arc::clone(self);
        let guest = async move {
            let ended = this.handle(request, responder).await;
            drop((place, busy));
            ended
        };
        // Dropping this future, which happens if the client disconnects, ends the guest.
        let run = spawn(self.meter.around(guest.boxed()));
        match answered.await {
            Ok(Ok(response)) => {
                self.finish(run, asked.to_owned());
                Ok(response)
            }
            Ok(Err(code)) => {
                Err(Refusal::broken(format!("the component returned the error {code:?}")))
            }
            Err(_) => Err(match run.join().await {
                Some(Ok(())) => Refusal::broken("the component ended without a response"),
                Some(Err(error)) => Refusal::of(&error),
                None => Refusal::broken("the engine failed"),
            }),
        }
    }

    async fn handle(
        &self,
        request: Request<Incoming>,
        responder: Responder,
    ) -> wasmtime::Result<()> {
        let mut instance = match self.idle.take() {
            Some(instance) => instance,
            None => self.pre.instantiate(&self.engine, self.context.component()?).await?,
        };
        instance.handle(request, responder).await?;
        self.idle.offer(instance);
        Ok(())
    }

    /// Lets a guest run to its end after its response has begun.
    fn finish(self: &Arc<Self>, run: Task<wasmtime::Result<()>>, asked: String) {
        let log = Arc::clone(&self.context.log);
        let mut rest = Box::pin(async move {
            if let Some(Err(error)) = run.join().await {
                log.note(&format!(
                    "{asked}: failed while sending the response: {}",
                    Refusal::of(&error).reason
                ));
            }
        });
        // Most guests have ended by now.
        if rest.as_mut().now_or_never().is_none() {
            self.spawn(rest);
        }
    }
}

/// Why there is no response from the component.
struct Refusal {
    status: StatusCode,
    reason: String,
}

impl Refusal {
    /// The fault of the component or of the executor.
    fn broken(reason: impl Into<String>) -> Self {
        Self { status: StatusCode::INTERNAL_SERVER_ERROR, reason: reason.into() }
    }

    /// The response for a guest that has failed.
    fn of(error: &wasmtime::Error) -> Self {
        match end_of(error) {
            End::OutOfMemory(limit) => {
                Self::broken(format!("the memory limit of {limit} bytes is reached"))
            }
            End::NeverRan(reason) => Self { status: StatusCode::SERVICE_UNAVAILABLE, reason },
            End::Code(code) => Self::broken(format!("the component exited with code {code}")),
            End::Trap(reason) => Self::broken(reason),
            End::Signal(_) | End::Lost => Self::broken("the engine failed"),
        }
    }
}

/// The response to the client. Only the log contains the reason.
fn refused(status: StatusCode) -> Response<Body> {
    let text = format!("{status}\n");
    let body = Full::new(Bytes::from(text)).map_err(|never| match never {}).boxed_unsync();
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response
}
