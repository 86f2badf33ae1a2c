//! Verifies that a peer's certificate comes from a trusted authority. What Go accepts is accepted, or refused with an
//! [`Unsupported`](crate::Unsupported).

use crate::leaf::{self, stand_in};
use crate::unsupported::of_chain;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientCertVerifierBuilder, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{DistinguishedName, Error, RootCertStore, SignatureScheme};
use std::sync::Arc;

/// Accepts servers whose certificate chains to one of these authorities and has the server's name.
///
/// # Errors
/// There is no authority.
pub fn server_verifier(roots: RootCertStore) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let roots = Arc::new(roots);
    let builder = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), leaf::provider());
    let inner = builder.build().map_err(|error| Error::General(error.to_string()))?;
    Ok(Arc::new(Servers { inner, roots }))
}

/// Accepts clients whose certificate chains to one of these authorities. `configure` can add lists of revoked
/// certificates, or make a certificate optional.
///
/// # Errors
/// There is no authority, or a list cannot be read.
pub fn client_verifier(
    roots: Arc<RootCertStore>,
    configure: impl FnOnce(ClientCertVerifierBuilder) -> ClientCertVerifierBuilder,
) -> Result<Arc<dyn ClientCertVerifier>, VerifierBuilderError> {
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), leaf::provider());
    Ok(Arc::new(Clients { inner: configure(builder).build()?, roots }))
}

#[derive(Debug)]
struct Servers {
    inner: Arc<WebPkiServerVerifier>,
    roots: Arc<RootCertStore>,
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.inner.verify_server_cert(&stand_in(own), others, name, ocsp, now);
        verified.map_err(|error| of_chain(error, own, others, &self.roots))
    }

    crate::signature_methods!();
}

#[derive(Debug)]
struct Clients {
    inner: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.inner.verify_client_cert(&stand_in(own), others, now);
        verified.map_err(|error| of_chain(error, own, others, &self.roots))
    }

    crate::signature_methods!(@clients);
}

/// Checks a signature in a handshake with one of rustls' functions for that. For [`crate::signature_methods`].
///
/// # Errors
/// The peer does not hold the key of the certificate, or that is not supported.
pub fn verify_handshake(
    certificate: &CertificateDer<'_>,
    verify: impl FnOnce(&CertificateDer<'_>) -> Result<HandshakeSignatureValid, Error>,
) -> Result<HandshakeSignatureValid, Error> {
    let verified = verify(&stand_in(certificate));
    verified.map_err(|error| crate::unsupported::of_handshake(error, certificate))
}

/// The signatures that clients are asked for. P-521 is among them even if it cannot be verified: otherwise a client
/// with such a key would show no certificate, and nobody would learn why it is turned away.
#[must_use]
pub fn client_schemes() -> Vec<SignatureScheme> {
    let mut schemes = crate::provider().signature_verification_algorithms.supported_schemes();
    if !schemes.contains(&SignatureScheme::ECDSA_NISTP521_SHA512) {
        schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
    }
    schemes
}
