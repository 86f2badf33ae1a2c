//! TLS connections to servers with a trusted certificate.

use quorate_http::Io;
use quorate_tls::Verifier;
use rustls::ClientConfig;
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::client::TlsStream;

/// The certificate authorities to trust.
#[derive(Clone)]
pub struct Trust(Arc<ClientConfig>);

impl Trust {
    /// Trusts the system's authorities, or those that `SSL_CERT_FILE` and `SSL_CERT_DIR` name.
    ///
    /// # Errors
    /// None is found.
    pub fn of_system() -> io::Result<Self> {
        Self::with(Verifier::of_system()?)
    }

    /// Trusts the authorities in a PEM file.
    ///
    /// # Errors
    /// The file cannot be read, or contains no certificate.
    pub fn of_file(path: &Path) -> io::Result<Self> {
        Self::with(Verifier::of_file(path)?)
    }

    fn with(verifier: Verifier) -> io::Result<Self> {
        let verifier = Arc::new(verifier);
        Ok(Self(Arc::new(quorate_tls::client_config(verifier, &[]).map_err(io::Error::other)?)))
    }

    /// Performs a TLS handshake over any stream, such as a tunnel, and verifies the server's identity.
    pub(crate) async fn handshake<S: Io>(&self, host: &str, stream: S) -> io::Result<TlsStream<S>> {
        quorate_http::tls(stream, Arc::clone(&self.0), host).await
    }
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trust")
    }
}
