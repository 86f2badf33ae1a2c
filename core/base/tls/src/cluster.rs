//! The certificates that a cluster issues to itself. rustls-webpki judges them.

use crate::certificate::Certificate;
use crate::path::{CLIENT_AUTH, Rules, SERVER_AUTH};
use crate::x509::{OID, SEQUENCE, SET, encode};
use crate::{Unsupported, certificates_in_pem, provider};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::CertificateDer;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{Error, RootCertStore};
use std::sync::Arc;
use webpki::{EndEntityCert, KeyUsage};

/// The common names of the authorities that a cluster creates for its API.
const AUTHORITIES: [&str; 3] = ["quorate", "quorate-front-proxy", "quorate-pod-api"];

const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
const UTF8_STRING: u8 = 0x0c;

/// rustls' own verifiers, for mutual TLS in which Quorate has issued every certificate. They know an
/// authority by its name and key, and ignore its dates.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PeerVerifiers {
    /// Verifies those who connect.
    pub clients: Arc<dyn ClientCertVerifier>,
    /// Verifies those who answer.
    pub servers: Arc<dyn ServerCertVerifier>,
}

impl PeerVerifiers {
    /// Trusts the authorities in a PEM text.
    ///
    /// # Errors
    /// One of them cannot be decoded, there is none, or the application has chosen no provider.
    pub fn of_pem(authorities: &[u8]) -> Result<Self, Unsupported> {
        let mut roots = RootCertStore::empty();
        for authority in certificates_in_pem(authorities)? {
            roots.add(authority).map_err(refused)?;
        }
        let roots = Arc::new(roots);
        let provider = provider().map_err(|error| Unsupported::new(error.to_string()))?;
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider.clone());
        let servers = WebPkiServerVerifier::builder_with_provider(roots, provider);
        Ok(Self {
            clients: clients.build().map_err(refused)?,
            servers: servers.build().map_err(refused)?,
        })
    }
}

/// Asks webpki about a certificate that a cluster has issued. Any other passes.
pub(crate) fn verify(own: &Certificate<'_>, rules: &Rules<'_>) -> Result<(), Error> {
    let roots: Vec<_> = rules.roots.named(own.issuer).map(CertificateDer::from).collect();
    if roots.is_empty() || !is_issued_by_cluster(own) {
        return Ok(());
    }
    let anchors: Vec<_> = roots.iter().flat_map(webpki::anchor_from_trusted_cert).collect();
    let usage =
        if rules.usage == SERVER_AUTH { KeyUsage::server_auth() } else { KeyUsage::client_auth() };
    let der = CertificateDer::from(own.der);
    let own = match EndEntityCert::try_from(&der) {
        Ok(own) => own,
        // It was signed by hand, for example with critical policies, which the caller has checked.
        Err(webpki::Error::UnsupportedCriticalExtension) => return Ok(()),
        Err(error) => return Err(refused(error).into()),
    };
    own.verify_for_usage(rules.algorithms, &anchors, &[], rules.now, usage, None, None)
        .map_err(refused)?;
    Ok(())
}

/// Administrators also sign with the cluster's key by hand, often in forms that only Go accepts.
fn is_issued_by_cluster(certificate: &Certificate<'_>) -> bool {
    let usages = &certificate.extended_key_usages;
    AUTHORITIES.iter().any(|name| certificate.issuer == distinguished_name(name))
        && !certificate.is_ca
        && !usages.is_empty()
        && usages.iter().all(|usage| [SERVER_AUTH, CLIENT_AUTH].contains(usage))
}

fn distinguished_name(common_name: &str) -> Vec<u8> {
    let value = encode(UTF8_STRING, &[common_name.as_bytes()]);
    let attribute = encode(SEQUENCE, &[&encode(OID, &[COMMON_NAME]), &value]);
    encode(SEQUENCE, &[&encode(SET, &[&attribute])])
}

fn refused(error: impl std::error::Error) -> Unsupported {
    Unsupported::new(format!("it is no valid certificate of the cluster: {error}"))
}
