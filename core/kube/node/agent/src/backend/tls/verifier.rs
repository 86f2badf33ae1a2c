//! Verifies certificates by comparing them with those that nodes have published. Their issuers do
//! not matter.

use quorate_seams::sync::RwLock;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DistinguishedName, Error};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The accepted certificates, both for servers and for clients. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerVerifier {
    certificates: Arc<RwLock<BTreeSet<Vec<u8>>>>,
}

impl PeerVerifier {
    /// Replaces the accepted certificates. Open connections stay.
    pub(super) fn replace(&self, certificates: BTreeSet<Vec<u8>>) {
        *self.certificates.write() = certificates;
    }

    fn check(&self, shown: &CertificateDer<'_>) -> Result<(), Error> {
        match self.certificates.read().contains(&shown[..]) {
            true => Ok(()),
            false => Err(CertificateError::UnknownIssuer.into()),
        }
    }
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(shown).map(|()| ServerCertVerified::assertion())
    }

    quorate_tls::signature_methods!();
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(shown).map(|()| ClientCertVerified::assertion())
    }

    quorate_tls::signature_methods!();
}
