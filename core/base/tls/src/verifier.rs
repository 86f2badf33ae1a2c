//! The verifier of all certificates that come from a CA.

use crate::certificate::Certificate;
use crate::path::{CLIENT_AUTH, Rules, SERVER_AUTH};
use crate::revocation::Revoked;
use crate::roots::Roots;
use crate::{Unsupported, certificates_in_pem, cluster, names, provider};
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DistinguishedName, Error};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Verifies servers and clients as Go's `crypto/x509` does. It accepts a certificate that is trusted itself, or that
/// chains to a trusted CA; a server's must also have its name. What Go accepts and the crypto provider cannot verify is
/// refused with an [`Unsupported`]. A certificate that a cluster has issued must pass rustls-webpki too. Clones share the trusted certificates.
#[derive(Clone, Debug)]
pub struct Verifier {
    roots: Arc<Roots>,
    checks_dates_of_roots: bool,
    revoked: Arc<Revoked>,
    requires_certificate: bool,
}

impl Verifier {
    /// Trusts these certificates.
    ///
    /// # Errors
    /// One of them cannot be decoded, or there is none.
    pub fn new(trusted: Vec<CertificateDer<'static>>) -> Result<Self, Unsupported> {
        if trusted.is_empty() || trusted.iter().any(|it| Certificate::parse(it).is_none()) {
            return Err(Unsupported::new("a trusted certificate is missing or cannot be decoded"));
        }
        Ok(Self::trusting(Arc::new(Roots::new(trusted))))
    }

    /// Trusts the certificates in a PEM text.
    ///
    /// # Errors
    /// As [`Verifier::new`].
    pub fn of_pem(pem: &[u8]) -> Result<Self, Unsupported> {
        Self::new(certificates_in_pem(pem)?)
    }

    /// Trusts the certificates in a PEM file, except those that cannot be decoded.
    ///
    /// # Errors
    /// The file cannot be read, or holds no certificate.
    pub fn of_file(path: &Path) -> io::Result<Self> {
        Ok(Self::trusting(Arc::new(Roots::load(Some(path), &[])?)))
    }

    /// Trusts the CAs of this machine, or those that the variables `SSL_CERT_FILE` and `SSL_CERT_DIR` name.
    ///
    /// # Errors
    /// None is found.
    pub fn of_system() -> io::Result<Self> {
        Roots::of_system().map(Self::trusting)
    }

    fn trusting(roots: Arc<Roots>) -> Self {
        Self {
            roots,
            checks_dates_of_roots: true,
            revoked: Arc::default(),
            requires_certificate: true,
        }
    }

    /// Lets the trusted CAs sign whatever their own dates are. This is for a CA that is known by its key, and whose
    /// certificate is renewed without the copy that is trusted here.
    #[must_use]
    pub fn ignore_dates_of_roots(self) -> Self {
        Self { checks_dates_of_roots: false, ..self }
    }

    /// Lets clients connect without a certificate.
    #[must_use]
    pub fn allow_unauthenticated(self) -> Self {
        Self { requires_certificate: false, ..self }
    }

    /// Refuses peers that show a certificate of these revocation lists, or that depend on a trusted one of them. They
    /// are one list in DER or any number in PEM. As in etcd, their signatures and dates are not checked.
    ///
    /// # Errors
    /// A list cannot be decoded, or there is none.
    pub fn with_crls(self, lists: &[u8]) -> Result<Self, Unsupported> {
        Ok(Self { revoked: Arc::new(Revoked::parse(lists)?), ..self })
    }

    fn verify<'c>(
        &self,
        own: &'c [u8],
        others: &[CertificateDer<'_>],
        usage: &[u8],
        now: UnixTime,
    ) -> Result<Certificate<'c>, Error> {
        let others: Option<Vec<_>> = others.iter().map(|it| Certificate::parse(it)).collect();
        let (own, others) =
            Certificate::parse(own).zip(others).ok_or(CertificateError::BadEncoding)?;
        let rules = Rules {
            roots: &self.roots,
            checks_dates_of_roots: self.checks_dates_of_roots,
            revoked: &self.revoked,
            algorithms: provider()?.signature_verification_algorithms.all,
            usage,
            now,
        };
        rules.verify(&own, &others)?;
        cluster::verify(&own, &rules)?;
        Ok(own)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let own = self.verify(own, others, SERVER_AUTH, now)?;
        if names::include(&own.names, &name.to_str()) {
            return Ok(ServerCertVerified::assertion());
        }
        let presented = own.names.iter().map(ToString::to_string).collect();
        Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }
            .into())
    }

    crate::signature_methods!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.roots.subjects
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(own, others, CLIENT_AUTH, now).map(|_| ClientCertVerified::assertion())
    }

    crate::signature_methods!(@clients);
}
