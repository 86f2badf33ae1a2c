//! Connections to pods: idle ones, which wait for the next request, and new ones.
//!
//! Invariant: a pod has at most [`MAX_IDLE_PER_POD`] idle connections, none of them idle for longer than [`IDLE_TIMEOUT`].

use crate::pod_connection::{PodConnection, Protocol};
use crate::upload::{Attempt, Upload};
use http_body_util::{Either, Empty};
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::rt::Executor;
use quorate_http::NonEmptyFrames;
use quorate_network::{Connection, Dialer, keep_alive};
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic, SharedClock, TaskSet, timeout};
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// The body of a request to a pod: that of the client, or none.
pub(crate) type Sent = Either<Attempt, Empty<Bytes>>;

/// Limit on idle connections to one pod.
const MAX_IDLE_PER_POD: usize = 128;
/// Limit on the time a connection stays idle. Servers close idle connections after two seconds or more, and a request
/// sent at that moment would be lost.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for a pod to accept a connection before another is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for a new connection with its handshakes, even to the last pod.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// All connections to pods.
#[derive(Debug)]
pub(crate) struct Pool {
    clock: SharedClock,
    /// Idle connections by pod. While there are any, a task closes those that expire.
    idle: Mutex<BTreeMap<(SocketAddr, Protocol), Vec<Idle>>>,
    tasks: Tasks,
    pub(crate) dialer: Arc<Dialer>,
}

#[derive(Debug)]
struct Idle {
    connection: Box<PodConnection>,
    since: Monotonic,
}

/// Spawns tasks for connections in the `TaskSet` of their owner, with which they end.
#[derive(Clone, Debug)]
pub(crate) struct Tasks(Weak<TaskSet>);

impl Tasks {
    pub(crate) fn of(owner: &Arc<TaskSet>) -> Self {
        Self(Arc::downgrade(owner))
    }
}

impl<F> Executor<F> for Tasks
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, future: F) {
        if let Some(tasks) = self.0.upgrade() {
            tasks.spawn(async move {
                future.await;
            });
        }
    }
}

impl Pool {
    pub(crate) fn new(clock: SharedClock, tasks: Tasks, dialer: Arc<Dialer>) -> Arc<Self> {
        Arc::new(Self { clock, idle: Mutex::default(), tasks, dialer })
    }

    /// A new connection to a pod. `limit` replaces the default time limits.
    pub(crate) async fn open(
        &self,
        pod: SocketAddr,
        protocol: Protocol,
        limit: Option<Duration>,
        has_others: &(dyn Fn() -> bool + Sync),
    ) -> io::Result<Box<PodConnection>> {
        let opening = async {
            let stream = self
                .dialer
                .connect_within(pod, limit.unwrap_or(CONNECT_TIMEOUT), has_others)
                .await?;
            // Small requests must not be delayed, and a pod's machine may vanish. A connection without these options
            // works as well.
            let _ = stream.set_nodelay(true);
            let _ = keep_alive(&stream);
            PodConnection::open(stream, protocol, &self.tasks).await.map(Box::new)
        };
        timeout(&*self.clock, limit.unwrap_or(OPEN_TIMEOUT), opening)
            .await
            .ok_or(io::ErrorKind::TimedOut)?
    }

    /// An idle connection to a pod.
    pub(crate) async fn reuse(
        &self,
        pod: SocketAddr,
        protocol: Protocol,
    ) -> Option<Box<PodConnection>> {
        loop {
            let Idle { mut connection, since } = take(self.idle.lock().get_mut(&(pod, protocol))?)?;
            if self.clock.now() - since >= IDLE_TIMEOUT {
                continue;
            }
            // It may still be finishing its last exchange, which takes a moment at most.
            if connection.is_ready() || Box::pin(is_soon_ready(&*self.clock, &mut connection)).await
            {
                return Some(connection);
            }
        }
    }

    /// Keeps a connection for the next request.
    fn give_back(self: &Arc<Self>, pod: SocketAddr, connection: Box<PodConnection>) {
        if connection.is_closed() {
            return;
        }
        let mut idle = self.idle.lock();
        if idle.is_empty() {
            let (clock, pool) = (Arc::clone(&self.clock), Arc::downgrade(self));
            self.tasks.execute(clear_away(clock, pool));
        }
        let waiting = idle.entry((pod, connection.protocol)).or_default();
        if waiting.len() < MAX_IDLE_PER_POD {
            waiting.push(Idle { connection, since: self.clock.now() });
        }
    }
}

async fn is_soon_ready(clock: &dyn Clock, connection: &mut PodConnection) -> bool {
    timeout(clock, IDLE_TIMEOUT, connection.ready()).await.is_some_and(|ready| ready.is_ok())
}

/// The latest connection that is ready; otherwise the latest one, for which the caller has to wait.
fn take(waiting: &mut Vec<Idle>) -> Option<Idle> {
    match waiting.iter().rposition(|it| it.connection.is_ready()) {
        Some(at) => Some(waiting.remove(at)),
        None => waiting.pop(),
    }
}

/// Closes expired connections until no idle ones are left.
async fn clear_away(clock: SharedClock, pool: Weak<Pool>) {
    loop {
        clock.sleep(IDLE_TIMEOUT).await;
        let Some(pool) = pool.upgrade() else { return };
        let (mut idle, now) = (pool.idle.lock(), clock.now());
        idle.retain(|_, waiting| {
            waiting.retain(|it| !it.connection.is_closed() && now - it.since < IDLE_TIMEOUT);
            !waiting.is_empty()
        });
        if idle.is_empty() {
            return;
        }
    }
}

/// The body of a pod's response on its way to the client. At its end, the connection goes back to the pool.
#[derive(Debug)]
pub(crate) struct Relayed {
    body: NonEmptyFrames<Incoming>,
    borrowed: Option<Borrowed>,
}

/// The connection that carries a response, and the pool to which it goes back.
#[derive(Debug)]
pub(crate) struct Borrowed {
    pub(crate) pool: Arc<Pool>,
    pub(crate) connection: Box<PodConnection>,
    pub(crate) pod: Connection,
    pub(crate) upload: Option<Upload>,
}

impl Relayed {
    pub(crate) fn new(body: Incoming, borrowed: Borrowed) -> Self {
        let mut relayed = Self { body: NonEmptyFrames::new(body), borrowed: Some(borrowed) };
        relayed.release_at_end();
        relayed
    }

    fn release_at_end(&mut self) {
        if self.body.is_end_stream() {
            self.release();
        }
    }

    fn release(&mut self) {
        if let Some(Borrowed { pool, connection, pod, upload }) = self.borrowed.take()
            && upload.as_ref().is_none_or(Upload::is_complete)
        {
            pool.give_back(pod.address(), connection);
        }
    }
}

impl Body for Relayed {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        match &frame {
            Some(Ok(frame)) if frame.is_trailers() => self.release(),
            Some(Ok(_)) => self.release_at_end(),
            None => self.release(),
            // The connection cannot be used again.
            Some(Err(_)) => self.borrowed = None,
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
