//! Connections to other members.

use super::Url;
use super::socket::Bytes;
use crate::tls::ClientTls;
use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use quorate_seams::{SystemClock, timeout};
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::UnixStream;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;

/// Connects to the first of several URLs that responds. tonic requires a service for this; the
/// address that it passes is ignored.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    urls: Arc<[Url]>,
    tls: Option<Arc<ClientTls>>,
    /// Time limit for each URL, so that one that never responds leaves time for the others.
    limit: Duration,
}

impl Dialer {
    /// A dialer that has `limit` for all URLs together.
    pub(crate) fn new(urls: Vec<Url>, tls: Option<Arc<ClientTls>>, limit: Duration) -> Self {
        let count = u32::try_from(urls.len().max(1)).unwrap_or(u32::MAX);
        Self { urls: urls.into(), tls, limit: limit / count }
    }

    async fn connect(self) -> io::Result<TokioIo<Box<dyn Bytes>>> {
        let mut last = io::Error::new(io::ErrorKind::InvalidInput, "the member has no address");
        let clock = SystemClock::shared();
        for url in self.urls.iter() {
            match timeout(&*clock, self.limit, self.connect_to(url)).await {
                Some(Ok(stream)) => return Ok(TokioIo::new(stream)),
                Some(Err(error)) => last = error,
                None => last = io::ErrorKind::TimedOut.into(),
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
        let tcp = quorate_http::dial(host, port).await?;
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
        Box::pin(self.clone().connect())
    }
}
