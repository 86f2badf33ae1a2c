//! TLS connections to servers with a trusted certificate.

use quorate_http::Io;
use rustls::{ClientConfig, RootCertStore};
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

/// The certificate authorities to trust.
#[derive(Clone)]
pub struct Trust(Arc<ClientConfig>);

impl Trust {
    /// Trusts the system's authorities, or those in the file that `SSL_CERT_FILE` names.
    ///
    /// # Errors
    /// There is no such file, or it contains no certificate.
    pub fn of_system() -> io::Result<Self> {
        Self::with(quorate_tls::system_roots()?)
    }

    /// Trusts the authorities in a PEM file.
    ///
    /// # Errors
    /// The file cannot be read, or contains no certificate.
    pub fn of_file(path: &Path) -> io::Result<Self> {
        Self::with(quorate_tls::roots_in(path)?)
    }

    fn with(roots: RootCertStore) -> io::Result<Self> {
        let verifier = quorate_tls::server_verifier(roots).map_err(io::Error::other)?;
        Ok(Self(Arc::new(quorate_tls::client_config(verifier, &[]).map_err(io::Error::other)?)))
    }

    /// Performs a TLS handshake and verifies the server's identity.
    ///
    /// # Errors
    /// The server's certificate is not valid for this host, or the connection failed.
    pub async fn shake(&self, host: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        self.shake_over(host, stream).await
    }

    /// The same over any stream, such as a tunnel.
    pub(crate) async fn shake_over<S: Io>(
        &self,
        host: &str,
        stream: S,
    ) -> io::Result<TlsStream<S>> {
        quorate_http::tls(stream, Arc::clone(&self.0), host).await
    }
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trust")
    }
}
