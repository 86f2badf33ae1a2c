//! Reads the identity in a certificate: the names in its subject.
//!
//! The caller must verify the certificate: a subject is only as trustworthy as its signer.
//!
//! Invariant: no input causes a panic; unreadable input gives `None`.

#[cfg(feature = "jwt")]
mod request;

#[cfg(feature = "jwt")]
pub use request::SigningRequest;

use quorate_types::der::{Element, OID, SEQUENCE, SET, content};

/// The names in a certificate's subject that identify a user and its groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// The last common name, as in Go; empty if there is none.
    pub common_name: String,
    /// Organisations, in order.
    pub organizations: Vec<String>,
}

/// The tag of the first, optional field of a certificate.
const VERSION: u8 = 0xa0;
/// Object identifiers 2.5.4.3 and 2.5.4.10.
const COMMON_NAME: [u8; 3] = [0x55, 0x04, 0x03];
const ORGANIZATION: [u8; 3] = [0x55, 0x04, 0x0a];
/// Tags of strings that are read as UTF-8: UTF-8, printable, teletex, IA5.
const TEXT: [u8; 4] = [0x0c, 0x13, 0x14, 0x16];
/// The tag of strings with two bytes a character, which older certificate authorities of Windows
/// write.
const BMP_STRING: u8 = 0x1e;

/// The subject of a certificate in DER; `None` if this is not a certificate, or if a name is not valid
/// text.
#[must_use]
pub fn subject(certificate: &[u8]) -> Option<Subject> {
    let (subject, _) = subject_and_key(certificate)?;
    Subject::of_name(subject)
}

impl Subject {
    /// Reads the distinguished name in a certificate or a signing request; `None` if a name is not valid text.
    #[doc(hidden)]
    #[must_use]
    pub fn of_name(name: Element<'_>) -> Option<Self> {
        read(name.content_of(SEQUENCE)?)
    }
}

/// The subject of a certificate, and its `SubjectPublicKeyInfo` (RFC 5280, section 4.1).
pub(crate) fn subject_and_key(certificate: &[u8]) -> Option<(Element<'_>, Element<'_>)> {
    let fields = Element::sequence(Element::tagged(SEQUENCE, certificate)?.content)?;
    let has_version = fields.first()?.tag == VERSION;
    match fields[usize::from(has_version)..] {
        [_serial, _algorithm, _issuer, _validity, subject, key, ..] => Some((subject, key)),
        _ => None,
    }
}

fn read(mut names: &[u8]) -> Option<Subject> {
    let mut subject = Subject::default();
    while !names.is_empty() {
        let (mut set, rest) = content(names, SET)?;
        names = rest;
        while !set.is_empty() {
            let (attribute, rest) = content(set, SEQUENCE)?;
            set = rest;
            let (kind, value) = content(attribute, OID)?;
            if kind == COMMON_NAME {
                subject.common_name = text(value)?;
            } else if kind == ORGANIZATION {
                subject.organizations.push(text(value)?);
            }
        }
    }
    Some(subject)
}

/// Bytes that are not UTF-8 give no name: a lossy conversion could make two users one.
fn text(value: &[u8]) -> Option<String> {
    let Element { tag, content: text, .. } = Element::first(value)?;
    if tag == BMP_STRING {
        let (pairs, []) = text.as_chunks::<2>() else { return None };
        let units: Vec<u16> = pairs.iter().map(|pair| u16::from_be_bytes(*pair)).collect();
        return String::from_utf16(&units).ok();
    }
    let text = TEXT.contains(&tag).then_some(text)?;
    std::str::from_utf8(text).ok().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, DnValue, KeyPair};

    fn certificate(names: &[(DnType, &str)]) -> Vec<u8> {
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.distinguished_name.remove(DnType::CommonName);
        for (kind, text) in names {
            params.distinguished_name.push(kind.clone(), *text);
        }
        self_signed(&params)
    }

    fn self_signed(params: &CertificateParams) -> Vec<u8> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        params.self_signed(&key).unwrap().der().to_vec()
    }

    #[test]
    fn the_subject_is_found_among_other_attributes() {
        let names = [
            (DnType::CountryName, "DE"),
            (DnType::OrganizationName, "system:masters"),
            (DnType::CustomDnType(vec![2, 5, 4, 10]), "ops"),
            (DnType::CommonName, "röot"),
        ];
        let found = subject(&certificate(&names)).unwrap();
        assert_eq!(found.common_name, "röot");
        assert_eq!(found.organizations, ["system:masters", "ops"]);
        assert_eq!(subject(&certificate(&[])), Some(Subject::default()));
    }

    #[test]
    fn bmp_strings_are_decoded() {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        let name = DnValue::BmpString("röot".try_into().unwrap());
        params.distinguished_name.push(DnType::CommonName, name);
        assert_eq!(subject(&self_signed(&params)).unwrap().common_name, "röot");
    }

    #[test]
    fn arbitrary_bytes_never_panic() {
        let whole = certificate(&[(DnType::CommonName, "root")]);
        for cut in 0..whole.len() {
            assert_eq!(subject(&whole[..cut]), None, "{cut}");
        }
        for at in 0..whole.len().min(400) {
            let mut broken = whole.clone();
            broken[at] ^= 0xff;
            let _ = subject(&broken);
        }
        assert_eq!(subject(&[0x30, 0x88, 1, 2]), None);
    }

    #[test]
    fn a_name_that_is_no_text_makes_no_user() {
        let mut bytes = certificate(&[(DnType::CommonName, "abcd")]);
        let at = bytes.windows(4).rposition(|part| part == b"abcd").unwrap();
        bytes[at] = 0xff;
        assert_eq!(subject(&bytes), None);
    }
}
