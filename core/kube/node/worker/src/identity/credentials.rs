//! A node's private key and its certificates, stored together in PEM. Apart from key generation, this code is pure.

use crate::error::Cause;
use quorate_seams::WallTime;
use quorate_tls::{Verifier, is_valid_for_host};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use std::sync::Arc;

/// The DNS name in certificates of servers that connect to nodes.
const SERVER: &str = "kube-apiserver.quorate.internal";

/// A private key, and the certificate for it if there is one.
pub(super) struct Credentials {
    text: String,
    key: KeyPair,
    signed: Option<Signed>,
}

/// A certificate, and the authority that has signed it.
struct Signed {
    certificate: CertificateDer<'static>,
    /// Verifies any client certificate of the cluster's authority.
    cluster: Arc<dyn ClientCertVerifier>,
}

impl Credentials {
    /// Generates a new key.
    pub(super) fn make() -> Result<Self, Cause> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        Ok(Self { text: key.serialize_pem(), key, signed: None })
    }

    /// Parses only the key, whatever follows it.
    pub(super) fn read_key(text: &str) -> Option<Self> {
        let key = KeyPair::from_pem(text).ok()?;
        Some(Self { text: key.serialize_pem(), key, signed: None })
    }

    /// Parses a key and, if present, the certificates after it: the node's certificate and that of the authority.
    pub(super) fn read(text: &str) -> Result<Self, Cause> {
        let key = KeyPair::from_pem(text)?;
        let certificates = CertificateDer::pem_slice_iter(text.as_bytes());
        let certificates: Result<Vec<_>, _> = certificates.collect();
        let signed = match &certificates?[..] {
            [] => None,
            [certificate, .., authority] => {
                let certificate = certificate.clone();
                Some(Signed { certificate, cluster: verifier(authority)? })
            }
            [_] => return Err("the certificate of the cluster's authority is missing".into()),
        };
        Ok(Self { text: text.to_owned(), key, signed })
    }

    /// The same key with these certificates.
    pub(super) fn with(&self, certificates: &str) -> Result<Self, Cause> {
        let read = Self::read(&format!("{}{certificates}", self.key.serialize_pem()))?;
        match read.signed {
            Some(_) => Ok(read),
            None => Err("the server's response has no certificate".into()),
        }
    }

    /// Key and certificates in PEM.
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Whether there is a certificate that is valid at this time.
    pub(super) fn is_valid_at(&self, time: WallTime) -> bool {
        let time = UnixTime::since_unix_epoch(time.0);
        let holds = |it: &Signed| it.cluster.verify_client_cert(&it.certificate, &[], time).is_ok();
        self.signed.as_ref().is_some_and(holds)
    }

    /// Creates a certificate signing request for a node of this name, in PEM.
    pub(super) fn request(&self, node: &str) -> Result<String, Cause> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
        params.distinguished_name.push(DnType::CommonName, format!("system:node:{node}"));
        let request = params.serialize_request(&self.key).and_then(|request| request.pem());
        Ok(request?)
    }

    /// Verifies client certificates of the cluster; `None` without a certificate.
    pub(super) fn cluster(&self) -> Option<Arc<dyn ClientCertVerifier>> {
        self.signed.as_ref().map(|signed| Arc::clone(&signed.cluster))
    }
}

fn verifier(authority: &CertificateDer<'static>) -> Result<Arc<dyn ClientCertVerifier>, Cause> {
    // Servers renew the certificate of the authority for the same key, and this copy may be older.
    let verifier = Verifier::new(vec![authority.clone()])?.ignore_dates_of_roots();
    // Monitoring authenticates with a bearer token instead.
    Ok(Arc::new(verifier.allow_unauthenticated()))
}

/// Whether a certificate of the cluster's authority belongs to a server.
pub(super) fn is_of_server(certificate: &CertificateDer<'_>) -> bool {
    is_valid_for_host(certificate, SERVER)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, ExtendedKeyUsagePurpose, IsCa, Issuer};
    use std::time::{Duration, SystemTime};

    /// The certificate of an authority, and one that it signs for the key, valid on the first day of 1970 only.
    fn signed(credentials: &Credentials, names: &[&str]) -> String {
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let root = authority.self_signed(&key).unwrap().pem();
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names).unwrap();
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.not_before = SystemTime::UNIX_EPOCH.into();
        params.not_after = (SystemTime::UNIX_EPOCH + Duration::from_secs(86_400)).into();
        let leaf = params.signed_by(&credentials.key, &Issuer::new(authority, key)).unwrap();
        format!("{}{root}", leaf.pem())
    }

    #[test]
    fn a_certificate_is_valid_until_it_expires() {
        let key = Credentials::make().unwrap();
        assert!(key.request("edge").unwrap().contains("BEGIN CERTIFICATE REQUEST"));
        let at = |seconds| WallTime(Duration::from_secs(seconds));
        assert!(!key.is_valid_at(at(10)) && key.cluster().is_none() && key.with("").is_err());
        let whole = key.with(&signed(&key, &["a"])).unwrap();
        let again = Credentials::read(whole.text()).unwrap();
        assert!(again.is_valid_at(at(10)) && !again.is_valid_at(at(90_000)));
        assert_eq!(again.key.public_key_pem(), key.key.public_key_pem());
        assert!(Credentials::read("nothing").is_err());
    }

    #[test]
    fn a_server_is_known_by_its_name_alone() {
        let key = Credentials::make().unwrap();
        for (names, is_server) in [(vec!["a", SERVER], true), (vec!["a"], false), (vec![], false)] {
            let certificate = CertificateDer::from_pem_slice(signed(&key, &names).as_bytes());
            assert_eq!(is_of_server(&certificate.unwrap()), is_server, "{names:?}");
        }
        assert!(!is_of_server(&CertificateDer::from(vec![1, 2, 3])));
    }
}
