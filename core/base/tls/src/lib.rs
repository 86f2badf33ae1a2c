//! What all TLS connections of Quorate share: the crypto provider, the certificate authorities that this machine
//! trusts, and a verifier for servers whose identity does not matter.

mod roots;

pub use roots::{roots_in, roots_in_pem, system_roots};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};
use std::sync::Arc;

/// The crypto provider of every connection: the one that the application has installed with
/// [`CryptoProvider::install_default`], for example for a post-quantum key exchange. Otherwise *ring*, which builds
/// fast.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    CryptoProvider::get_default().cloned().unwrap_or_else(|| Arc::new(with_ring()))
}

fn with_ring() -> CryptoProvider {
    use ring::kx_group::{SECP256R1, SECP384R1, X25519};
    #[allow(
        deprecated,
        reason = "from 0.23.48 on rustls recommends others, which take minutes to build"
    )]
    let provider = ring::default_provider();
    // Clients offer the first group first, so it is the fastest. The default order of rustls 0.23.48 and later starts
    // with the slowest.
    CryptoProvider { kx_groups: vec![X25519, SECP256R1, SECP384R1], ..provider }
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

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::NamedGroup;

    /// The only test in this crate: an installed provider applies to the whole process.
    #[test]
    fn the_application_chooses_the_cryptography() {
        let groups = |provider: &CryptoProvider| -> Vec<NamedGroup> {
            provider.kx_groups.iter().map(|group| group.name()).collect()
        };
        assert_eq!(groups(&provider())[0], NamedGroup::X25519);
        let own = CryptoProvider { kx_groups: vec![ring::kx_group::SECP256R1], ..with_ring() };
        own.install_default().unwrap();
        assert_eq!(groups(&provider()), [NamedGroup::secp256r1]);
    }
}
