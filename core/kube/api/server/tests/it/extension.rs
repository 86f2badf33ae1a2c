//! TLS for webhooks and aggregated servers.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_seams::SystemClock;
use quorate_server::pki::Authority;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::sync::Arc;

/// TLS for a server of this name, and the `caBundle` that trusts it. With `clients`, it requires their certificates.
pub(crate) fn server_tls(name: &str, clients: Option<&Authority>) -> (Arc<ServerConfig>, String) {
    let now = SystemClock::shared().wall();
    let authority = Authority::create("extensions", now).unwrap();
    let pair = authority.server(&[name.to_owned()], now).unwrap();
    let chain = vec![CertificateDer::from_pem_slice(pair.certificate.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap();
    let tls = quorate_tls::server_builder().unwrap();
    let tls = match clients.map(|it| quorate_tls::Verifier::of_pem(it.certificate().as_bytes())) {
        Some(verifier) => tls.with_client_cert_verifier(Arc::new(verifier.unwrap())),
        None => tls.with_no_client_auth(),
    };
    (Arc::new(tls.with_single_cert(chain, key).unwrap()), STANDARD.encode(authority.certificate()))
}
