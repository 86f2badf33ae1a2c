//! Checks that a peer holds the key of its certificate, as every verifier must.

use crate::x509::Tbs;
use crate::{Unsupported, provider};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, Error, SignatureScheme};

/// Implements the three methods with which a `ServerCertVerifier` or `ClientCertVerifier` checks
/// that the peer holds the key of its certificate. The methods use [`provider`](crate::provider). A verifier
/// of clients with certificates from elsewhere passes `@clients`.
#[macro_export]
macro_rules! signature_methods {
    () => { $crate::signature_methods!(@with supported_schemes); };
    (@clients) => { $crate::signature_methods!(@with client_schemes); };
    (@with $schemes:ident) => {
        $crate::signature_methods!(@verify verify_tls12_signature);
        $crate::signature_methods!(@verify verify_tls13_signature);
        fn supported_verify_schemes(&self) -> Vec<::rustls::SignatureScheme> {
            $crate::$schemes()
        }
    };
    (@verify $method:ident) => {
        fn $method(
            &self,
            message: &[u8],
            certificate: &::rustls::pki_types::CertificateDer<'_>,
            signed: &::rustls::DigitallySignedStruct,
        ) -> Result<::rustls::client::danger::HandshakeSignatureValid, ::rustls::Error> {
            let algorithms = $crate::provider()?.signature_verification_algorithms;
            $crate::verify_handshake(certificate, |certificate| {
                ::rustls::crypto::$method(message, certificate, signed, &algorithms)
            })
        }
    };
}

/// Checks a signature in a handshake with one of rustls' functions for that. For [`crate::signature_methods`].
///
/// # Errors
/// The peer does not hold the key of the certificate, or that is not supported.
pub fn verify_handshake(
    certificate: &CertificateDer<'_>,
    verify: impl FnOnce(&CertificateDer<'_>) -> Result<HandshakeSignatureValid, Error>,
) -> Result<HandshakeSignatureValid, Error> {
    let mut tbs = Tbs::of(certificate).ok_or(CertificateError::BadEncoding)?;
    // rustls needs only the key, but would refuse older versions, and critical extensions that it does not know.
    tbs.extensions.clear();
    let verified = verify(&CertificateDer::from(tbs.with_signature(&[])));
    verified.map_err(|error| Unsupported::of_public_key(tbs.public_key).map_or(error, Error::from))
}

/// The signatures that the provider can verify. Without a provider there are none, but then no configuration of TLS
/// can be built either.
#[must_use]
pub fn supported_schemes() -> Vec<SignatureScheme> {
    let algorithms = provider().map(|provider| provider.signature_verification_algorithms);
    algorithms.map(|algorithms| algorithms.supported_schemes()).unwrap_or_default()
}

/// The signatures that clients are asked for. P-521 is among them even if it cannot be verified: otherwise a client
/// with such a key would show no certificate, and nobody would learn why it is turned away.
#[must_use]
pub fn client_schemes() -> Vec<SignatureScheme> {
    let mut schemes = supported_schemes();
    if !schemes.contains(&SignatureScheme::ECDSA_NISTP521_SHA512) {
        schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
    }
    schemes
}

/// Accepts any certificate whose private key the server holds. The connection is encrypted, but the server is not
/// authenticated: anybody could be at the other end.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct AnyServer;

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

    signature_methods!();
}
