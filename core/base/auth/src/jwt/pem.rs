//! Reads key files: PEM blocks, and the formats that ring does not read. Pure; accepts untrusted input.

use crate::certificate::subject_and_key;
use pem::Pem;
use quorate_types::der::{BIT_STRING, OCTET_STRING, OID, SEQUENCE, content, encode};

/// The first block with one of these labels.
pub(super) fn find(file: &[u8], labels: &[&str]) -> Option<Pem> {
    pem::parse_many(file).ok()?.into_iter().find(|block| labels.contains(&block.tag()))
}

/// The key bits of a `SubjectPublicKeyInfo` whose algorithm has these object identifiers.
pub(super) fn public_bits(der: &[u8], ids: &[&[u8]]) -> Option<Vec<u8>> {
    let (info, after) = content(der, SEQUENCE)?;
    let (mut algorithm, rest) = content(info, SEQUENCE)?;
    for id in ids {
        let (found, following) = content(algorithm, OID)?;
        if found != *id {
            return None;
        }
        algorithm = following;
    }
    let (bits, trailing) = content(rest, BIT_STRING)?;
    let (&unused, bits) = bits.split_first()?;
    (after.is_empty() && trailing.is_empty() && unused == 0).then(|| bits.to_vec())
}

/// The `SubjectPublicKeyInfo` in a certificate. Nothing else in it is checked: configuring a certificate as
/// a key means trusting it.
pub(super) fn certified(der: &[u8]) -> Option<&[u8]> {
    subject_and_key(der).map(|(_, key)| key.whole)
}

/// Converts a private key on an elliptic curve from the older format to PKCS #8.
pub(super) fn wrap_private(key: &[u8], ids: &[&[u8]]) -> Vec<u8> {
    let ids: Vec<u8> = ids.iter().flat_map(|id| encode(OID, &[id])).collect();
    let version = [0x02, 0x01, 0x00];
    encode(SEQUENCE, &[&version, &encode(SEQUENCE, &[&ids]), &encode(OCTET_STRING, &[key])])
}
