//! Which certificates of webhooks are trusted.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use std::sync::Arc;

/// A TLS client configuration that accepts servers whose certificate is in the bundle (in PEM format), or was signed
/// by one in it.
pub(super) fn config(bundle: &[u8]) -> Result<Arc<ClientConfig>, String> {
    let text = |error: Error| error.to_string();
    let roots = quorate_tls::roots_in_pem(bundle).map_err(|error| format!("caBundle: {error}"))?;
    let known = CertificateDer::pem_slice_iter(bundle).flatten().collect();
    let provider = quorate_tls::provider();
    let signed = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let signed = signed.build().map_err(|error| format!("caBundle: {error}"))?;
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(text)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(CaBundleVerifier { known, signed }))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// The same for servers whose certificate was signed by one of the system's authorities.
pub(super) fn public() -> Result<Arc<ClientConfig>, String> {
    let text = |error: String| {
        format!(
            "caBundle is empty, and the certificate authorities of the system cannot be loaded: {error}"
        )
    };
    let roots = quorate_tls::system_roots().map_err(|error| text(error.to_string()))?;
    let mut config = ClientConfig::builder_with_provider(quorate_tls::provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| text(error.to_string()))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// Accepts certificates by the usual rules. Also accepts a certificate authority that serves with its own
/// certificate, because many webhooks generate a self-signed one.
#[derive(Debug)]
struct CaBundleVerifier {
    known: Vec<CertificateDer<'static>>,
    signed: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for CaBundleVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let outcome = self.signed.verify_server_cert(own, others, name, ocsp, now);
        let is_authority = matches!(
            &outcome,
            Err(Error::InvalidCertificate(
                CertificateError::Other(_) | CertificateError::UnknownIssuer
            ))
        );
        if !is_authority || !self.known.contains(own) {
            return outcome;
        }
        verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}
