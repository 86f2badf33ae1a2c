//! Port forwarding: connections to ports of a pod, through one client connection.
//!
//! There are two protocols. With streams, a client opens two for each connection, one for data and one for
//! errors. With channels, the request names the ports, and each has one connection from the start.

pub(super) mod channels;

use super::spdy::{Connection, Output, Stream};
use super::upgrade::{CLOSE_TIMEOUT, LINGER};
use super::websocket::Dialect;
use crate::outbound::{PodAccess, PodConnection, PodStreamError};
use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use quorate_seams::{SharedClock, timeout};
use quorate_types::{ContextError, ErrorContext};
use std::collections::BTreeMap;
use std::pin::pin;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::Message;

/// The protocol with streams.
pub(super) const STREAMS: &str = "portforward.k8s.io";
/// The protocol with streams within WebSocket messages.
pub(super) const TUNNELLED: &str = "SPDY/3.1+portforward.k8s.io";
/// The protocols with channels. The first is for clients that offer none.
pub(super) const CHANNELS: [&str; 2] = ["v4.channel.k8s.io", "v4.base64.channel.k8s.io"];

/// The most bytes that are read from a pod at once.
const READ_BYTES: usize = 32 * 1024;
/// The most streams that wait for their counterpart.
const MAX_HALVES: usize = 100;
/// The longest ID of a request. Clients count up from zero.
const MAX_ID_BYTES: usize = 64;

/// The pod whose ports are forwarded. The client counts as one stream, and so does each of its connections.
#[derive(Debug)]
pub(super) struct Ports {
    pub(super) pod: PodAccess,
    pub(super) clock: SharedClock,
}

/// Where data from the pod is sent.
enum Listener {
    Streams { data: Output, error: Output },
    Channel(u8, Dialect, mpsc::Sender<Message>),
}

impl Listener {
    /// Sends data; it is discarded if the client has left.
    async fn send(&self, bytes: Bytes) {
        match self {
            Self::Streams { data, .. } => drop(data.send(bytes).await),
            Self::Channel(channel, dialect, messages) => {
                drop(messages.send(dialect.write(*channel, &bytes)).await);
            }
        }
    }

    /// Tells the client that no more data follows. Returns whether the protocol can do that.
    async fn finish(&self) -> bool {
        let Self::Streams { data, error } = self else { return false };
        data.finish().await;
        error.finish().await;
        true
    }

    /// Waits until the client has left.
    async fn closed(&self) {
        match self {
            Self::Streams { data, .. } => data.closed().await,
            Self::Channel(.., messages) => messages.closed().await,
        }
    }
}

impl Ports {
    /// Serves a client with streams until it disconnects.
    pub(super) async fn serve(self, mut connection: Connection) {
        let mut halves = UnpairedStreams::default();
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                stream = connection.opened.recv() => {
                    let Some(stream) = stream else { return running.collect().await };
                    if let Some(pair) = halves.join(stream, &self.pod) {
                        running.push(self.pair(pair));
                    }
                }
                Some(()) = running.next() => {}
            }
        }
    }

    /// Serves one connection.
    async fn pair(&self, (data, error): (Data, Output)) {
        let listener = Listener::Streams { data: data.output, error: error.clone() };
        if let Err(reason) = self.forward(data.pod, data.port, data.input, &listener).await {
            error.send(reason.to_string().into()).await;
            listener.finish().await;
        }
    }

    /// Connects to a port, and transfers data until both sides have ended.
    async fn forward(
        &self,
        pod: Result<PodAccess, PodStreamError>,
        port: u16,
        input: mpsc::Receiver<Bytes>,
        listener: &Listener,
    ) -> Result<(), ContextError> {
        let connected = async { pod?.connect(port).await }.await;
        let outbound = connected
            .with_context(|| format!("error forwarding port {port} to pod {}", self.pod.name()))?;
        let (connection, _permit) = outbound.into_parts();
        let (from, to) = tokio::io::split(connection);
        let (mut output, mut input) =
            (pin!(forward_output(from, listener)), pin!(forward_input(input, to)));
        let has_sent = tokio::select! {
            has_sent = &mut input => has_sent,
            () = &mut output => {
                // The pod may still read.
                if listener.finish().await {
                    timeout(&*self.clock, CLOSE_TIMEOUT, input).await;
                }
                return Ok(());
            }
        };
        let abandoned = async {
            listener.closed().await;
            if has_sent {
                self.clock.sleep(LINGER).await;
            }
        };
        tokio::select! {
            () = output => drop(listener.finish().await),
            () = abandoned => {}
        }
        Ok(())
    }
}

async fn forward_output(mut from: ReadHalf<PodConnection>, listener: &Listener) {
    loop {
        let mut buffer = vec![0; READ_BYTES];
        match from.read(&mut buffer).await {
            Ok(length @ 1..) => buffer.truncate(length),
            // A broken connection counts as closed.
            _ => return,
        }
        listener.send(buffer.into()).await;
    }
}

/// Sends data from the client to the pod, and closes that direction. Returns whether some may still be on its way.
async fn forward_input(mut input: mpsc::Receiver<Bytes>, mut to: WriteHalf<PodConnection>) -> bool {
    let mut has_sent = false;
    while let Some(bytes) = input.recv().await {
        if to.write_all(&bytes).await.is_err() || to.flush().await.is_err() {
            return false;
        }
        has_sent = true;
    }
    to.shutdown().await.is_ok() && has_sent
}

/// The data stream of a connection. It counts as a stream of the user from its start, because it holds input.
struct Data {
    pod: Result<PodAccess, PodStreamError>,
    port: u16,
    input: mpsc::Receiver<Bytes>,
    output: Output,
}

/// Streams that wait for their counterpart, by the request ID that both have.
#[derive(Default)]
struct UnpairedStreams(BTreeMap<String, (Option<Data>, Option<Output>)>);

impl UnpairedStreams {
    /// Adds a stream; returns both if its counterpart has arrived. Invalid streams are closed.
    fn join(&mut self, stream: Stream, pod: &PodAccess) -> Option<(Data, Output)> {
        let number = stream.header("requestid").unwrap_or_default();
        let number = (number.len() <= MAX_ID_BYTES).then(|| number.to_owned())?;
        if self.0.len() >= MAX_HALVES {
            self.0.clear();
        }
        let (data, error) = self.0.entry(number.clone()).or_default();
        match stream.header("streamtype") {
            Some("data") => {
                let (port, pod) = (stream.header("port")?.parse().ok()?, pod.another());
                let input = if pod.is_ok() { stream.input } else { mpsc::channel(1).1 };
                *data = Some(Data { pod, port, input, output: stream.output });
            }
            Some("error") => *error = Some(stream.output),
            _ => return None,
        }
        if data.is_none() || error.is_none() {
            return None;
        }
        let (data, error) = self.0.remove(&number)?;
        data.zip(error)
    }
}
