//! Certificate signing requests (PKCS #10) of clients that keep their private key to themselves.
//!
//! Invariant: as for certificates, no input causes a panic; unreadable input gives `None`.

use super::{Subject, read};
use quorate_types::der::{BIT_STRING, INTEGER, OID, SEQUENCE, content};
use ring::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};

/// Object identifiers of public keys on elliptic curves, of the curve P-256, and of signatures with its keys.
const EC_PUBLIC_KEY: [u8; 7] = [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01];
const P256: [u8; 8] = [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
const ECDSA_WITH_SHA256: [u8; 8] = [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03, 0x02];

/// A request whose sender has proved that it holds the private key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SigningRequest {
    /// The requested subject. It has not been verified.
    pub subject: Subject,
    /// The public key: an uncompressed point on the curve P-256.
    pub public_key: Vec<u8>,
}

impl SigningRequest {
    /// Reads a request in DER; `None` if it is malformed, has another kind of key, or its signature is wrong.
    /// Requested extensions are ignored.
    #[must_use]
    pub fn read(request: &[u8]) -> Option<Self> {
        let (whole, _) = content(request, SEQUENCE)?;
        let (info, rest) = content(whole, SEQUENCE)?;
        let signed = whole.get(..whole.len() - rest.len())?;
        let (algorithm, signature) = content(rest, SEQUENCE)?;
        let (_, fields) = content(info, INTEGER)?;
        let (names, fields) = content(fields, SEQUENCE)?;
        let (key, _) = content(fields, SEQUENCE)?;
        let (kind, point) = content(key, SEQUENCE)?;
        let (family, curve) = content(kind, OID)?;
        let ids = [content(algorithm, OID)?.0, family, content(curve, OID)?.0];
        if ids != [&ECDSA_WITH_SHA256[..], &EC_PUBLIC_KEY, &P256] {
            return None;
        }
        let public_key = bits(point)?;
        let verifier = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, public_key);
        verifier.verify(signed, bits(signature)?).ok()?;
        Some(Self { subject: read(names)?, public_key: public_key.to_vec() })
    }
}

/// The bytes of a bit string whose length is a whole number of bytes.
fn bits(bytes: &[u8]) -> Option<&[u8]> {
    let (unused, bits) = content(bytes, BIT_STRING)?.0.split_first()?;
    (*unused == 0).then_some(bits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, KeyPair, PublicKeyData};

    fn request(key: &KeyPair) -> Vec<u8> {
        let mut params = CertificateParams::new(vec!["ignored.test".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
        params.distinguished_name.push(DnType::CommonName, "system:node:a");
        params.serialize_request(key).unwrap().der().to_vec()
    }

    #[test]
    fn a_request_names_its_subject_and_proves_its_key() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let read = SigningRequest::read(&request(&key)).unwrap();
        assert_eq!(read.subject.common_name, "system:node:a");
        assert_eq!(read.subject.organizations, ["system:nodes"]);
        assert_eq!(read.public_key, key.der_bytes());
    }

    #[test]
    fn a_changed_byte_is_rejected_without_panic() {
        let whole = request(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
        for cut in 0..whole.len() {
            assert_eq!(SigningRequest::read(&whole[..cut]), None, "{cut}");
        }
        for at in 0..whole.len() {
            let mut broken = whole.clone();
            broken[at] ^= 1;
            assert_eq!(SigningRequest::read(&broken), None, "{at}");
        }
    }
}
