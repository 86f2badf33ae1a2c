//! Authenticates the servers that send requests to a node.

use crate::kubelet_api::review::{Reviews, TokenReviewer};
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderValue};
use rustls::pki_types::CertificateDer;
use rustls::server::ResolvesServerCert;
use rustls::server::danger::ClientCertVerifier;
use std::fmt;
use std::sync::Arc;
use subtle::ConstantTimeEq;
use tokio_rustls::TlsAcceptor;

/// How a node recognizes certificates of its cluster.
pub trait ClusterTrust: Send + Sync + 'static {
    /// Verifies client certificates of the cluster's authority; `None` until the node has a certificate.
    fn verifier(&self) -> Option<Arc<dyn ClientCertVerifier>>;
    /// Whether a verified certificate belongs to an API server.
    fn is_api_server(&self, certificate: &CertificateDer<'_>) -> bool;
}

/// Accepts servers with a certificate that the cluster's authority has signed for them. A node without a certificate of
/// its own cannot check that, and accepts the secret of the join token, which it shares with other nodes.
pub struct Authenticator {
    pub(crate) trust: Box<dyn ClusterTrust>,
    /// The expected `Authorization` header, which contains the secret.
    authorization: Option<String>,
    pub(crate) reviews: Option<Reviews>,
}

impl Authenticator {
    /// `secret` is that of the node's join token.
    pub fn new(trust: impl ClusterTrust, secret: &str) -> Self {
        Self {
            trust: Box::new(trust),
            authorization: Some(format!("Bearer {secret}")),
            reviews: None,
        }
    }

    /// For a node in the process of its only server, which does not call it over the network.
    #[must_use]
    pub fn without_servers() -> Self {
        Self { trust: Box::new(NoServers), authorization: None, reviews: None }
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

    /// Whether a request without a certificate comes from a server.
    pub(crate) fn has_secret(&self, headers: &HeaderMap) -> bool {
        let shown = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
        self.trust.verifier().is_none()
            && shown
                .zip(self.authorization.as_ref())
                .is_some_and(|(shown, own)| shown.ct_eq(own.as_bytes()).into())
    }
}

pub(crate) struct NoServers;

impl ClusterTrust for NoServers {
    fn verifier(&self) -> Option<Arc<dyn ClientCertVerifier>> {
        None
    }

    fn is_api_server(&self, _: &CertificateDer<'_>) -> bool {
        false
    }
}

/// Leaves out the secret.
impl fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authenticator").finish_non_exhaustive()
    }
}
