//! Which certificates of webhooks and aggregated API servers are trusted.

use quorate_tls::{HTTP1, Verifier, client_config};
use rustls::ClientConfig;
use rustls::client::danger::ServerCertVerifier;
use std::sync::Arc;

/// A TLS client configuration that accepts servers whose certificate is in the bundle (in PEM format), or was signed
/// by one in it. An empty bundle stands for the system's authorities.
pub(crate) fn config(bundle: &[u8]) -> Result<Arc<ClientConfig>, String> {
    client_config(verifier(bundle)?, &[HTTP1]).map(Arc::new).map_err(|error| error.to_string())
}

/// Verifies servers by a bundle, or by the system's authorities if it is empty.
pub(crate) fn verifier(bundle: &[u8]) -> Result<Arc<dyn ServerCertVerifier>, String> {
    let verifier = if bundle.is_empty() {
        Verifier::of_system().map_err(|error| {
            format!(
                "caBundle is empty, and the certificate authorities of the system cannot be loaded: {error}"
            )
        })?
    } else {
        Verifier::of_pem(bundle).map_err(|error| format!("caBundle: {error}"))?
    };
    Ok(Arc::new(verifier))
}
