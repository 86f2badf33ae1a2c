//! Opens the connections of all HTTP clients: TCP, TLS, ALPN, and the task that runs each.
//!
//! The caller brings the stream, because some lead through a tunnel or into a pod, and sets the time limit.
//! Servers accept their connections through [`descriptors`]. Both take their settings of HTTP/2 from [`Http2Limits`].
//!
//! # Features
//!
//! - `resolver`: A stub resolver for addresses and SRV records.

pub mod descriptors;
mod dial;
mod http2_limits;
mod lookup;
mod monitored;
mod non_empty;
#[doc(hidden)]
pub mod proxy_headers;
mod redirect;
#[cfg(feature = "resolver")]
pub mod resolver;
#[doc(hidden)]
pub mod unstable;

pub use dial::{dial, dial_any};
pub use http2_limits::Http2Limits;
pub use monitored::Monitored;
pub use non_empty::NonEmptyFrames;
pub use redirect::{escape_url, resolve_location};

use hyper::body::{Body, Incoming};
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_seams::{SystemClock, Task, TaskSet, spawn};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// The limit of all headers of a message together, as in Kubernetes. A token with many groups is long.
pub const MAX_HEADER_BYTES: u32 = 1 << 20;

/// An HTTP/2 server that has been silent for this long is pinged, and has as long to answer. Its [`allowance`] is added.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// What to add to a time limit that suits a local network, for a peer with this round trip: time for TCP to repeat a
/// packet three times, but at most 15 seconds.
#[must_use]
pub fn allowance(round_trip: Duration) -> Duration {
    round_trip.saturating_mul(16).min(Duration::from_secs(15))
}

/// A byte stream to a server.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for S {}

/// The body of a request.
pub trait RequestBody:
    Body<Data: Send, Error: Into<Box<dyn Error + Send + Sync>>> + Send + Unpin + 'static
{
}
impl<B> RequestBody for B where
    B: Body<Data: Send, Error: Into<Box<dyn Error + Send + Sync>>> + Send + Unpin + 'static
{
}

/// The sending side of a connection.
#[derive(Debug)]
pub enum Sender<B> {
    /// One request at a time.
    Http1(http1::SendRequest<B>),
    /// Any number of requests at the same time.
    Http2(http2::SendRequest<B>),
}

/// An open connection.
#[derive(Debug)]
#[non_exhaustive]
pub struct Connection<B> {
    /// Sends requests.
    pub sender: Sender<B>,
    /// Does the I/O. Dropping it closes the connection and ends all requests on it. Its error also
    /// reaches those that wait for a response.
    pub task: Task<hyper::Result<()>>,
    /// How long the TLS handshake of [`Self::open`] took; otherwise zero.
    pub round_trip: Duration,
}

/// Starts TLS on a stream to a host, which is a name or an IP address.
///
/// # Errors
/// The host is neither, or the handshake failed.
pub async fn tls<S: Io>(
    stream: S,
    config: Arc<ClientConfig>,
    host: &str,
) -> io::Result<TlsStream<S>> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    TlsConnector::from(config).connect(name, stream).await
}

impl<B: RequestBody> Connection<B> {
    /// HTTP/1.1 in plain text, or with TLS to a host in the version that ALPN negotiates.
    ///
    /// # Errors
    /// A handshake failed.
    pub async fn open(
        stream: impl Io,
        secure: Option<(Arc<ClientConfig>, &str)>,
    ) -> io::Result<Self> {
        let Some((config, host)) = secure else {
            return Self::http1(stream).await.map_err(io::Error::other);
        };
        let clock = SystemClock::shared();
        let began = clock.now();
        let stream = tls(stream, config, host).await?;
        let round_trip = clock.now() - began;
        let opened = match stream.get_ref().1.alpn_protocol() {
            Some(quorate_tls::HTTP2) => Self::http2_at(stream, round_trip).await,
            _ => Self::http1(stream).await,
        };
        Ok(Self { round_trip, ..opened.map_err(io::Error::other)? })
    }

    /// HTTP/1.1, with upgrades.
    ///
    /// # Errors
    /// The handshake failed.
    pub async fn http1(stream: impl Io) -> hyper::Result<Self> {
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        Ok(Self {
            sender: Sender::Http1(sender),
            task: spawn(connection.with_upgrades()),
            round_trip: Duration::ZERO,
        })
    }

    /// HTTP/2 with prior knowledge.
    ///
    /// # Errors
    /// The handshake failed.
    pub async fn http2(stream: impl Io) -> hyper::Result<Self> {
        Self::http2_at(stream, Duration::ZERO).await
    }

    async fn http2_at(stream: impl Io, round_trip: Duration) -> hyper::Result<Self> {
        let (streams, keep_alive) = (Arc::new(TaskSet::new()), KEEP_ALIVE + allowance(round_trip));
        let (sender, connection) = Http2Limits::CLIENT
            .client(Executor(Arc::clone(&streams)))
            .keep_alive_interval(keep_alive)
            .keep_alive_timeout(keep_alive)
            .keep_alive_while_idle(true)
            .handshake(TokioIo::new(stream))
            .await?;
        let task = spawn(async move {
            // The tasks of the streams end with the connection.
            let _streams = streams;
            connection.await
        });
        Ok(Self { sender: Sender::Http2(sender), task, round_trip })
    }

    /// Sends a request, and waits for the head of the response.
    ///
    /// # Errors
    /// The connection failed.
    pub async fn send(&mut self, request: Request<B>) -> hyper::Result<Response<Incoming>> {
        match &mut self.sender {
            Sender::Http1(sender) => sender.send_request(request).await,
            Sender::Http2(sender) => sender.send_request(request).await,
        }
    }
}

/// Spawns the tasks of a connection's streams.
#[derive(Clone)]
struct Executor(Arc<TaskSet>);

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, future: F) {
        self.0.spawn(async move { drop(future.await) });
    }
}
