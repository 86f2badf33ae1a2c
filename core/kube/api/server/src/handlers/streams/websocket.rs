//! WebSockets: the handshake, and the protocols for commands, in which each message belongs to a channel.
//!
//! The first byte of a message is the channel's number. Version 5 can also close a single channel; clients of
//! older versions close the whole connection instead.

use super::command::{Client, ClientMessage, size};
use super::meter::Meter;
use super::upgrade::{Io, choose, switched};
use crate::outbound::TerminalSize;
use crate::protocol::flow_control::StreamShare;
use crate::protocol::headers::{is_same_origin, listed};
use crate::protocol::response::{Failure, Reply};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::sink::SinkExt;
use futures::stream::{BoxStream, SplitSink, StreamExt};
use hyper::HeaderMap;
use hyper::header::{
    HeaderValue, ORIGIN, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION,
};
use quorate_seams::{SharedClock, timeout};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Message, Role, WebSocketConfig};

/// Longest message in bytes.
const MAX_MESSAGE: usize = 16 << 20;
/// The most bytes that are passed on at once.
const PIECE_BYTES: usize = 32 << 10;
/// The length of a client's control frame without its content.
const CONTROL_HEADER: usize = 6;

/// A client that is silent for this time is pinged. The ping fails if the connection is gone.
pub(super) const PING: Duration = Duration::from_secs(20);

/// The channels of a command.
const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const SIZE: u8 = 4;
/// Closes the channel whose number follows.
const ENDED: u8 = 255;

pub(super) type Socket = (Outbox, Messages);
pub(super) type Messages = BoxStream<'static, Result<Message, Error>>;
pub(super) type Outbox = SplitSink<WebSocketStream<Meter<Io>>, Message>;

/// The response that switches to a WebSocket, without a subprotocol.
pub(crate) fn handshake(headers: &HeaderMap) -> Result<Reply, Failure> {
    let key = headers.get(SEC_WEBSOCKET_KEY);
    let key = key.ok_or_else(|| Failure::bad("Sec-WebSocket-Key is missing"))?;
    if headers.get(SEC_WEBSOCKET_VERSION).is_none_or(|version| version != "13") {
        return Err(Failure::bad("Sec-WebSocket-Version must be 13"));
    }
    let mut reply = switched("websocket");
    let accept = HeaderValue::try_from(derive_accept_key(key.as_bytes()));
    let accept = accept.map_err(|error| Failure::Internal(error.to_string()))?;
    reply.headers_mut().insert(SEC_WEBSOCKET_ACCEPT, accept);
    Ok(reply)
}

/// Accepts the handshake if the client offers a supported protocol; the client's order of preference counts.
pub(super) fn accept(
    headers: &HeaderMap,
    ours: &[&'static str],
) -> Result<(Reply, &'static str), Failure> {
    let mut reply = handshake(headers)?;
    check_origin(headers)?;
    let offered = listed(headers, &SEC_WEBSOCKET_PROTOCOL);
    let chosen = choose(&offered, ours)?;
    if !offered.is_empty() {
        reply.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(chosen));
    }
    Ok((reply, chosen))
}

/// Browsers allow any page to open WebSockets to any address, including this machine, and send the page's
/// origin.
pub(super) fn check_origin(headers: &HeaderMap) -> Result<(), Failure> {
    match headers.get(ORIGIN) {
        // Only HTTP/1.1 has upgrades, with the host in a header.
        Some(origin) if !is_same_origin(headers, None) => {
            Err(Failure::bad(format!("cross-origin WebSocket from {origin:?}")))
        }
        _ => Ok(()),
    }
}

/// Starts a WebSocket after the handshake. Without a share of streams, it takes only short messages.
pub(super) async fn open(io: Io, share: Option<StreamShare>) -> Socket {
    let config = WebSocketConfig::default()
        .read_buffer_size(32 * 1024)
        .write_buffer_size(0)
        // It bounds the answers to a client that sends pings and does not read.
        .max_write_buffer_size(4 * PIECE_BYTES)
        .max_message_size(Some(MAX_MESSAGE))
        .max_frame_size(Some(MAX_MESSAGE));
    let io = Meter::new(io, share);
    let incomplete = Arc::clone(&io.incomplete);
    let socket = WebSocketStream::from_raw_socket(io, Role::Server, Some(config)).await;
    let (outbox, messages) = socket.split();
    let messages = messages.inspect(move |message| {
        let left = match message {
            // These may come between the parts of a message.
            Ok(Message::Ping(content) | Message::Pong(content)) => {
                incomplete.load(Ordering::Relaxed).saturating_sub(CONTROL_HEADER + content.len())
            }
            _ => 0,
        };
        incomplete.store(left, Ordering::Relaxed);
    });
    (outbox, messages.boxed())
}

/// Bytes in pieces of their own: whatever waits in a queue is short, and keeps no long message in memory.
pub(super) fn pieces(mut bytes: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        let piece = bytes.split_to(bytes.len().min(PIECE_BYTES));
        (!piece.is_empty()).then(|| Bytes::copy_from_slice(&piece))
    })
}

/// The variants of the protocol for commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Dialect {
    /// Clients close the input channel.
    ends: bool,
    /// Messages are text: the digit of the channel, then Base64.
    text: bool,
    /// The status is a `Status` object. Before version 4, it is the message of a failure, and nothing after a success.
    json_status: bool,
}

impl Dialect {
    /// The protocols for commands. As with a kubelet, the oldest is for clients that offer none.
    pub(super) const NAMES: [&'static str; 5] = [
        "channel.k8s.io",
        "v5.channel.k8s.io",
        "v4.channel.k8s.io",
        "v4.base64.channel.k8s.io",
        "base64.channel.k8s.io",
    ];

    pub(super) fn of(name: &str) -> Self {
        let json_status = name.starts_with('v');
        Self { ends: name.starts_with("v5."), text: name.contains("base64"), json_status }
    }

    pub(super) fn write(self, channel: u8, bytes: &[u8]) -> Message {
        if self.text {
            return Message::text(format!(
                "{}{}",
                char::from(b'0'.wrapping_add(channel)),
                STANDARD.encode(bytes)
            ));
        }
        channelled(channel, bytes)
    }

    /// The channel and the contents of a message.
    pub(super) fn read(self, message: Message) -> Option<(u8, Bytes)> {
        if !self.text {
            return content(message).and_then(|bytes| Some((*bytes.first()?, bytes.slice(1..))));
        }
        let Message::Text(text) = message else { return None };
        let (channel, content) = text.split_at_checked(1)?;
        Some((channel.bytes().next()?.checked_sub(b'0')?, STANDARD.decode(content).ok()?.into()))
    }
}

/// The bytes of a message. Some clients, such as Python's, send text messages for text and binary ones for
/// everything else, whatever the protocol.
fn content(message: Message) -> Option<Bytes> {
    matches!(message, Message::Binary(_) | Message::Text(_)).then(|| message.into_data())
}

/// A binary message for a channel.
fn channelled(channel: u8, bytes: &[u8]) -> Message {
    let mut message = Vec::with_capacity(bytes.len() + 1);
    message.push(channel);
    message.extend_from_slice(bytes);
    Message::binary(message)
}

/// Reads the client's messages until it disconnects.
async fn receive(
    dialect: Dialect,
    mut messages: Messages,
    mut input: Option<mpsc::Sender<Bytes>>,
    sizes: watch::Sender<TerminalSize>,
) {
    while let Some(Ok(message)) = messages.next().await {
        match dialect.read(message) {
            Some((STDIN, bytes)) => {
                let Some(to) = &input else { continue };
                for piece in pieces(bytes) {
                    // An error means that the command has ended; its status will follow.
                    let _ = to.send(piece).await;
                }
            }
            Some((SIZE, text)) => {
                if let Some(size) = size(&text) {
                    sizes.send_replace(size);
                }
            }
            Some((ENDED, channel)) if dialect.ends && channel[..] == [STDIN] => input = None,
            _ => {}
        }
    }
}

/// Sends output and status to a client, then closes the connection.
async fn send(
    dialect: Dialect,
    mut outbox: Outbox,
    mut messages: mpsc::Receiver<ClientMessage>,
    clock: SharedClock,
) {
    // Clients consider themselves connected after the first message.
    let mut message = dialect.write(STDOUT, &[]);
    loop {
        if outbox.send(message).await.is_err() {
            return;
        }
        message = match timeout(&*clock, PING, messages.recv()).await {
            None => Message::Ping(Bytes::new()),
            Some(Some(ClientMessage::Stdout(bytes))) => dialect.write(STDOUT, &bytes),
            Some(Some(ClientMessage::Stderr(bytes))) => dialect.write(STDERR, &bytes),
            Some(Some(ClientMessage::Status(status))) if dialect.json_status => {
                dialect.write(STATUS, status.to_string().as_bytes())
            }
            Some(Some(ClientMessage::Status(status))) => match status["message"].as_str() {
                Some(failure) => dialect.write(STATUS, failure.as_bytes()),
                None => break,
            },
            Some(None) => break,
        };
    }
    // An error means that the client has disconnected already.
    let _ = outbox.send(goodbye()).await;
}

/// The message that closes a connection.
pub(super) fn goodbye() -> Message {
    Message::Close(Some(CloseFrame { code: CloseCode::Normal, reason: "".into() }))
}

/// Creates the futures that read from and write to a command's client.
pub(super) fn client(
    dialect: Dialect,
    socket: Socket,
    client: Client,
    clock: SharedClock,
) -> (impl Future<Output = ()> + Send, impl Future<Output = ()> + Send) {
    let (outbox, incoming) = socket;
    let Client { input, size, messages } = client;
    (receive(dialect, incoming, input, size), send(dialect, outbox, messages, clock))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::header::HOST;

    #[test]
    fn foreign_pages_are_kept_out() {
        let check = |origin: Option<&'static str>| {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, HeaderValue::from_static("127.0.0.1:8001"));
            headers.extend(origin.map(|origin| (ORIGIN, HeaderValue::from_static(origin))));
            check_origin(&headers).is_ok()
        };
        assert!(check(None) && check(Some("http://127.0.0.1:8001")));
        for foreign in ["https://example.com", "http://127.0.0.1:8002", "null", ""] {
            assert!(!check(Some(foreign)), "{foreign}");
        }
    }

    #[test]
    fn both_ways_of_writing_are_read_back() {
        for name in Dialect::NAMES {
            let dialect = Dialect::of(name);
            let written = dialect.write(3, &[0, 255, b'x']);
            let read = dialect.read(written);
            assert_eq!(read, Some((3, Bytes::from_static(&[0, 255, b'x']))), "{name}");
            for nonsense in [Message::binary(Vec::new()), Message::text("")] {
                assert_eq!(dialect.read(nonsense), None, "{name}");
            }
        }
        let text = |name| Dialect::of(name).read(Message::text("3%"));
        assert_eq!(text("v4.base64.channel.k8s.io"), None);
        assert_eq!(text("v4.channel.k8s.io"), Some((b'3', Bytes::from_static(b"%"))));
        assert!(Dialect::of("v5.channel.k8s.io").ends && !Dialect::of("v4.channel.k8s.io").ends);
    }
}
