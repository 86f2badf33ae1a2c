//! Connections to other members.

use super::socket::Bytes;
use super::{Liveness, Url};
use crate::tls::ClientTls;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use hyper_util::rt::TokioIo;
use quorate_seams::{SystemClock, timeout};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::UnixStream;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;

/// While no attempt has an answer, another one starts this often. TCP would wait longer and longer.
const REDIAL: Duration = Duration::from_secs(1);

/// Connects to the first of several URLs that responds. tonic requires a service for this; the
/// address that it passes is ignored.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    urls: Arc<[Url]>,
    tls: Option<Arc<ClientTls>>,
    limit: Duration,
    liveness: Option<Liveness>,
}

impl Dialer {
    /// A dialer that has `limit` for all URLs together.
    pub(crate) fn new(urls: Vec<Url>, tls: Option<Arc<ClientTls>>, limit: Duration) -> Self {
        Self { urls: urls.into(), tls, limit, liveness: None }
    }

    /// Its connections fail once they are found dead.
    pub(crate) fn watched(self, liveness: Liveness) -> Self {
        Self { liveness: Some(liveness), ..self }
    }

    pub(crate) fn limit(&self) -> Duration {
        self.limit
    }

    pub(crate) async fn connect(&self) -> io::Result<Box<dyn Bytes>> {
        let connected = timeout(&*SystemClock::shared(), self.limit, self.race()).await;
        let stream = connected.ok_or_else(|| self.timed_out())??;
        let Some(liveness) = &self.liveness else { return Ok(stream) };
        Ok(liveness.watch(stream, Self { liveness: None, ..self.clone() }))
    }

    fn timed_out(&self) -> io::Error {
        let mut hosts = self.urls.iter().filter_map(|url| Some(url.host_and_port()?.0));
        match hosts.find(|host| quorate_http::unstable::awaits_lookup(host)) {
            Some(host) => io::Error::new(
                io::ErrorKind::TimedOut,
                format!("the lookup of {host} has no answer yet: check the name servers"),
            ),
            None => io::ErrorKind::TimedOut.into(),
        }
    }

    /// Tries the URLs in turn, without giving up the earlier attempts, until each has failed.
    async fn race(&self) -> io::Result<Box<dyn Bytes>> {
        let mut last = io::Error::new(io::ErrorKind::InvalidInput, "the member has no address");
        let (clock, mut attempts) = (SystemClock::shared(), FuturesUnordered::new());
        let pause = REDIAL.min(self.limit / u32::try_from(self.urls.len() + 1).unwrap_or(u32::MAX));
        let mut left: VecDeque<usize> = (0..self.urls.len()).collect();
        while let Some(&at) = left.front() {
            left.rotate_left(1);
            attempts.push(async move { (at, self.connect_to(&self.urls[at]).await) });
            match timeout(&*clock, pause, attempts.next()).await.flatten() {
                Some((_, Ok(stream))) => return Ok(stream),
                Some((failed, Err(error))) => {
                    left.retain(|at| *at != failed);
                    last = error;
                }
                None => {}
            }
        }
        Err(last)
    }

    async fn connect_to(&self, url: &Url) -> io::Result<Box<dyn Bytes>> {
        let Some(tls) = self.tls.as_ref().filter(|tls| tls.fallback.is_some()) else {
            return self.open(url, url.is_secure()).await;
        };
        match self.open(url, true).await {
            Err(_) if tls.falls_back() => self.open(url, false).await,
            opened => opened,
        }
    }

    async fn open(&self, url: &Url, secure: bool) -> io::Result<Box<dyn Bytes>> {
        if let Some(path) = url.path() {
            let unix = UnixStream::connect(path).await?;
            return if secure {
                self.tls()?.connect("localhost", url, unix).await
            } else {
                Ok(Box::new(unix))
            };
        }
        let (host, port) = url.host_and_port().ok_or(io::ErrorKind::InvalidInput)?;
        let tcp =
            quorate_http::dial_any(quorate_http::unstable::look_up_peer(host, port).await?).await?;
        // Ends the connection once nothing that was sent arrives, however much waits to be sent.
        #[cfg(target_os = "linux")]
        if let Err(error) =
            socket2::SockRef::from(&tcp).set_tcp_user_timeout(Some(self.limit.saturating_mul(2)))
        {
            tracing::debug!(%error, "only pings will notice a dead connection");
        }
        if secure { self.tls()?.connect(host, url, tcp).await } else { Ok(Box::new(tcp)) }
    }

    fn tls(&self) -> io::Result<&ClientTls> {
        self.tls.as_deref().ok_or_else(|| {
            io::Error::new(io::ErrorKind::Unsupported, "TLS between members is not configured")
        })
    }
}

impl Service<Uri> for Dialer {
    type Response = TokioIo<Box<dyn Bytes>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let dialer = self.clone();
        Box::pin(async move { dialer.connect().await.map(TokioIo::new) })
    }
}
