//! The bytes of an upgraded connection, either plain or within WebSocket messages.

use super::upgrade::Io;
use super::websocket::{Socket, pieces};
use bytes::Bytes;
use futures::future::ready;
use futures::sink::{Sink, SinkExt, unfold as sink};
use futures::stream::{BoxStream, StreamExt, iter, unfold};
use std::io;
use std::pin::Pin;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_tungstenite::tungstenite::Message;

/// The most bytes in one read.
const READ_BYTES: usize = 16 * 1024;

/// Both directions of a connection.
pub(super) struct Link {
    /// Ends when the connection does.
    pub(super) incoming: BoxStream<'static, Bytes>,
    pub(super) outgoing: Pin<Box<dyn Sink<Bytes, Error = io::Error> + Send>>,
}

impl Link {
    /// The plain connection.
    pub(super) fn plain(io: Io) -> Self {
        let (reader, writer) = tokio::io::split(io);
        let incoming = unfold(reader, |mut reader| async move {
            let mut buffer = vec![0; READ_BYTES];
            // A broken connection counts as closed.
            let length = reader.read(&mut buffer).await.ok().filter(|length| *length > 0)?;
            buffer.truncate(length);
            Some((Bytes::from(buffer), reader))
        });
        let outgoing = sink(writer, |mut writer, bytes: Bytes| async move {
            writer.write_all(&bytes).await?;
            writer.flush().await?;
            Ok(writer)
        });
        Self { incoming: incoming.boxed(), outgoing: Box::pin(outgoing) }
    }

    /// A connection within binary WebSocket messages, whose boundaries do not matter.
    pub(super) fn tunnelled(socket: Socket) -> Self {
        let (outgoing, incoming) = socket;
        let incoming = incoming.take_while(|message| ready(message.is_ok()));
        let incoming = incoming.filter_map(|message| {
            ready(match message {
                Ok(Message::Binary(bytes)) => Some(bytes),
                _ => None,
            })
        });
        let incoming = incoming.flat_map(|bytes| iter(pieces(bytes)));
        let outgoing = outgoing.sink_map_err(io::Error::other);
        let outgoing = outgoing.with(|bytes: Bytes| ready(Ok(Message::Binary(bytes))));
        Self { incoming: incoming.boxed(), outgoing: Box::pin(outgoing) }
    }
}
