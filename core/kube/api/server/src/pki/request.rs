//! Issues certificates for signing requests (PKCS #10) with any common type of key.

use super::PkiError;
use super::authority::{Authority, of_client};
use crate::BoxError;
use quorate_auth::certificate::Subject;
use quorate_seams::WallTime;
use quorate_tls::Unsupported;
use quorate_tls::x509::Element;
use rcgen::{CertificateParams, CertificateSigningRequestParams};
use rustls::pki_types::CertificateSigningRequestDer;
use rustls::pki_types::pem::PemObject;
use std::time::Duration;

/// A request whose sender has proved that it holds the private key.
#[derive(Debug)]
pub(crate) struct CertificateRequest {
    /// Its subject and its public key in DER, which the certificate gets unchanged.
    subject: Vec<u8>,
    public_key: Vec<u8>,
    /// What the API will read in that subject.
    names: Subject,
}

impl CertificateRequest {
    /// Reads a request in PEM format.
    pub(crate) fn read(pem: &[u8]) -> Result<Self, BoxError> {
        let der = CertificateSigningRequestDer::from_pem_slice(pem)
            .map_err(|_| "PEM block type must be CERTIFICATE REQUEST")?;
        let request = Self::decode(&der).ok_or("the request or its subject cannot be decoded")?;
        // This checks the signature.
        let Err(error) = CertificateSigningRequestParams::from_der(&der) else {
            return Ok(request);
        };
        match Unsupported::of_public_key(&request.public_key) {
            Some(cause) => Err(cause.into()),
            None => Err(error.into()),
        }
    }

    fn decode(der: &[u8]) -> Option<Self> {
        let fields = Element::first(Element::first(der)?.content)?.children()?;
        let [_version, name, key, ..] = fields[..] else { return None };
        let names = Subject::of_name(name)?;
        Some(Self { subject: name.whole.to_vec(), public_key: key.whole.to_vec(), names })
    }

    /// Whether the certificate would make its holder a member of this group.
    pub(crate) fn has_group(&self, group: &str) -> bool {
        self.names.organizations.iter().any(|own| own == group)
    }
}

impl Authority {
    /// Issues a client certificate, in PEM format.
    pub(crate) fn grant(
        &self,
        request: &CertificateRequest,
        life: Duration,
        now: WallTime,
    ) -> Result<String, PkiError> {
        let params = of_client(CertificateParams::default(), life, now);
        self.sign_for(params, &request.names.common_name, &request.subject, &request.public_key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_auth::certificate::subject;
    use rcgen::{DnType, DnValue, KeyPair};

    #[test]
    fn a_group_is_read_in_every_encoding() {
        const GROUP: &str = "system:masters";
        for name in [
            DnValue::Utf8String(GROUP.to_owned()),
            DnValue::Ia5String(GROUP.try_into().unwrap()),
            DnValue::TeletexString(GROUP.try_into().unwrap()),
            DnValue::BmpString(GROUP.try_into().unwrap()),
        ] {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::OrganizationName, name.clone());
            let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
            let pem = params.serialize_request(&key).unwrap().pem().unwrap();
            assert!(CertificateRequest::read(pem.as_bytes()).unwrap().has_group(GROUP), "{name:?}");
        }
    }

    #[test]
    fn a_certificate_has_all_groups_and_the_key_of_its_request() {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::OrganizationName, "app1");
        params.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 10]), "app2");
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
        let pem = params.serialize_request(&key).unwrap().pem().unwrap();
        let request = CertificateRequest::read(pem.as_bytes()).unwrap();
        assert!(request.has_group("app1") && request.has_group("app2"));
        let now = WallTime(Duration::from_secs(1_800_000_000));
        let authority = Authority::create("test", now).unwrap();
        let issued = authority.grant(&request, Duration::from_secs(600), now).unwrap();
        let chain = quorate_tls::certificates_in_pem(issued.as_bytes()).unwrap();
        assert_eq!(subject(&chain[0]).unwrap().organizations, ["app1", "app2"]);
        let key = key.serialize_pem();
        quorate_tls::certified_key(chain, key.as_bytes(), &quorate_tls::provider().unwrap())
            .unwrap();
    }
}
