//! Watches through WebSockets: each event is a separate message.
//!
//! Browsers open at most six connections of HTTP/1.1 to a server, and a watch holds one for as long as the
//! page is open. WebSockets do not count among them.

use super::refused;
use crate::Api;
use crate::handlers::streams::handshake;
use crate::metrics::LongRunning;
use crate::protocol::flow_control::{Client, ConnectionPermit};
use crate::protocol::headers::listed;
use crate::protocol::request::Query;
use crate::protocol::response::{Failure, Reply, ResponseBody};
use bytes::Bytes;
use futures::{FutureExt, SinkExt, StreamExt};
use http_body_util::BodyExt;
use hyper::body::{Frame, Incoming};
use hyper::header::{HeaderValue, SEC_WEBSOCKET_PROTOCOL, UPGRADE};
use hyper::upgrade::Upgraded;
use hyper::{HeaderMap, Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use quorate_seams::{SharedClock, TaskSet};
use std::sync::Arc;
use std::time::Duration;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{Message, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Utf8Bytes};

/// A client that is silent for this time is pinged. The ping fails if the connection is gone.
const PING: Duration = Duration::from_secs(20);
/// How many bytes are sent before the connection is flushed.
const FLUSH_BYTES: usize = 64 * 1024;
/// Clients do not send anything in a watch.
const MAX_MESSAGE: usize = 4096;
/// The most bytes that wait to be sent: more than any event. Otherwise pongs pile up for a client that does not read.
const MAX_UNSENT_BYTES: usize = 8 << 20;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// A connection of HTTP/1.1. An upgraded one continues among the tasks of its server, with the same
/// permit.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) tasks: Arc<TaskSet>,
    pub(crate) permit: Arc<ConnectionPermit>,
    pub(crate) client: Client,
}

/// Whether a request is for a watch through a WebSocket.
pub(crate) fn is_watch<B>(request: &Request<B>) -> bool {
    let upgrade = request.headers().get(UPGRADE).and_then(|value| value.to_str().ok());
    let socket = upgrade.is_some_and(|name| name.eq_ignore_ascii_case("websocket"));
    let query = Query::parse(request.uri().query().unwrap_or_default());
    socket && *request.method() == Method::GET && query.flag("watch").unwrap_or(false)
}

/// Answers a watch request: with the API's response if it is refused, otherwise by switching to a
/// WebSocket.
pub(crate) async fn watch(
    api: &Api,
    mut request: Request<Incoming>,
    stops: impl Future<Output = ()> + Send + 'static,
) -> Reply {
    // Only connections of HTTP/1.1 can be upgraded.
    let Some(Connection { tasks, permit, client }) = request.extensions_mut().remove() else {
        return api.handle(request).await;
    };
    let switched = match switched(request.headers()) {
        Ok(switched) => switched,
        Err(failure) => return refused(400, "BadRequest", &failure.to_string()),
    };
    let upgrade = hyper::upgrade::on(&mut request);
    let reply = api.handle(request).await;
    if reply.extensions().get::<LongRunning>().is_none() || reply.status() != StatusCode::OK {
        return reply;
    }
    // The user may be known by now.
    let client = reply.extensions().get::<Client>().cloned().unwrap_or(client);
    let (changes, clock) = (client.clone().counted(reply.into_body()), api.clock());
    tasks.spawn(async move {
        let _permit = permit;
        let connection = match upgrade.await {
            Ok(connection) => TokioIo::new(connection),
            Err(error) => return tracing::debug!(%error, "connection upgrade failed"),
        };
        let config = WebSocketConfig::default()
            .max_write_buffer_size(MAX_UNSENT_BYTES)
            .max_message_size(Some(MAX_MESSAGE))
            .max_frame_size(Some(MAX_MESSAGE));
        let socket = WebSocketStream::from_raw_socket(connection, Role::Server, Some(config)).await;
        // After an end, the page starts a new watch, if necessary with another server.
        tokio::select! {
            () = client.share().pace(Box::pin(send(changes, socket, clock))) => {}
            () = client.disconnected() => tracing::warn!(
                "closed a watch through a WebSocket to stay within the connection and memory limits"
            ),
            () = stops => {}
        }
    });
    switched
}

/// The response that switches protocols. It accepts the first subprotocol that the client offers, whatever
/// its name.
fn switched(headers: &HeaderMap) -> Result<Reply, Failure> {
    let mut reply = handshake(headers)?;
    if let Some(first) = listed(headers, &SEC_WEBSOCKET_PROTOCOL).first() {
        let first = HeaderValue::from_str(first);
        let first = first.map_err(|error| Failure::bad(error.to_string()))?;
        reply.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, first);
    }
    Ok(reply)
}

/// Sends every event until the watch or the client ends.
async fn send(mut changes: ResponseBody, mut socket: Socket, clock: SharedClock) {
    loop {
        let next = tokio::select! {
            next = changes.frame() => next,
            heard = socket.next() => match heard {
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
                Some(Ok(_)) => continue,
            },
            () = clock.sleep(PING) => match socket.send(Message::Ping(Bytes::new())).await {
                Ok(()) => continue,
                Err(_) => return,
            },
        };
        let Some(Ok(first)) = next else { break };
        match send_ready(first, &mut changes, &mut socket).await {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) => {
                return tracing::debug!(%error, "watch through a WebSocket ended by the client");
            }
        }
    }
    // An error means that the client has disconnected already.
    let _ = socket.close(None).await;
}

/// Sends a piece, together with those that are already available. Returns whether more can follow.
async fn send_ready(
    first: Frame<Bytes>,
    changes: &mut ResponseBody,
    socket: &mut Socket,
) -> Result<bool, Error> {
    let mut piece = first;
    // The data counts as held for the client until it is flushed.
    let mut unflushed: Vec<Bytes> = Vec::new();
    let goes_on = loop {
        let data = piece.into_data().unwrap_or_default();
        for line in lines(&data) {
            socket.feed(Message::Text(Utf8Bytes::try_from(line)?)).await?;
        }
        unflushed.push(data);
        if unflushed.iter().map(Bytes::len).sum::<usize>() > FLUSH_BYTES {
            socket.flush().await?;
            unflushed.clear();
        }
        match changes.frame().now_or_never() {
            Some(Some(Ok(next))) => piece = next,
            ended => break ended.is_none(),
        }
    };
    socket.flush().await?;
    Ok(goes_on)
}

/// The lines in a piece of a response. A piece always ends with a whole line.
fn lines(piece: &Bytes) -> Vec<Bytes> {
    let lines = piece.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    lines.map(|line| piece.slice_ref(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn websocket_watches_are_recognized() {
        let of = |uri: &str, upgrade: &str| {
            is_watch(&Request::get(uri).header(UPGRADE, upgrade).body(()).unwrap())
        };
        assert!(of("/api/v1/pods?watch=true", "WebSocket"));
        assert!(!of("/api/v1/pods?watch=true", "h2c"));
        assert!(!of("/api/v1/namespaces/a/pods/b/exec?command=x", "websocket"));
        assert!(!is_watch(&Request::get("/api/v1/pods?watch=1").body(()).unwrap()));
    }

    #[test]
    fn a_message_is_a_line() {
        let all = lines(&Bytes::from_static(b"{\"a\":1}\n{\"b\":2}\n"));
        assert_eq!(all, [&b"{\"a\":1}"[..], b"{\"b\":2}"]);
        assert!(lines(&Bytes::new()).is_empty());
    }
}
