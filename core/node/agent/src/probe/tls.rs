//! TLS connections to a container's port without verification of the certificate, as with a
//! kubelet. A probe only checks whether the container responds, and sends nothing secret.

use quorate_tls::AnyServer;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, Error};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Starts TLS on a connection. `protocol` is the ALPN name of the application protocol.
pub(super) async fn wrap(
    stream: TcpStream,
    host: Option<&str>,
    ip: IpAddr,
    protocol: &str,
) -> Result<TlsStream<TcpStream>, String> {
    let name = host.and_then(|host| ServerName::try_from(host.to_owned()).ok());
    let name = name.unwrap_or_else(|| ServerName::IpAddress(ip.into()));
    let config = config(protocol).map_err(|error| format!("TLS: {error}"))?;
    let connected = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    connected.map_err(|error| format!("TLS: {error}"))
}

fn config(protocol: &str) -> Result<ClientConfig, Error> {
    let provider = quorate_tls::provider();
    let mut config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyServer::new(provider)))
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.as_bytes().to_vec()];
    Ok(config)
}
