//! Certificate verifiers, and the methods that all of them have in common.

use crate::provider;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{Error, RootCertStore};
use std::sync::Arc;

/// Implements the three methods with which a `ServerCertVerifier` or `ClientCertVerifier` checks
/// that the peer holds the key of its certificate. They use [`provider`](crate::provider), or the
/// provider in the named field. A verifier of clients with certificates from elsewhere passes `@clients`.
#[macro_export]
macro_rules! signature_methods {
    () => { $crate::signature_methods!(@with _this $crate::provider()); };
    ($field:tt) => { $crate::signature_methods!(@with this this.$field); };
    (@clients) => {
        $crate::signature_methods!(@verify verify_tls12_signature _this $crate::provider());
        $crate::signature_methods!(@verify verify_tls13_signature _this $crate::provider());
        fn supported_verify_schemes(&self) -> Vec<::rustls::SignatureScheme> {
            $crate::client_schemes()
        }
    };
    (@with $this:ident $provider:expr) => {
        $crate::signature_methods!(@verify verify_tls12_signature $this $provider);
        $crate::signature_methods!(@verify verify_tls13_signature $this $provider);
        fn supported_verify_schemes(&self) -> Vec<::rustls::SignatureScheme> {
            let $this = self;
            $provider.signature_verification_algorithms.supported_schemes()
        }
    };
    (@verify $method:ident $this:ident $provider:expr) => {
        fn $method(
            &self,
            message: &[u8],
            certificate: &::rustls::pki_types::CertificateDer<'_>,
            signed: &::rustls::DigitallySignedStruct,
        ) -> Result<::rustls::client::danger::HandshakeSignatureValid, ::rustls::Error> {
            let $this = self;
            let algorithms = $provider.signature_verification_algorithms;
            $crate::verify_handshake(certificate, |certificate| {
                ::rustls::crypto::$method(message, certificate, signed, &algorithms)
            })
        }
    };
}

/// Accepts servers whose certificate chains to one of these authorities and has the server's name, by the
/// strict rules of rustls. For certificates that people make, see [`server_verifier`](crate::server_verifier).
///
/// # Errors
/// There is no authority.
pub fn ca_verifier(roots: RootCertStore) -> Result<Arc<WebPkiServerVerifier>, Error> {
    let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build();
    verifier.map_err(|error| Error::General(error.to_string()))
}

/// Accepts any certificate whose private key the server holds. The connection is encrypted, but the server is not
/// authenticated: anybody could be at the other end.
#[derive(Debug)]
pub struct AnyServer(Arc<CryptoProvider>);

impl AnyServer {
    /// Checks the server's signatures with this provider.
    #[must_use]
    pub fn new(provider: Arc<CryptoProvider>) -> Self {
        Self(provider)
    }
}

impl Default for AnyServer {
    fn default() -> Self {
        Self(provider())
    }
}

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!(0);
}
