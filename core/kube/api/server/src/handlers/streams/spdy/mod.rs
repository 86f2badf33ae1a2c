//! SPDY/3.1, as far as Kubernetes' clients use it: clients open streams, and each side sends data until it
//! closes its half.
//!
//! `frame` and `headers` implement the format.
//!
//! Invariants: the buffer of each stream is bounded; a stream that is not read blocks the whole connection,
//! as in Kubernetes, whose clients have no flow control per stream.

pub(super) mod frame;
mod headers;

pub(crate) use headers::Headers;

use super::link::Link;
use super::websocket::PING;
use bytes::Bytes;
use frame::{Decoder, Encoder, Frame};
use futures::sink::SinkExt;
use futures::stream::{BoxStream, StreamExt};
use quorate_seams::{SharedClock, timeout};
use std::collections::BTreeMap;
use thiserror::Error;
use tokio::sync::mpsc;

/// The most concurrent streams of a client.
const MAX_STREAMS: usize = 1000;

/// Size of the buffers of a stream and of a connection.
const CHANNEL_CAPACITY: usize = 16;

/// The status code of rejected streams.
const REFUSED: u32 = 3;

/// Why a connection is closed.
#[derive(Debug, Error)]
pub(crate) enum SpdyError {
    #[error("invalid header block")]
    Headers,
    #[error("unsupported SPDY version {0}, expected 3")]
    Version(u16),
    #[error("frame of {0} bytes exceeds the limit")]
    TooLong(usize),
    #[error("control frame of type {0} is truncated")]
    Short(u16),
}

/// A stream that a client has opened.
#[derive(Debug)]
pub(super) struct Stream {
    pub(super) headers: Headers,
    /// Ends when the client has closed its half, or the stream is aborted.
    pub(super) input: mpsc::Receiver<Bytes>,
    pub(super) output: Output,
}

impl Stream {
    /// The value of a header, given its name in lower case.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }
}

/// The server's half of a stream.
#[derive(Clone, Debug)]
pub(super) struct Output {
    stream: u32,
    frames: mpsc::Sender<Frame>,
}

impl Output {
    /// Sends data; returns whether the connection still exists.
    pub(super) async fn send(&self, bytes: Bytes) -> bool {
        let frame = Frame::Data { stream: self.stream, bytes, fin: false };
        self.frames.send(frame).await.is_ok()
    }

    /// Waits until the connection is gone.
    pub(super) async fn closed(&self) {
        self.frames.closed().await;
    }

    /// Closes the server's half of the stream.
    pub(super) async fn finish(&self) {
        let frame = Frame::Data { stream: self.stream, bytes: Bytes::new(), fin: true };
        // Without a connection every stream is closed.
        let _ = self.frames.send(frame).await;
    }
}

/// A connection with its streams.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) opened: mpsc::Receiver<Stream>,
    frames: mpsc::Sender<Frame>,
}

impl Connection {
    /// Closes the connection after everything was sent.
    pub(super) async fn close(self) {
        // An error means that it is closed already.
        let _ = self.frames.send(Frame::GoAway).await;
    }
}

/// Creates a connection, and two futures that have to run for it.
pub(super) fn connect(
    link: Link,
    clock: SharedClock,
) -> (Connection, (impl Future<Output = ()> + Send, impl Future<Output = ()> + Send)) {
    let (frames, sending) = mpsc::channel(CHANNEL_CAPACITY);
    let (opening, opened) = mpsc::channel(CHANNEL_CAPACITY);
    let Link { incoming, outgoing } = link;
    let reader = Reader { frames: frames.clone(), opening, inputs: BTreeMap::new() };
    let reading = async move {
        if let Err(error) = reader.run(incoming).await {
            tracing::debug!(%error, "SPDY connection closed because of an error");
        }
    };
    (Connection { opened, frames }, (reading, write(outgoing, sending, clock)))
}

/// Distributes frames to streams.
struct Reader {
    frames: mpsc::Sender<Frame>,
    opening: mpsc::Sender<Stream>,
    inputs: BTreeMap<u32, mpsc::Sender<Bytes>>,
}

impl Reader {
    async fn run(mut self, mut incoming: BoxStream<'static, Bytes>) -> Result<(), SpdyError> {
        let mut decoder = Decoder::new();
        while let Some(bytes) = incoming.next().await {
            decoder.push(&bytes);
            while let Some(frame) = decoder.next()? {
                if frame == Frame::GoAway {
                    return Ok(());
                }
                self.take(frame).await;
            }
        }
        Ok(())
    }

    async fn take(&mut self, frame: Frame) {
        match frame {
            Frame::Open { stream, headers, fin } => self.open(stream, headers, fin).await,
            Frame::Data { stream, bytes, fin } => {
                if let Some(input) = self.inputs.get(&stream).filter(|_| !bytes.is_empty()) {
                    // An error means that the stream is no longer read.
                    let _ = input.send(bytes).await;
                }
                if fin {
                    self.inputs.remove(&stream);
                }
            }
            Frame::Reset { stream, .. } => drop(self.inputs.remove(&stream)),
            // Odd numbers are the client's pings; even ones are responses to ours.
            Frame::Ping(number) if number % 2 == 1 => self.answer(Frame::Ping(number)).await,
            _ => {}
        }
    }

    async fn open(&mut self, stream: u32, headers: Headers, fin: bool) {
        if self.inputs.len() >= MAX_STREAMS || self.inputs.contains_key(&stream) {
            return self.answer(Frame::Reset { stream, status: REFUSED }).await;
        }
        // Clients ignore data before this reply.
        self.answer(Frame::Reply { stream }).await;
        let (sender, input) = mpsc::channel(CHANNEL_CAPACITY);
        if !fin {
            self.inputs.insert(stream, sender);
        }
        let output = Output { stream, frames: self.frames.clone() };
        // An error means that no further streams are accepted.
        let _ = self.opening.send(Stream { headers, input, output }).await;
    }

    async fn answer(&self, frame: Frame) {
        // An error means that the connection is closing.
        let _ = self.frames.send(frame).await;
    }
}

/// Sends frames in order, and pings if there are none for some time.
async fn write(
    mut outgoing: std::pin::Pin<Box<dyn futures::Sink<Bytes, Error = std::io::Error> + Send>>,
    mut frames: mpsc::Receiver<Frame>,
    clock: SharedClock,
) {
    let (mut encoder, mut ping) = (Encoder::new(), 0);
    loop {
        let frame = match timeout(&*clock, PING, frames.recv()).await {
            Some(Some(frame)) => frame,
            Some(None) => break,
            None => {
                ping = (ping + 2) & 0x7fff_ffff;
                Frame::Ping(ping)
            }
        };
        let Ok(bytes) = encoder.encode(&frame) else { return };
        if outgoing.send(bytes).await.is_err() {
            return;
        }
        if frame == Frame::GoAway {
            break;
        }
    }
    // A connection within a WebSocket is closed with a message. Plain ones end when the client closes them.
    let _ = outgoing.close().await;
}
