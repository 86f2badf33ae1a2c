//! A connection over any kind of socket, which ends when the server stops.
//!
//! Each connection is served in its own task, which outlives the accepting one. Stopping the server
//! sends a shared signal, which makes every read and write of every connection fail.

use super::authority::AuthorityRewriter;
use futures::FutureExt;
use futures::future::{BoxFuture, select};
use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tonic::transport::server::Connected;

/// A byte stream in both directions: TCP or a Unix socket, with or without TLS.
pub(crate) trait Bytes: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Bytes for T {}

/// The client of an accepted connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Caller {
    /// Its address; `None` on a Unix socket.
    pub addr: Option<SocketAddr>,
    /// Whether the connection is encrypted.
    pub secure: bool,
    /// The common name in its verified certificate. `None` without a certificate; empty if the
    /// certificate has no common name.
    pub common_name: Option<String>,
}

/// An accepted connection. It ends when the shared signal is sent or its sender is dropped.
pub struct Socket {
    stream: Box<dyn Bytes>,
    caller: Caller,
    ended: BoxFuture<'static, ()>,
    over: bool,
    /// Set until the first headers of the connection have been rewritten.
    rewriting: Option<Rewriting>,
}

/// State for rewriting the first bytes of a connection.
#[derive(Debug, Default)]
struct Rewriting {
    rewriter: AuthorityRewriter,
    /// Bytes that can be passed on and have not been read yet.
    ready: VecDeque<u8>,
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").field("caller", &self.caller).finish_non_exhaustive()
    }
}

impl Socket {
    pub(crate) fn new(
        stream: Box<dyn Bytes>,
        caller: Caller,
        mut alive: watch::Receiver<()>,
    ) -> Self {
        // A change is the signal; an error means that the server was dropped.
        let ended = async move { drop(alive.changed().await) }.boxed();
        Self { stream, caller, ended, over: false, rewriting: None }
    }

    /// Also ends when this future completes.
    pub(crate) fn until(mut self, end: impl Future<Output = ()> + Send + 'static) -> Self {
        self.ended = select(self.ended, end.boxed()).map(drop).boxed();
        self
    }

    /// Accepts any text as the `:authority`, see [`AuthorityRewriter`].
    pub(crate) fn rewrites_authority(mut self) -> Self {
        self.rewriting = Some(Rewriting::default());
        self
    }

    /// Reads through the rewriter.
    fn poll_rewritten(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            let Some(Rewriting { rewriter, ready }) = &mut self.rewriting else {
                return Pin::new(&mut self.stream).poll_read(cx, buf);
            };
            if !ready.is_empty() {
                let count = ready.len().min(buf.remaining());
                buf.put_slice(&ready.drain(..count).collect::<Vec<_>>());
                return Poll::Ready(Ok(()));
            }
            if rewriter.is_done() {
                self.rewriting = None;
                continue;
            }
            let mut space = [0; 2048];
            let mut read = ReadBuf::new(&mut space);
            std::task::ready!(Pin::new(&mut self.stream).poll_read(cx, &mut read))?;
            ready.extend(match read.filled() {
                [] => rewriter.release(Vec::new()),
                bytes => rewriter.pass(bytes),
            });
        }
    }

    fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if !self.over && self.ended.poll_unpin(cx).is_ready() {
            self.over = true;
        }
        if self.over { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    /// Writes or flushes. All connections share the signal, so it is checked only if the operation
    /// has to wait; otherwise the next read checks it.
    fn write<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut Box<dyn Bytes>>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let polled = write(Pin::new(&mut self.stream), cx);
        if polled.is_pending() || self.over {
            self.check(cx)?;
        }
        polled
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(cx)?;
        self.poll_rewritten(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.write(cx, |stream, cx| stream.poll_write(cx, buf))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.write(cx, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.write(cx, |stream, cx| stream.poll_write_vectored(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

impl Connected for Socket {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}
