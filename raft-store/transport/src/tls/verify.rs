//! Certificate verifiers for rules beyond the chain of signatures.

use super::files::crl;
use super::options::TlsError;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, VerifierBuilderError};
use rustls::{CertificateError, DistinguishedName, Error, RootCertStore};
use std::path::PathBuf;
use std::sync::Arc;

/// The common name in a verified certificate; empty if there is none or it cannot be read.
pub(super) fn common_name(certificate: &[u8]) -> String {
    quorate_auth::certificate::subject(certificate).unwrap_or_default().common_name
}

/// The authorities that client certificates must come from, and the list of revoked certificates.
#[derive(Debug)]
pub(crate) struct Authorities {
    pub(crate) roots: Arc<RootCertStore>,
    pub(crate) crl_file: Option<PathBuf>,
}

impl Authorities {
    /// A verifier with the revocation list as it is now.
    fn verifier(&self) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
        let lists = self.crl_file.as_deref().map(crl).transpose()?.unwrap_or_default();
        let verifier = quorate_tls::client_verifier(Arc::clone(&self.roots), |builder| {
            let builder = builder.allow_unknown_revocation_status();
            builder.with_crls(lists).only_check_end_entity_revocation()
        });
        verifier.map_err(|error| match (error, &self.crl_file) {
            (VerifierBuilderError::InvalidCrl(error), Some(path)) => {
                let reason = format!(
                    "the revocation list cannot be used ({error:?}); it must have version 2, which `openssl ca \
                     -gencrl` writes if its configuration sets `crlnumber`"
                );
                TlsError::Content { path: path.clone(), reason }
            }
            (error, _) => TlsError::Config(error.to_string()),
        })
    }
}

/// Accepts clients with a valid certificate and, if names are restricted, with an allowed name. As
/// in etcd, a certificate that is trusted as an authority is also accepted as a client certificate.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    authorities: Authorities,
    /// Has the revocation list of the start.
    good: Arc<dyn ClientCertVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    common_names: Vec<String>,
    hosts: Vec<String>,
}

impl ClientVerifier {
    pub(crate) fn new(
        authorities: Authorities,
        trusted: Vec<CertificateDer<'static>>,
        common_names: Vec<String>,
        hosts: Vec<String>,
    ) -> Result<Self, TlsError> {
        let good = authorities.verifier()?;
        Ok(Self { authorities, good, trusted, common_names, hosts })
    }

    /// The verifier for one handshake. Without a usable revocation list, nobody is accepted.
    fn current(&self) -> Result<Arc<dyn ClientCertVerifier>, Error> {
        if self.authorities.crl_file.is_none() {
            return Ok(Arc::clone(&self.good));
        }
        self.authorities.verifier().map_err(|error| {
            tracing::error!(%error, "cannot load the revocation list for a TLS connection");
            Error::General(error.to_string())
        })
    }

    fn is_allowed(&self, certificate: &CertificateDer<'_>) -> Result<bool, Error> {
        if !self.common_names.is_empty() && !self.common_names.contains(&common_name(certificate)) {
            return Ok(false);
        }
        if self.hosts.is_empty() {
            return Ok(true);
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        let names = self.hosts.iter().filter_map(|host| ServerName::try_from(&**host).ok());
        Ok(names.into_iter().any(|name| verify_server_name(&parsed, &name).is_ok()))
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.good.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = match self.current()?.verify_client_cert(end_entity, intermediates, now) {
            // Its dates and its usage have been checked before the issuer.
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer))
                if self.trusted.contains(end_entity) =>
            {
                ClientCertVerified::assertion()
            }
            verified => verified?,
        };
        if self.is_allowed(end_entity)? {
            Ok(verified)
        } else {
            Err(Error::InvalidCertificate(CertificateError::NotValidForName))
        }
    }

    quorate_tls::signature_methods!(@clients);
}
