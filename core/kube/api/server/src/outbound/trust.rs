//! Which certificates of webhooks and aggregated API servers are trusted.

use quorate_tls::{HTTP1, Verifier, client_config};
use quorate_types::{ContextError, ErrorContext};
use rustls::ClientConfig;
use rustls::client::danger::ServerCertVerifier;
use std::sync::Arc;

/// A TLS client configuration that accepts servers whose certificate is in the bundle (in PEM format), or was signed
/// by one in it. An empty bundle stands for the system's authorities.
pub(crate) fn config(bundle: &[u8]) -> Result<Arc<ClientConfig>, ContextError> {
    client_config(verifier(bundle)?, &[HTTP1]).map(Arc::new).map_err(ContextError::wrap)
}

/// Verifies servers by a bundle, or by the system's authorities if it is empty.
pub(crate) fn verifier(bundle: &[u8]) -> Result<Arc<dyn ServerCertVerifier>, ContextError> {
    let verifier = if bundle.is_empty() {
        Verifier::of_system().context(
            "caBundle is empty, and the certificate authorities of the system cannot be loaded",
        )?
    } else {
        Verifier::of_pem(bundle).context("caBundle")?
    };
    Ok(Arc::new(verifier))
}
