//! A stream of HTTP/2 as a stream of bytes. One that is lost just ends: the TLS session in it tells the difference.

use super::Port;
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use h2::{RecvStream, SendStream};
use quorate_http::Io;
use std::future::{pending, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf, split};
use tokio::sync::{Notify, watch};

/// The size of the buffers on the way to the connection.
pub(super) const BUFFER_BYTES: usize = 32 << 10;

/// Serves a stream on a node.
pub(crate) type Accept = Arc<dyn Fn(Port, Box<dyn Io>) -> BoxFuture<'static, ()> + Send + Sync>;

/// Copies in both directions until both have ended. `reset` is notified if the other side gives the stream up.
pub(super) async fn copy(
    local: DuplexStream,
    mut send: SendStream<Bytes>,
    receive: RecvStream,
    reset: &Notify,
) {
    let (from, to) = split(local);
    let sent = Notify::new();
    let sending = async {
        send_all(from, &mut send).await;
        sent.notify_one();
        let _reason = poll_fn(|cx| send.poll_reset(cx)).await;
        reset.notify_one();
        pending::<()>().await;
    };
    let both = async {
        receive_all(receive, to).await;
        sent.notified().await;
    };
    futures::future::select(pin!(sending), pin!(both)).await;
}

/// `None` if the stream is lost.
async fn send_all(mut from: impl AsyncRead + Unpin, to: &mut SendStream<Bytes>) -> Option<()> {
    let mut data = BytesMut::new();
    loop {
        if data.capacity() == 0 {
            data.reserve(BUFFER_BYTES);
        }
        let length = tokio::select! {
            read = from.read_buf(&mut data) => read.ok()?,
            _ = poll_fn(|cx| to.poll_reset(cx)) => return None,
        };
        if length == 0 {
            return to.send_data(Bytes::new(), true).ok();
        }
        to.reserve_capacity(length);
        while !data.is_empty() {
            while to.capacity() == 0 {
                poll_fn(|cx| to.poll_capacity(cx)).await?.ok()?;
            }
            let piece = data.split_to(to.capacity().min(data.len()));
            to.send_data(piece.freeze(), false).ok()?;
        }
    }
}

async fn receive_all(mut from: RecvStream, mut to: impl AsyncWrite + Unpin) {
    while let Some(Ok(data)) = from.data().await
        && to.write_all(&data).await.is_ok()
    {
        // If the stream is lost, the next read says so.
        let _ = from.flow_control().release_capacity(data.len());
    }
    let _never_fails = to.shutdown().await;
}

/// A stream that reports each read on a channel, which closes when the stream is dropped.
pub(super) struct Observed<S>(S, watch::Sender<()>);

impl<S> Observed<S> {
    pub(super) fn new(stream: S) -> (Self, watch::Receiver<()>) {
        let (reads, observer) = watch::channel(());
        (Self(stream, reads), observer)
    }
}

impl<S: Io> AsyncRead for Observed<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = ready!(Pin::new(&mut self.0).poll_read(cx, buffer));
        self.1.send_replace(());
        Poll::Ready(read)
    }
}

impl<S: Io> AsyncWrite for Observed<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
