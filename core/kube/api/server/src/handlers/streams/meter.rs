//! Counts the memory of long WebSocket messages as further streams of their user. A message is held until it is complete,
//! and its buffer until the connection ends.

use crate::protocol::flow_control::{StreamPermit, StreamShare};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// How much of a message counts as one stream.
const BYTES_PER_STREAM: usize = 256 << 10;

/// A connection that fails if its incomplete message is longer than the user's share of streams allows.
#[derive(Debug)]
pub(super) struct Meter<T> {
    io: T,
    /// What was read since the last complete message. Whoever takes that resets it.
    pub(super) incomplete: Arc<AtomicUsize>,
    /// `None` if the client has no reason to send long messages.
    share: Option<StreamShare>,
    permits: Vec<StreamPermit>,
}

impl<T> Meter<T> {
    pub(super) fn new(io: T, share: Option<StreamShare>) -> Self {
        Self { io, incomplete: Arc::default(), share, permits: Vec::new() }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Meter<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.permits.len() < self.incomplete.load(Ordering::Relaxed) / BYTES_PER_STREAM {
            let share = self.share.as_ref().ok_or_else(|| io::Error::other("message too long"))?;
            let permit = share.acquire().map_err(|refusal| {
                tracing::warn!(%refusal, "closed a connection to a pod because of a long message");
                io::Error::other(refusal)
            })?;
            self.permits.push(permit);
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, buffer))?;
        self.incomplete.fetch_add(buffer.filled().len() - before, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Meter<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
