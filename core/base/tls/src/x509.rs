//! Takes certificates apart and puts them together again (RFC 5280, section 4.1). Pure.
//!
//! Invariant: no input causes a panic; unreadable input gives `None`.

pub(crate) use quorate_types::der::{BIT_STRING, BOOLEAN, INTEGER, OCTET_STRING, OID, SET};
pub use quorate_types::der::{Element, SEQUENCE, encode};

const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

/// The part of a certificate that is signed (`TBSCertificate`). Its fields are whole elements.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Tbs<'a> {
    /// 1, 2 or 3.
    pub(crate) version: u8,
    pub(crate) serial: &'a [u8],
    pub(crate) algorithm: &'a [u8],
    pub(crate) issuer: Element<'a>,
    pub(crate) validity: &'a [u8],
    /// The name of the holder.
    pub subject: &'a [u8],
    /// Its `SubjectPublicKeyInfo`.
    pub public_key: &'a [u8],
    pub(crate) extensions: Vec<&'a [u8]>,
}

impl<'a> Tbs<'a> {
    /// The signed part of a certificate.
    #[must_use]
    pub fn of(certificate: &'a [u8]) -> Option<Self> {
        Self::read(Element::first(certificate)?.content)
    }

    pub(crate) fn read(tbs: &'a [u8]) -> Option<Self> {
        let fields = Element::sequence(tbs)?;
        let (version, fields) = match fields.first()?.content_of(VERSION) {
            None => (1, &fields[..]),
            Some(&[INTEGER, 1, number @ 0..=2]) => (number + 1, &fields[1..]),
            Some(_) => return None,
        };
        let &[serial, algorithm, issuer, validity, subject, public_key, ref rest @ ..] = fields
        else {
            return None;
        };
        let extensions = match rest.iter().find(|field| field.tag == EXTENSIONS) {
            Some(field) => Element::first(field.content)?.children()?,
            None => Vec::new(),
        };
        Some(Self {
            version,
            serial: serial.whole,
            algorithm: algorithm.whole,
            issuer,
            validity: validity.whole,
            subject: subject.whole,
            public_key: public_key.whole,
            extensions: extensions.iter().map(|extension| extension.whole).collect(),
        })
    }

    /// Its bytes, in version 3.
    #[must_use]
    pub fn to_der(&self) -> Vec<u8> {
        let version = encode(VERSION, &[&[0x02, 0x01, 0x02]]);
        let extensions = match self.extensions.is_empty() {
            true => Vec::new(),
            false => encode(EXTENSIONS, &[&encode(SEQUENCE, &self.extensions)]),
        };
        let Self { serial, algorithm, issuer, validity, subject, public_key, .. } = *self;
        let names = [issuer.whole, validity, subject].concat();
        encode(SEQUENCE, &[&version, serial, algorithm, &names, public_key, &extensions])
    }

    /// The certificate that consists of this and a signature of [`Tbs::to_der`].
    #[must_use]
    pub fn with_signature(&self, signature: &[u8]) -> Vec<u8> {
        let signature = encode(BIT_STRING, &[&[0], signature]);
        encode(SEQUENCE, &[&self.to_der(), self.algorithm, &signature])
    }
}
