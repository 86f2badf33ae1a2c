//! Configurations of clients and servers, with the shared provider and the safe protocol versions.

use crate::provider;
use rustls::client::danger::ServerCertVerifier;
use rustls::{ClientConfig, ConfigBuilder, Error, ServerConfig, WantsVerifier};
use std::sync::Arc;

/// The name of HTTP/1.1 in ALPN.
pub const HTTP1: &[u8] = b"http/1.1";
/// The name of HTTP/2 in ALPN.
pub const HTTP2: &[u8] = b"h2";

/// Begins the configuration of a server.
///
/// # Errors
/// The application has chosen no provider, or its provider supports no safe version of TLS.
pub fn server_builder() -> Result<ConfigBuilder<ServerConfig, WantsVerifier>, Error> {
    ServerConfig::builder_with_provider(provider()?).with_safe_default_protocol_versions()
}

/// Begins the configuration of a client.
///
/// # Errors
/// As [`server_builder`].
pub fn client_builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, Error> {
    ClientConfig::builder_with_provider(provider()?).with_safe_default_protocol_versions()
}

/// A client without a certificate that offers these protocols, the preferred one first.
///
/// # Errors
/// As [`server_builder`].
pub fn client_config(
    verifier: Arc<dyn ServerCertVerifier>,
    alpn: &[&[u8]],
) -> Result<ClientConfig, Error> {
    let builder = client_builder()?.dangerous().with_custom_certificate_verifier(verifier);
    let mut config = builder.with_no_client_auth();
    config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    Ok(config)
}
