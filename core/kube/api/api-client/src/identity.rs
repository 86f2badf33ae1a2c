//! The client's certificate.

use crate::OptionsError;
use quorate_seams::sync::RwLock;
use quorate_tls::{certificates_in_pem, certified_key};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};
use std::fmt;
use std::sync::Arc;

/// A client certificate that can be replaced at any time: the next request uses the new one, and
/// requests in progress continue. Clones share the certificate.
#[derive(Clone, Default)]
pub struct ClientIdentity(Arc<RwLock<State>>);

#[derive(Default)]
struct State {
    /// `None` until a certificate is set; requests are sent without one until then.
    certificate: Option<Arc<CertifiedKey>>,
    changes: u64,
}

/// Omits the key, which is secret.
impl fmt::Debug for ClientIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientIdentity").finish_non_exhaustive()
    }
}

impl ClientIdentity {
    /// An identity without a certificate yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Replaces the certificate. Intermediate certificates may follow it; these and the key are in PEM.
    ///
    /// # Errors
    /// One of them cannot be read, or the key does not match. The former certificate stays in use.
    pub fn replace(&self, certificates: &str, key: &str) -> Result<(), OptionsError> {
        let fault = |error: &dyn fmt::Display| OptionsError::Identity(error.to_string());
        let chain = certificates_in_pem(certificates.as_bytes()).map_err(|error| fault(&error))?;
        let provider = quorate_tls::provider().map_err(|error| fault(&error))?;
        let certified = certified_key(chain, key.as_bytes(), &provider);
        let certified = certified.map_err(|error| fault(&error))?;
        let mut shown = self.0.write();
        shown.certificate = Some(Arc::new(certified));
        shown.changes += 1;
        Ok(())
    }

    /// How often the certificate has changed. A connection keeps the one with which it was opened.
    pub(crate) fn changes(&self) -> u64 {
        self.0.read().changes
    }

    /// Makes new connections use this certificate.
    pub(crate) fn apply(&self, config: &mut ClientConfig) {
        config.client_auth_cert_resolver = Arc::new(self.clone());
        // A resumed session would keep the certificate of the first one.
        config.resumption = Resumption::disabled();
    }

    fn certificate(&self) -> Option<Arc<CertifiedKey>> {
        self.0.read().certificate.clone()
    }
}

impl ResolvesClientCert for ClientIdentity {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.certificate()
    }

    fn has_certs(&self) -> bool {
        self.certificate().is_some()
    }
}
