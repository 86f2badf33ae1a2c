//! Authentication by client certificates: the common name is the user's name, organizations are its groups.

use super::{AuthenticateError, Authenticator, Credentials, Known, User};
use async_trait::async_trait;
use quorate_auth::certificate::subject;
use quorate_seams::SharedClock;
use quorate_tls::{Unsupported, client_verifier};
use rustls::pki_types::UnixTime;
use rustls::server::ClientCertVerifierBuilder;
use rustls::server::danger::ClientCertVerifier;
use std::sync::Arc;
use thiserror::Error;

/// Why the certificate authorities cannot be used.
#[derive(Debug, Error)]
#[error("invalid certificate authorities for clients: {reason}")]
pub struct CertificateError {
    /// The reason.
    pub reason: String,
}

impl CertificateError {
    fn new(reason: impl ToString) -> Self {
        Self { reason: reason.to_string() }
    }
}

/// Accepts certificates that one of the given authorities has signed for clients.
#[derive(Debug)]
pub struct Certificates {
    verifier: Arc<dyn ClientCertVerifier>,
    clock: SharedClock,
}

impl Certificates {
    /// For these certificate authorities, in PEM format.
    ///
    /// # Errors
    /// There is no valid certificate.
    pub fn new(authorities: &[u8], clock: SharedClock) -> Result<Self, CertificateError> {
        Ok(Self { verifier: verifier(authorities)?, clock })
    }
}

/// Creates a verifier of client certificates for authorities in PEM format.
pub(crate) fn verifier(
    authorities: &[u8],
) -> Result<Arc<dyn ClientCertVerifier>, CertificateError> {
    let roots = quorate_tls::roots_in_pem(authorities).map_err(CertificateError::new)?;
    let built = client_verifier(Arc::new(roots), ClientCertVerifierBuilder::allow_unauthenticated);
    built.map_err(CertificateError::new)
}

#[async_trait]
impl Authenticator for Certificates {
    /// Certificates are verified for every request, because a connection may outlast its certificate.
    async fn authenticate(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<Known>, AuthenticateError> {
        let Some((own, others)) = credentials.certificates.split_first() else { return Ok(None) };
        let now = UnixTime::since_unix_epoch(self.clock.wall().0);
        let refused = |reason: String| AuthenticateError::Certificate { reason };
        let verified = self.verifier.verify_client_cert(own, others, now);
        verified.map_err(|error| match Unsupported::in_error(&error) {
            Some(cause) => {
                // The client only learns that it is unauthorized.
                tracing::warn!(%cause, "refused the certificate of a client");
                refused(cause.to_string())
            }
            None => refused(error.to_string()),
        })?;
        let subject =
            subject(own).ok_or_else(|| refused("its subject cannot be decoded".to_owned()))?;
        if subject.common_name.is_empty() {
            return Ok(None);
        }
        let groups = subject.organizations;
        Ok(Some(User { groups, ..User::new(subject.common_name) }.into()))
    }
}
