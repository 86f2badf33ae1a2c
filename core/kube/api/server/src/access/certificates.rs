//! Authentication by client certificates: the common name is the user's name, organizations are its groups.

use super::{AuthenticateError, Authenticated, Authenticator, Credentials, User, Validity};
use crate::pki::Leaf;
use quorate_auth::certificate::subject;
use quorate_macros::async_impl;
use quorate_seams::SharedClock;
use quorate_seams::sync::Mutex;
use quorate_tls::{Unsupported, Verifier};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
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
    verified: Mutex<Verified>,
}

/// The chains that are valid from their first use until the end of the current interval. Checking a signature takes as
/// long as all the rest of a small request.
#[derive(Debug, Default)]
struct Verified {
    /// The last second of the interval.
    until: u64,
    /// The user of each chain, and the second from which on it is known to be valid.
    chains: HashMap<Arc<[CertificateDer<'static>]>, (User, u64)>,
}

/// The length of these intervals in seconds.
const INTERVAL: u64 = 600;
/// The most chains that are remembered, and the most bytes of one.
const MAX_CHAINS: usize = 8192;
const MAX_CHAIN_BYTES: usize = 8192;

impl Certificates {
    /// For these certificate authorities, in PEM format.
    ///
    /// # Errors
    /// There is no valid certificate.
    pub fn new(authorities: &[u8], clock: SharedClock) -> Result<Self, CertificateError> {
        Ok(Self { verifier: verifier(authorities)?, clock, verified: Mutex::default() })
    }
}

/// Creates a verifier of client certificates for authorities in PEM format.
pub(crate) fn verifier(
    authorities: &[u8],
) -> Result<Arc<dyn ClientCertVerifier>, CertificateError> {
    let verifier = Verifier::of_pem(authorities).map_err(CertificateError::new)?;
    Ok(Arc::new(verifier.allow_unauthenticated()))
}

#[async_impl]
impl Authenticator for Certificates {
    /// Certificates are checked for every request, because a connection may outlast its certificate.
    async fn authenticate(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        let Some((own, others)) = credentials.certificates.split_first() else { return Ok(None) };
        let (chain, now) = (&credentials.certificates, self.clock.wall().0.as_secs());
        let until = now - now % INTERVAL + INTERVAL - 1;
        {
            let mut verified = self.verified.lock();
            if verified.until != until {
                *verified = Verified { until, chains: HashMap::new() };
            }
            if let Some((user, _)) = verified.chains.get(chain).filter(|(_, since)| *since <= now) {
                return Ok(Some(user.clone().into()));
            }
        }
        let verify_at = |second| {
            let time = UnixTime::since_unix_epoch(Duration::from_secs(second));
            self.verifier.verify_client_cert(own, others, time)
        };
        let refused = |reason: String| AuthenticateError::Certificate { reason };
        verify_at(now).map_err(|error| match Unsupported::in_error(&error) {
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
        let user = User { groups, ..User::new(subject.common_name) };
        let bytes: usize = chain.iter().map(|certificate| certificate.len()).sum();
        if bytes <= MAX_CHAIN_BYTES && verify_at(until).is_ok() {
            let mut verified = self.verified.lock();
            if verified.until == until && verified.chains.len() < MAX_CHAINS {
                verified.chains.insert(Arc::clone(chain), (user.clone(), now));
            }
        }
        Ok(Some(user.into()))
    }

    async fn authenticate_with_validity(
        &self,
        credentials: &Credentials,
        validity: &mut Validity,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        let now = self.clock.wall().as_secs();
        let Some(known) = self.authenticate(credentials).await? else { return Ok(None) };
        let mut chain = credentials.certificates.iter().map(|certificate| Leaf::of(certificate));
        let own = chain.next().flatten().ok_or_else(|| AuthenticateError::Certificate {
            reason: "its serial number or key cannot be decoded".to_owned(),
        })?;
        // Those that have expired already were not needed.
        let others = chain.flatten().map(|other| other.not_after).filter(|last| *last >= now);
        validity.ends(others.fold(own.not_after, i64::min).saturating_add(1));
        validity.certificate = Some(Arc::new(own));
        Ok(Some(known))
    }
}
