//! TLS for the server.
//!
//! Client certificates are not verified here, but for each request by an authenticator. An invalid certificate
//! therefore leads to a `Status` response like any other error, and a client that also has a valid token is not
//! disconnected. What TLS does verify is that the client holds the key of its certificate, which must therefore be of a
//! supported type.

use crate::access::{CertificateError, verifier};
use quorate_http::Monitored;
use quorate_seams::sync::RwLock;
use quorate_tls::{Unsupported, certificates_in_pem, certified_key};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{DistinguishedName, Error, ServerConfig, ServerConnection};
use std::fmt;
use std::io;
use std::sync::Arc;
use thiserror::Error as ThisError;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The supported protocols, the preferred one first.
const PROTOCOLS: [&[u8]; 2] = [HTTP2, b"http/1.1"];
const HTTP2: &[u8] = b"h2";
/// How much encrypted data a connection may buffer before it is sent: one record. It no longer counts as held for the
/// client.
const MAX_UNSENT_BYTES: usize = 16 * 1024;

/// Why TLS cannot be set up.
#[derive(Debug, ThisError)]
#[non_exhaustive]
pub enum TlsError {
    /// The certificate or the key of the server cannot be used.
    #[error("invalid server {what}: {reason}")]
    Server {
        /// What cannot be used.
        what: &'static str,
        /// The reason.
        reason: String,
    },
    /// The certificate authorities for clients cannot be used.
    #[error(transparent)]
    Clients(#[from] CertificateError),
    /// The program has no provider of cryptography for TLS.
    #[error(transparent)]
    Provider(Error),
}

/// The server's side of TLS 1.2 and 1.3. Clones share their certificate.
#[derive(Clone)]
pub struct ServerTls(Arc<RwLock<Arc<ServerConfig>>>);

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerTls").finish_non_exhaustive()
    }
}

impl ServerTls {
    /// With the server's certificate, followed by intermediate ones, and its key, all in PEM format. If
    /// certificate authorities for clients are given, also in PEM format, clients are asked for a
    /// certificate, which is optional. [`Certificates`](crate::access::Certificates) authenticates users by
    /// them.
    ///
    /// # Errors
    /// One of these cannot be read, the key does not belong to the certificate, or the program has no TLS provider.
    pub fn new(
        certificates: &[u8],
        key: &[u8],
        client_authorities: Option<&[u8]>,
    ) -> Result<Self, TlsError> {
        let fault = |what: &'static str| move |reason: String| TlsError::Server { what, reason };
        let provider = quorate_tls::provider().map_err(TlsError::Provider)?;
        let chain = certificates_in_pem(certificates);
        let chain = chain.map_err(|error| fault("certificate")(error.to_string()))?;
        let key = certified_key(chain, key, &provider);
        let key = key.map_err(|error| fault("key")(error.to_string()))?;
        let builder = quorate_tls::server_builder()
            .map_err(|error| fault("TLS version")(error.to_string()))?;
        let builder = match client_authorities {
            None => builder.with_no_client_auth(),
            Some(authorities) => builder.with_client_cert_verifier(Arc::new(
                AcceptAnyClientCertificate(verifier(authorities)?),
            )),
        };
        let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
        config.alpn_protocols = PROTOCOLS.iter().map(|name| name.to_vec()).collect();
        Ok(Self(Arc::new(RwLock::new(Arc::new(config)))))
    }

    /// Uses the certificate and settings of `next` for new connections, also in servers that already run.
    pub fn replace(&self, next: &Self) {
        let next = next.config();
        *self.0.write() = next;
    }

    fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0.read())
    }

    /// Performs the handshake.
    pub(crate) async fn accept(&self, stream: Monitored) -> io::Result<TlsStream<Monitored>> {
        let accepted = TlsAcceptor::from(self.config()).accept_with(stream, bound).await;
        accepted.inspect_err(|error| {
            let error = error.get_ref().and_then(|error| error.downcast_ref::<Error>());
            if let Some(cause) = error.and_then(Unsupported::in_error) {
                tracing::warn!(%cause, "refused the certificate of a client");
            }
        })
    }
}

/// Limits the buffer: there may be thousands of connections whose clients do not read.
fn bound(connection: &mut ServerConnection) {
    connection.set_buffer_limit(Some(MAX_UNSENT_BYTES));
}

/// The client's certificates.
pub(crate) fn peer_certificates(stream: &TlsStream<Monitored>) -> Arc<[CertificateDer<'static>]> {
    stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec().into()
}

/// Whether the connection uses HTTP/2.
pub(crate) fn is_http2(stream: &TlsStream<Monitored>) -> bool {
    stream.get_ref().1.alpn_protocol() == Some(HTTP2)
}

/// Accepts any client certificate. It only checks that the client holds the certificate's key.
#[derive(Debug)]
struct AcceptAnyClientCertificate(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for AcceptAnyClientCertificate {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // The certificate is verified for every request.
        Ok(ClientCertVerified::assertion())
    }

    quorate_tls::signature_methods!(@clients);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::Authority;
    use quorate_seams::{Clock, ManualClock};
    use std::io::Write;

    #[test]
    fn the_tls_send_buffer_is_bounded() {
        let now = ManualClock::new().wall();
        let authority = Authority::create("test", now).unwrap();
        let pair = authority.server(&["localhost".to_owned()], now).unwrap();
        let tls = ServerTls::new(pair.certificate.as_bytes(), pair.key.as_bytes(), None).unwrap();
        let mut connection = ServerConnection::new(tls.config()).unwrap();
        bound(&mut connection);
        assert_eq!(
            connection.writer().write(&[0; 4 * MAX_UNSENT_BYTES]).unwrap(),
            MAX_UNSENT_BYTES
        );
    }
}
