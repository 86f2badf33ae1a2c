//! Authenticates the servers that send requests to a node.

use crate::worker::remote::Identity;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderValue};
use rustls::server::ResolvesServerCert;
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;

/// Accepts servers with a certificate that the cluster's authority has signed for them. A node without a certificate of
/// its own cannot check that, and accepts the secret of the join token, which it shares with other nodes.
pub(in super::super) struct Callers {
    node: Identity,
    /// The expected `Authorization` header, which contains the secret.
    authorization: String,
}

impl Callers {
    pub(in super::super) fn new(node: &Identity, secret: &str) -> Self {
        Self { node: node.clone(), authorization: format!("Bearer {secret}") }
    }

    /// The TLS settings for a connection. The server is asked for a certificate if the node can verify one.
    pub(super) fn tls(
        &self,
        shown: Arc<dyn ResolvesServerCert>,
    ) -> Result<TlsAcceptor, rustls::Error> {
        let builder = quorate_tls::server_builder()?;
        let builder = match self.node.cluster() {
            Some(cluster) => builder.with_client_cert_verifier(cluster),
            None => builder.with_no_client_auth(),
        };
        Ok(TlsAcceptor::from(Arc::new(builder.with_cert_resolver(shown))))
    }

    /// Whether a request without a certificate comes from a server.
    pub(super) fn know(&self, headers: &HeaderMap) -> bool {
        let shown = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
        self.node.cluster().is_none()
            && shown.is_some_and(|shown| is_same(shown, self.authorization.as_bytes()))
    }
}

/// Compares in constant time.
fn is_same(one: &[u8], other: &[u8]) -> bool {
    let differences = one.iter().zip(other).fold(0, |all, (one, other)| all | (one ^ other));
    one.len() == other.len() && differences == 0
}
