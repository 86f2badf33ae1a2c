//! A socket that buffers writes until its owner sends them.
//!
//! HTTP/2 is written frame by frame, and each larger frame is flushed before the next one. Every
//! write costs time in the kernel and at the receiver, so a single write for all pending frames is
//! much cheaper.
//!
//! Invariant: a write completes as soon as its bytes are in the buffer; the owner calls
//! [`Gathered::poll_send`] each time after the writer has run.

use super::Socket;
use quorate_seams::sync::Mutex;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Size limit of the buffer; further writes wait until it has been sent.
const MAX_BUFFER_BYTES: usize = 64 * 1024;
/// Initial capacity: enough for the responses to a few calls.
const INITIAL_BUFFER_BYTES: usize = 2 * 1024;

/// A buffering socket; see the module documentation. Clones share the socket.
#[derive(Debug)]
pub(super) struct Gathered<S = Socket>(Arc<Mutex<Shared<S>>>);

impl<S> Clone for Gathered<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

#[derive(Debug)]
struct Shared<S> {
    socket: S,
    /// Empty and without an allocation while there is nothing to send, because most connections are
    /// idle most of the time.
    out: Vec<u8>,
    /// Number of bytes of `out` that have been sent.
    sent: usize,
}

impl<S: AsyncWrite + Unpin> Shared<S> {
    /// Buffers as many bytes as there is room for.
    fn gather(&mut self, bytes: &[u8]) -> usize {
        let room = MAX_BUFFER_BYTES.saturating_sub(self.out.len()).min(bytes.len());
        if self.out.capacity() - self.out.len() < room {
            let whole =
                if self.out.is_empty() { room.max(INITIAL_BUFFER_BYTES) } else { MAX_BUFFER_BYTES };
            self.out.reserve_exact(whole - self.out.len());
        }
        self.out.extend_from_slice(&bytes[..room]);
        room
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.out.is_empty() {
            return Poll::Ready(Ok(()));
        }
        while self.sent < self.out.len() {
            let rest = &self.out[self.sent..];
            match ready!(Pin::new(&mut self.socket).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.sent += written,
            }
        }
        ready!(Pin::new(&mut self.socket).poll_flush(cx))?;
        (self.out, self.sent) = (Vec::new(), 0);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> Gathered<S> {
    pub(super) fn new(socket: S) -> Self {
        Self(Arc::new(Mutex::new(Shared { socket, out: Vec::new(), sent: 0 })))
    }

    /// Sends the buffered bytes.
    pub(super) fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_send(cx)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Gathered<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().socket).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Gathered<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut shared = self.0.lock();
        if shared.out.len() >= MAX_BUFFER_BYTES {
            ready!(shared.poll_send(cx))?;
        }
        Poll::Ready(Ok(pieces.iter().map(|piece| shared.gather(piece)).sum()))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The owner sends the bytes.
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut shared = self.0.lock();
        ready!(shared.poll_send(cx))?;
        Pin::new(&mut shared.socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    #[tokio::test]
    async fn writes_are_buffered_until_poll_send_or_shutdown() {
        let (near, mut far) = duplex(1 << 20);
        let gathered = Gathered::new(near);
        let mut writer = gathered.clone();
        for piece in [&b"ab"[..], b"c"] {
            writer.write_all(piece).await.unwrap();
            writer.flush().await.unwrap();
        }
        let mut read = [0; 3];
        assert!(futures::poll!(Box::pin(far.read_exact(&mut read))).is_pending());
        poll_fn(|cx| gathered.poll_send(cx)).await.unwrap();
        far.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"abc");
        writer.write_all(b"de").await.unwrap();
        writer.shutdown().await.unwrap();
        let mut rest = Vec::new();
        far.read_to_end(&mut rest).await.unwrap();
        assert_eq!(rest, b"de");
    }

    #[tokio::test]
    async fn writes_larger_than_the_buffer_arrive_whole_and_in_order() {
        let (near, mut far) = duplex(1000);
        let gathered = Gathered::new(near);
        let mut writer = gathered.clone();
        let sent: Vec<u8> = (0..300_000_u32).flat_map(u32::to_le_bytes).collect();
        let write = async {
            writer.write_all(&sent).await.unwrap();
            poll_fn(|cx| gathered.poll_send(cx)).await.unwrap();
        };
        let mut received = vec![0; sent.len()];
        let (_, read) = tokio::join!(write, far.read_exact(&mut received));
        read.unwrap();
        assert!(received == sent);
    }
}
