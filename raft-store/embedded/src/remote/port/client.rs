//! Calls to other ports: a connection to each for each lane, opened on first use and again after it broke or fell silent.
//!
//! Each runtime has connections of its own. So a busy application holds up no renewal of a lease, and its requests need
//! no other thread.

use super::framing::Decoder;
use super::{PING_INTERVAL, PING_TIMEOUT};
use crate::remote::CallErrorKind::{Lost, NoService, Unreachable, WrongSecret};
use crate::remote::network::MAX_REQUEST_BYTES;
use crate::remote::{CallError, Replies};
use bytes::Bytes;
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, stream};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::SendRequest;
use hyper::header::CONTENT_LENGTH;
use hyper::{Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_http::Http2Limits;
use quorate_seams::sync::Mutex;
use quorate_seams::unstable::Spawner;
use quorate_seams::{SharedClock, Task, spawn, spawn_detached};
use quorate_transport::unstable::{Liveness, OpenCall};
use quorate_transport::{NoCommonKey, SharedPort};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Id;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time without traffic after which a connection with open calls is tested. The polls of a store are answered sooner.
const TEST_INTERVAL: Duration = Duration::from_secs(1);
/// With so many open calls, the application gets a further connection. A server takes twice as many.
const CALLS_PER_CONNECTION: usize = Http2Limits::INSTANCE_SERVER.max_streams as usize / 2;

/// Which calls share a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    /// The store and the membership.
    System,
    Application,
}

type Sender = SendRequest<Full<Bytes>>;
type Connection = Shared<BoxFuture<'static, Result<Arc<Open>, CallError>>>;

/// A connection, which stays open while the client or a call holds it.
#[derive(Debug)]
struct Open {
    sender: Sender,
    liveness: Liveness,
    _pings: Task<()>,
}

/// Each call holds a clone.
#[derive(Clone, Debug)]
struct Slot {
    lane: Lane,
    runtime: Option<Id>,
    connection: Connection,
    holders: Arc<()>,
}

#[derive(Debug)]
pub(super) struct Client {
    port: SharedPort,
    clock: SharedClock,
    /// By address; `None` once the port is closed.
    connections: Mutex<Option<BTreeMap<String, Vec<Slot>>>>,
}

impl Client {
    pub(super) fn new(port: SharedPort, clock: SharedClock) -> Self {
        Self { port, clock, connections: Mutex::new(Some(BTreeMap::new())) }
    }

    pub(super) fn close(&self) {
        *self.connections.lock() = None;
        self.port.disconnect();
    }

    pub(super) fn call(
        self: Arc<Self>,
        lane: Lane,
        address: String,
        service: String,
        request: Bytes,
    ) -> Replies {
        let replies = async move {
            let reader = self.send(lane, &address, &service, request).await?;
            let replies = stream::try_unfold(reader, Reader::next);
            Ok::<_, CallError>(replies.map_err(move |error| CallError::new(Lost, &address, error)))
        };
        replies.try_flatten_stream().boxed()
    }

    async fn send(
        &self,
        lane: Lane,
        address: &str,
        service: &str,
        body: Bytes,
    ) -> Result<Reader, CallError> {
        if body.len() > MAX_REQUEST_BYTES {
            let reason =
                format!("the request has {} bytes, the limit is {MAX_REQUEST_BYTES}", body.len());
            return Err(CallError::new(Unreachable, address, reason));
        }
        let bytes = body.len();
        let request = Request::post(format!("https://instance/{service}"))
            .header(CONTENT_LENGTH, bytes)
            .body(Full::new(body))
            .map_err(|error| CallError::new(NoService, address, error))?;
        let Slot { connection, holders, .. } = self.slot(lane, address)?;
        let connection = connection.await?;
        let mut call = connection.liveness.begin_call(bytes);
        let mut sender = connection.sender.clone();
        let response = sender.try_send_request(request).await.map_err(|mut error| {
            let kind = if error.take_message().is_some() { Unreachable } else { Lost };
            CallError::new(kind, address, error.into_error())
        })?;
        call.answered();
        match response.status() {
            StatusCode::OK => Ok(Reader {
                body: response.into_body(),
                decoder: Decoder::default(),
                _call: call,
                _connection: connection,
                _holder: holders,
            }),
            StatusCode::NOT_FOUND => {
                Err(CallError::new(NoService, address, format!("it does not offer {service}")))
            }
            other => Err(CallError::new(Lost, address, format!("it answered with {other}"))),
        }
    }

    fn slot(&self, lane: Lane, address: &str) -> Result<Slot, CallError> {
        let mut connections = self.connections.lock();
        let Some(connections) = &mut *connections else {
            return Err(CallError::new(Unreachable, address, "this instance has stopped"));
        };
        let runtime = Spawner::current().id();
        let suits = |slot: &&Slot| {
            let has_room =
                lane == Lane::System || Arc::strong_count(&slot.holders) <= CALLS_PER_CONNECTION;
            (slot.lane, slot.runtime) == (lane, runtime) && has_room && is_usable(&slot.connection)
        };
        if let Some(slot) = connections.get(address).and_then(|slots| slots.iter().find(suits)) {
            return Ok(slot.clone());
        }
        connections.retain(|_, slots| {
            slots.retain(|slot| is_usable(&slot.connection));
            !slots.is_empty()
        });
        let liveness = Liveness::with_pings_on_demand(Arc::clone(&self.clock), TEST_INTERVAL);
        let connection = connect(self.port.clone(), address.to_owned(), liveness).boxed().shared();
        // The attempt goes on if its caller gives up, so that a distant instance is reached in the end.
        spawn_detached(connection.clone().map(drop));
        let slot = Slot { lane, runtime, connection, holders: Arc::default() };
        connections.entry(address.to_owned()).or_default().push(slot.clone());
        Ok(slot)
    }
}

/// Whether a connection is open, or being opened.
fn is_usable(connection: &Connection) -> bool {
    let works = |open: &Arc<Open>| !open.sender.is_closed() && !open.liveness.is_suspect();
    connection.peek().is_none_or(|opened| opened.as_ref().is_ok_and(works))
}

async fn connect(
    port: SharedPort,
    address: String,
    liveness: Liveness,
) -> Result<Arc<Open>, CallError> {
    let dialed = port.dial_watched(&address, CONNECT_TIMEOUT, liveness.clone()).await;
    let socket = dialed.map_err(|error| match error.downcast::<NoCommonKey>() {
        Ok(cause) => CallError::new(WrongSecret, &address, cause),
        Err(error) => CallError::new(Unreachable, &address, error),
    })?;
    let (sender, connection) = Http2Limits::INSTANCE_CLIENT
        .client(TokioExecutor::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true)
        .handshake(TokioIo::new(socket))
        .await
        .map_err(|error| CallError::new(Unreachable, &address, error))?;
    spawn_detached(connection);
    let pings = spawn(ping(sender.clone(), liveness.clone()));
    Ok(Arc::new(Open { sender, liveness, _pings: pings }))
}

/// hyper sends no ping on demand, but a request that names no service is refused just as quickly.
async fn ping(mut sender: Sender, liveness: Liveness) {
    loop {
        liveness.ping_wanted().await;
        let Ok(request) = Request::post("https://instance/").body(Full::default()) else { return };
        drop(sender.send_request(request).await);
    }
}

struct Reader {
    body: Incoming,
    decoder: Decoder,
    _call: OpenCall,
    _connection: Arc<Open>,
    _holder: Arc<()>,
}

impl Reader {
    async fn next(mut self) -> io::Result<Option<(Bytes, Self)>> {
        loop {
            if let Some(reply) = self.decoder.pop()? {
                return Ok(Some((reply, self)));
            }
            let Some(frame) = self.body.frame().await else {
                return self.decoder.finish().map(|()| None);
            };
            if let Some(chunk) = frame.map_err(io::Error::other)?.data_ref() {
                self.decoder.push(chunk);
            }
        }
    }
}
