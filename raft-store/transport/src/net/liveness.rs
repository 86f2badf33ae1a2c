//! Closes a connection that is dead although its other end is alive, as after a firewall or NAT has lost its table.
//!
//! Silence alone does not tell such a connection from one to a busy or distant process, so time limits for pings are
//! long. But a new connection would be just as slow as that one. So when a ping is late, another connection is opened
//! for comparison, and the silent one is closed if that works.
//!
//! Invariants: a connection stays open while bytes arrive on it, while no other one can be opened, and while its ping
//! may be waiting behind a large request. Silence is counted in ticks, so a pause of this process adds nothing to it.

use super::Dialer;
use super::socket::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_seams::SharedClock;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::sync::Notify;

const TICK: Duration = Duration::from_millis(250);
/// After this time, a ping is late. It has as long again once a new connection works: together, that is enough for TCP
/// to repeat a lost packet twice.
const PING_PATIENCE: Duration = Duration::from_millis(500);
/// The pause after a new connection has failed.
const COMPARE_INTERVAL: Duration = Duration::from_secs(1);
/// Smaller requests hold up no ping for long without being answered themselves.
const LARGE_REQUEST_BYTES: usize = 4096;
/// What an upload moves at least in a tick: an eighth of 1 Mbit/s.
const BYTES_PER_TICK: usize = 4096;
/// A client's preface and empty settings, which every server of HTTP/2 answers (RFC 9113, section 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// What a client shares with the watchdog of its connection. Clones share it.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Liveness(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    clock: SharedClock,
    /// Time without traffic after which a ping is sent.
    ping_interval: Duration,
    /// Whether the client pings by itself, even while it has no calls.
    pings_itself: bool,
    open_calls: AtomicUsize,
    /// The bytes of the large requests that have no answer yet.
    uploading: AtomicUsize,
    is_suspect: AtomicBool,
    has_dead_sibling: AtomicBool,
    first_call: Notify,
    ping_wanted: Notify,
}

/// Counts a call as open, until it is dropped.
#[doc(hidden)]
#[derive(Debug)]
pub struct OpenCall {
    shared: Arc<Shared>,
    uploading: usize,
}

impl Liveness {
    /// For a client that pings after this time without traffic.
    pub(crate) fn with_periodic_pings(clock: SharedClock, ping_interval: Duration) -> Self {
        Self::new(clock, ping_interval, true)
    }

    /// For a client that pings when [`Self::ping_wanted`] returns: after this time without traffic, if a call is open.
    #[must_use]
    pub fn with_pings_on_demand(clock: SharedClock, ping_interval: Duration) -> Self {
        Self::new(clock, ping_interval, false)
    }

    fn new(clock: SharedClock, ping_interval: Duration, pings_itself: bool) -> Self {
        Self(Arc::new(Shared {
            clock,
            ping_interval,
            pings_itself,
            open_calls: AtomicUsize::new(0),
            uploading: AtomicUsize::new(0),
            is_suspect: AtomicBool::new(false),
            has_dead_sibling: AtomicBool::new(false),
            first_call: Notify::new(),
            ping_wanted: Notify::new(),
        }))
    }

    /// Notes a call whose request has so many bytes.
    #[must_use]
    pub fn begin_call(&self, bytes: usize) -> OpenCall {
        if self.0.open_calls.fetch_add(1, Relaxed) == 0 && !self.0.pings_itself {
            self.0.first_call.notify_one();
        }
        let uploading = if bytes < LARGE_REQUEST_BYTES { 0 } else { bytes };
        self.0.uploading.fetch_add(uploading, Relaxed);
        OpenCall { shared: Arc::clone(&self.0), uploading }
    }

    /// Waits until the client has to send something that is answered at once.
    pub async fn ping_wanted(&self) {
        self.0.ping_wanted.notified().await;
    }

    /// Whether new calls had better use a new connection, while this one is given time for an upload.
    #[must_use]
    pub fn is_suspect(&self) -> bool {
        self.0.is_suspect.load(Relaxed)
    }

    /// Notes that another connection to the same process has failed, so that an upload no longer explains silence.
    pub(crate) fn note_dead_sibling(&self) {
        self.0.has_dead_sibling.store(true, Relaxed);
    }

    /// Makes a connection fail once it is found dead. The dialer opens those for comparison.
    pub(crate) fn watch(&self, stream: Box<dyn Bytes>, dialer: Dialer) -> Box<dyn Bytes> {
        let has_read = Arc::new(AtomicBool::new(false));
        let shared = Arc::clone(&self.0);
        let watchdog = Watchdog { shared, dialer, has_read: Arc::clone(&has_read) };
        Box::new(Watched { stream, has_read, death: Some(watchdog.run().boxed()) })
    }
}

impl OpenCall {
    /// Notes that the request has arrived.
    pub fn answered(&mut self) {
        self.shared.uploading.fetch_sub(std::mem::take(&mut self.uploading), Relaxed);
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.answered();
        self.shared.open_calls.fetch_sub(1, Relaxed);
    }
}

struct Watchdog {
    shared: Arc<Shared>,
    dialer: Dialer,
    has_read: Arc<AtomicBool>,
}

impl Watchdog {
    /// Returns when the connection is dead.
    async fn run(self) {
        let shared = &*self.shared;
        loop {
            while !shared.pings_itself && shared.open_calls.load(Relaxed) == 0 {
                shared.first_call.notified().await;
            }
            self.has_read.store(false, Relaxed);
            if self.is_dead().await {
                return;
            }
        }
    }

    /// Follows one period of silence. Returns `false` as soon as that ends.
    async fn is_dead(&self) -> bool {
        let shared = &*self.shared;
        if !self.stays_silent(shared.ping_interval).await {
            return false;
        }
        if !shared.pings_itself {
            if shared.open_calls.load(Relaxed) == 0 {
                return false;
            }
            shared.ping_wanted.notify_one();
        }
        // Later requests are behind the ping.
        let upload_ticks = shared.uploading.load(Relaxed) / BYTES_PER_TICK;
        if !self.stays_silent(PING_PATIENCE).await {
            return false;
        }
        let took = tokio::select! {
            biased;
            _ = self.stays_silent(Duration::MAX) => return false,
            took = self.open_another() => took,
        };
        if !self.stays_silent(took.max(PING_PATIENCE)).await {
            return false;
        }
        shared.is_suspect.store(true, Relaxed);
        for _ in 0..upload_ticks {
            if shared.has_dead_sibling.load(Relaxed) {
                break;
            }
            if !self.stays_silent(TICK).await {
                return false;
            }
        }
        true
    }

    async fn stays_silent(&self, mut time: Duration) -> bool {
        while !time.is_zero() {
            self.shared.clock.tick(TICK).await;
            if self.has_read.load(Relaxed) {
                return false;
            }
            time = time.saturating_sub(TICK);
        }
        true
    }

    /// Waits until the other process answers on a new connection, and returns how long that attempt took.
    async fn open_another(&self) -> Duration {
        let clock = &self.shared.clock;
        loop {
            let began = clock.now();
            // The kernel accepts connections for a process that hangs, so it takes an answer.
            let greeted = async {
                let mut stream = self.dialer.connect().await?;
                stream.write_all(PREFACE).await?;
                stream.flush().await?;
                stream.read_u8().await
            };
            let limit = self.dialer.limit();
            if let Some(Ok(_)) = quorate_seams::timeout(&**clock, limit, greeted).await {
                return clock.now() - began;
            }
            clock.sleep(COMPARE_INTERVAL).await;
        }
    }
}

struct Watched {
    stream: Box<dyn Bytes>,
    has_read: Arc<AtomicBool>,
    /// `None` once the connection is dead.
    death: Option<BoxFuture<'static, ()>>,
}

impl Watched {
    /// Passes on the outcome of a read or write. One that has to wait fails if the connection is dead.
    fn checked<T>(
        &mut self,
        cx: &mut Context<'_>,
        outcome: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            return outcome;
        }
        if let Some(death) = &mut self.death {
            std::task::ready!(death.poll_unpin(cx));
            self.death = None;
        }
        let reason =
            "the connection is silent although a new one works: a firewall may have forgotten it";
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, reason)))
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if read.is_ready() {
            self.has_read.store(true, Relaxed);
        }
        self.checked(cx, read)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, data);
        self.checked(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, data);
        self.checked(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        self.checked(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let closed = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.checked(cx, closed)
    }
}
