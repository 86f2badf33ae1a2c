//! Lists of revoked certificates (RFC 5280, section 5). Pure.

use crate::Unsupported;
use crate::certificate::Certificate;
use crate::pem::decode;
use crate::x509::{Element, INTEGER, SEQUENCE};
use rustls::pki_types::CertificateRevocationListDer;
use rustls::pki_types::pem::PemObject;
use std::collections::{BTreeMap, BTreeSet};

/// The serial numbers of revoked certificates, by the name of their CA. As in etcd, the lists are trusted like the rest
/// of the configuration: neither their signatures nor their dates are checked.
#[derive(Debug, Default)]
pub(crate) struct Revoked(BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>);

impl Revoked {
    /// Reads one list in DER, or any number in PEM.
    pub(crate) fn parse(lists: &[u8]) -> Result<Self, Unsupported> {
        let mut all = Self::default();
        if all.add(lists).is_some() {
            return Ok(all);
        }
        let is_read = CertificateRevocationListDer::pem_slice_iter(decode(lists).as_bytes())
            .all(|list| list.is_ok_and(|list| all.add(&list).is_some()));
        match is_read && !all.0.is_empty() {
            true => Ok(all),
            false => Err(Unsupported::new("not a revocation list in PEM or DER format")),
        }
    }

    fn add(&mut self, list: &[u8]) -> Option<()> {
        let outer = Element::tagged(SEQUENCE, list).filter(|it| it.whole.len() == list.len())?;
        let fields = Element::sequence(outer.content)?;
        // A list of version 1 has no version field.
        let fields = &fields[usize::from(fields.first()?.tag == INTEGER)..];
        let [_algorithm, issuer, this_update, rest @ ..] = fields else { return None };
        // A certificate has its validity in this place.
        if this_update.tag == SEQUENCE {
            return None;
        }
        let mut serials = BTreeSet::new();
        for entries in rest.iter().filter(|field| field.tag == SEQUENCE) {
            for entry in entries.children()? {
                serials.insert(Element::tagged(INTEGER, entry.content)?.content.to_vec());
            }
        }
        self.0.entry(issuer.whole.to_vec()).or_default().append(&mut serials);
        Some(())
    }

    /// Whether the list of its own CA names a certificate.
    pub(crate) fn by_its_issuer(&self, certificate: &Certificate<'_>) -> bool {
        self.0.get(certificate.issuer).is_some_and(|list| list.contains(certificate.serial))
    }

    /// The same, but if its CA has no list, all others count: etcd compares only serial numbers.
    pub(crate) fn by_anybody(&self, certificate: &Certificate<'_>) -> bool {
        match self.0.contains_key(certificate.issuer) {
            true => self.by_its_issuer(certificate),
            false => self.0.values().any(|list| list.contains(certificate.serial)),
        }
    }
}
