//! Issues certificates for signing requests (PKCS #10) with any common type of key.

use super::PkiError;
use super::authority::{Authority, failed, of_leaf};
use crate::BoxError;
use quorate_seams::WallTime;
use rcgen::{
    CertificateParams, CertificateSigningRequestParams, DnType, DnValue, ExtendedKeyUsagePurpose,
};
use std::time::Duration;

/// A request whose sender has proved that it holds the private key.
#[derive(Debug)]
pub(crate) struct CertificateRequest(CertificateSigningRequestParams);

impl CertificateRequest {
    /// Reads a request in PEM format.
    pub(crate) fn read(pem: &[u8]) -> Result<Self, BoxError> {
        Ok(Self(CertificateSigningRequestParams::from_pem(std::str::from_utf8(pem)?)?))
    }

    /// The user name in the request; empty if there is none.
    pub(crate) fn user(&self) -> String {
        self.name(&DnType::CommonName)
    }

    /// The group in the request; empty if there is none.
    pub(crate) fn group(&self) -> String {
        self.name(&DnType::OrganizationName)
    }

    /// In every encoding in which the API reads the names of certificates.
    fn name(&self, kind: &DnType) -> String {
        match self.0.params.distinguished_name.get(kind) {
            Some(DnValue::Utf8String(text)) => text.clone(),
            Some(DnValue::PrintableString(text)) => text.to_string(),
            Some(DnValue::Ia5String(text)) => text.to_string(),
            Some(DnValue::TeletexString(text)) => text.to_string(),
            Some(DnValue::BmpString(text)) => {
                let (pairs, _) = text.as_bytes().as_chunks::<2>();
                let units: Vec<u16> = pairs.iter().map(|pair| u16::from_be_bytes(*pair)).collect();
                String::from_utf16_lossy(&units)
            }
            _ => String::new(),
        }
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
        let mut params = CertificateParams::default();
        params.distinguished_name = request.0.params.distinguished_name.clone();
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        of_leaf(&mut params, life, now);
        let signed = params.signed_by(&request.0.public_key, self.issuer());
        signed.map(|certificate| certificate.pem()).map_err(failed(&request.user()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::KeyPair;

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
            assert_eq!(
                CertificateRequest::read(pem.as_bytes()).unwrap().group(),
                GROUP,
                "{name:?}"
            );
        }
    }
}
