//! Which certificates of webhooks and aggregated API servers are trusted.

use quorate_tls::{HTTP1, client_config, server_verifier};
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, Error};
use std::fmt::Display;
use std::sync::Arc;

/// A TLS client configuration that accepts servers whose certificate is in the bundle (in PEM format), or was signed
/// by one in it. An empty bundle stands for the system's authorities.
pub(super) fn config(bundle: &[u8]) -> Result<Arc<ClientConfig>, String> {
    client_config(verifier(bundle)?, &[HTTP1]).map(Arc::new).map_err(|error| error.to_string())
}

/// Verifies servers by a bundle, or by the system's authorities if it is empty.
pub(crate) fn verifier(bundle: &[u8]) -> Result<Arc<dyn ServerCertVerifier>, String> {
    if bundle.is_empty() {
        let text = |error: &dyn Display| {
            format!(
                "caBundle is empty, and the certificate authorities of the system cannot be loaded: {error}"
            )
        };
        let roots = quorate_tls::system_roots().map_err(|error| text(&error))?;
        return server_verifier(roots).map_err(|error| text(&error));
    }
    let invalid = |error: &dyn Display| format!("caBundle: {error}");
    let roots = quorate_tls::roots_in_pem(bundle).map_err(|error| invalid(&error))?;
    let known = CertificateDer::pem_slice_iter(bundle).flatten().collect();
    let signed = server_verifier(roots).map_err(|error| invalid(&error))?;
    Ok(Arc::new(CaBundleVerifier { known, signed }))
}

/// Accepts certificates by the usual rules. Also accepts a certificate authority that serves with its own
/// certificate, because many webhooks generate a self-signed one.
#[derive(Debug)]
struct CaBundleVerifier {
    known: Vec<CertificateDer<'static>>,
    signed: Arc<dyn ServerCertVerifier>,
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

    quorate_tls::signature_methods!();
}
