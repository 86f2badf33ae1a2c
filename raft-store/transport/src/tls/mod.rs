//! TLS for members and clients, with the same configuration as in etcd.
//!
//! Invariants: certificates, keys and revocation lists are read from their files at every handshake,
//! so new ones are used without a restart. If a client certificate is required, it is verified
//! against the trusted authorities, the revocation list and the allowed names, and refused if any of
//! these checks fails.

mod authority;
mod authority_key;
mod ciphers;
mod fallback;
mod files;
mod options;
mod self_signed;
mod verify;

pub use authority::PeerAuthority;
pub use authority_key::{AuthorityKey, NoCommonKey};
pub use fallback::PlaintextFallback;
pub use options::{TlsError, TlsOptions, TlsVersion};
pub use self_signed::self_signed;

use crate::net::{Bytes, Caller, Socket, Url};
use quorate_seams::sync::Mutex;
use quorate_tls::Unsupported;
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError, ClientConfig, Error, ServerConfig};
use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The server side of TLS.
#[derive(Clone)]
pub struct ServerTls {
    config: Arc<Mutex<Arc<ServerConfig>>>,
    pub(crate) fallback: Option<PlaintextFallback>,
}

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerTls").finish_non_exhaustive()
    }
}

impl ServerTls {
    fn new(config: ServerConfig) -> Self {
        Self { config: Arc::new(Mutex::new(Arc::new(config))), fallback: None }
    }

    /// Also accepts connections without TLS, for as long as this setting allows them.
    #[must_use]
    pub fn with_fallback(self, fallback: PlaintextFallback) -> Self {
        Self { fallback: Some(fallback), ..self }
    }

    /// Uses the certificate and the authorities of another configuration for new connections, also in all clones.
    pub fn replace(&self, other: &Self) {
        let config = Arc::clone(&other.config.lock());
        *self.config.lock() = config;
    }

    /// Performs the handshake; returns the encrypted stream and the common name of the client's
    /// certificate.
    pub(crate) async fn accept(
        &self,
        stream: impl Bytes + 'static,
    ) -> io::Result<(Box<dyn Bytes>, Option<String>)> {
        let config = Arc::clone(&self.config.lock());
        let stream = TlsAcceptor::from(config).accept(stream).await?;
        let shown = stream.get_ref().1.peer_certificates().and_then(|all| all.first());
        let name = shown.map(|certificate| verify::common_name(certificate));
        Ok((Box::new(stream), name))
    }
}

/// The client side of TLS.
#[derive(Clone)]
pub struct ClientTls {
    config: Arc<Mutex<Arc<ClientConfig>>>,
    /// The name that servers' certificates must have in place of their host.
    server_name: Option<&'static str>,
    /// If set, the scheme of a URL does not decide on TLS.
    pub(crate) fallback: Option<PlaintextFallback>,
    /// On a shared port, the signal that ends the connections which are open at that time.
    disconnect: Option<watch::Sender<()>>,
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientTls").finish_non_exhaustive()
    }
}

impl ClientTls {
    fn new(config: ClientConfig) -> Self {
        Self {
            config: Arc::new(Mutex::new(Arc::new(config))),
            server_name: None,
            fallback: None,
            disconnect: None,
        }
    }

    /// The client side of a shared port, which uses TLS for every address.
    pub(crate) fn of_shared_port(config: ClientConfig, disconnect: watch::Sender<()>) -> Self {
        Self {
            server_name: Some(PeerAuthority::PEER_NAME),
            fallback: Some(PlaintextFallback::new(false)),
            disconnect: Some(disconnect),
            ..Self::new(config)
        }
    }

    /// Uses TLS for every address, also for one that was recorded before the cluster turned TLS on. If that fails, it
    /// connects without, for as long as this setting allows it.
    #[must_use]
    pub fn with_fallback(self, fallback: PlaintextFallback) -> Self {
        Self { fallback: Some(fallback), ..self }
    }

    /// Uses the certificate and the authorities of another configuration for new connections, also in all clones.
    pub fn replace(&self, other: &Self) {
        let config = Arc::clone(&other.config.lock());
        *self.config.lock() = config;
    }

    /// Whether a connection may go without TLS now.
    pub(crate) fn falls_back(&self) -> bool {
        self.fallback.as_ref().is_some_and(PlaintextFallback::is_allowed)
    }

    /// Performs the handshake with a server.
    pub(crate) async fn connect(
        &self,
        host: &str,
        url: &Url,
        stream: impl Bytes + 'static,
    ) -> io::Result<Box<dyn Bytes>> {
        let name = ServerName::try_from(self.server_name.unwrap_or(host).to_owned())
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        // Subscribing first means that no connection with a replaced configuration misses the signal.
        let disconnect = self.disconnect.as_ref().map(watch::Sender::subscribe);
        let config = Arc::clone(&self.config.lock());
        let connected = TlsConnector::from(config).connect(name, stream).await;
        match connected {
            Ok(stream) => {
                let stream = Box::new(AlertLogger { stream: Box::new(stream), url: url.clone() });
                match disconnect {
                    Some(signal) => Ok(Box::new(Socket::new(stream, Caller::default(), signal))),
                    None => Ok(stream),
                }
            }
            Err(error) if self.disconnect.is_some() => Err(authority_key::explain(error)),
            Err(error) if self.falls_back() => Err(error),
            Err(error) => {
                tracing::warn!(to = %url, error = %error_text(&error), "a TLS connection was refused");
                Err(error)
            }
        }
    }
}

/// A connection that logs TLS alerts. The server may refuse the client's certificate after the
/// handshake, and no layer above this one would log the reason.
struct AlertLogger {
    stream: Box<dyn Bytes>,
    url: Url,
}

impl AsyncRead for AlertLogger {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if let Poll::Ready(Err(error)) = &read
            && tls_error(error).is_some()
        {
            tracing::warn!(to = %self.url, error = %error_text(error), "a TLS connection was refused");
        }
        read
    }
}

impl AsyncWrite for AlertLogger {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

pub(crate) fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// The text that etcd logs for an error, which users search for.
pub(crate) fn error_text(error: &io::Error) -> String {
    match tls_error(error) {
        Some(Error::AlertReceived(alert)) => format!("remote error: tls: {}", alert_text(*alert)),
        Some(Error::InvalidCertificate(CertificateError::NotValidForName)) => {
            "client certificate authentication failed".to_owned()
        }
        Some(other) => match Unsupported::in_error(other) {
            Some(cause) => format!("tls: failed to verify certificate: {cause}"),
            None => format!("tls: {other}"),
        },
        None => error.to_string(),
    }
}

fn alert_text(alert: AlertDescription) -> String {
    let words = match alert {
        AlertDescription::BadCertificate => "bad certificate",
        AlertDescription::UnsupportedCertificate => "unsupported certificate",
        AlertDescription::CertificateRevoked => "revoked certificate",
        AlertDescription::CertificateExpired => "expired certificate",
        AlertDescription::CertificateUnknown => "unknown certificate",
        AlertDescription::UnknownCA => "unknown certificate authority",
        AlertDescription::AccessDenied => "access denied",
        AlertDescription::CertificateRequired => "certificate required",
        AlertDescription::HandshakeFailure => "handshake failure",
        AlertDescription::ProtocolVersion => "protocol version not supported",
        other => return format!("{other:?}"),
    };
    words.to_owned()
}

#[cfg(test)]
mod tests;
