//! Authenticates the servers that send requests to a node.

use crate::kubelet_api::review::{Reviews, TokenReviewer};
use rustls::pki_types::CertificateDer;
use rustls::server::ResolvesServerCert;
use rustls::server::danger::ClientCertVerifier;
use std::fmt;
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;

/// How a node recognizes certificates of its cluster.
pub(crate) trait ClusterTrust: Send + Sync + 'static {
    /// Verifies client certificates of the cluster's authority; `None` until the node has a certificate.
    fn verifier(&self) -> Option<Arc<dyn ClientCertVerifier>>;
    /// Whether a verified certificate belongs to an API server.
    fn is_api_server(&self, certificate: &CertificateDer<'_>) -> bool;
}

/// Accepts servers with a certificate that the cluster's authority has signed for them. A node without a certificate of
/// its own cannot check that, and accepts no server until it has a certificate.
pub struct Authenticator {
    pub(crate) trust: Box<dyn ClusterTrust>,
    pub(crate) reviews: Option<Reviews>,
}

impl Authenticator {
    /// Accepts the servers that `trust` recognizes.
    pub(crate) fn new(trust: impl ClusterTrust) -> Self {
        Self { trust: Box::new(trust), reviews: None }
    }

    /// For a node in the process of its only server, which does not call it over the network.
    #[must_use]
    pub fn without_servers() -> Self {
        Self::new(NoServers)
    }

    /// Lets monitoring read the node's pages with bearer tokens.
    #[must_use]
    pub fn with_tokens(self, reviewer: impl TokenReviewer) -> Self {
        Self { reviews: Some(Reviews::new(reviewer)), ..self }
    }

    /// The TLS settings for a connection. The server is asked for a certificate if the node can verify one.
    pub(crate) fn tls(
        &self,
        shown: Arc<dyn ResolvesServerCert>,
    ) -> Result<TlsAcceptor, rustls::Error> {
        let builder = quorate_tls::server_builder()?;
        let builder = match self.trust.verifier() {
            Some(cluster) => builder.with_client_cert_verifier(cluster),
            None => builder.with_no_client_auth(),
        };
        Ok(TlsAcceptor::from(Arc::new(builder.with_cert_resolver(shown))))
    }
}

struct NoServers;

impl ClusterTrust for NoServers {
    fn verifier(&self) -> Option<Arc<dyn ClientCertVerifier>> {
        None
    }

    fn is_api_server(&self, _: &CertificateDer<'_>) -> bool {
        false
    }
}

impl fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authenticator").finish_non_exhaustive()
    }
}
