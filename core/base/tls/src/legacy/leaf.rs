//! Lets rustls verify two kinds of a peer's own certificate that Go accepts and it does not: version 1, which
//! `openssl x509 -req` makes, and those marked as an authority, which `openssl req -x509` makes.
//!
//! rustls gets a stand-in: the same fields in version 3, without basic constraints, and with the original in an
//! extension. It applies all its rules to the stand-in, and the signature is checked against the original.
//!
//! Invariants: a signature counts for a stand-in only if that follows byte for byte from what was signed. No stand-in
//! is an authority.

use crate::x509::{BOOLEAN, Element, OCTET_STRING, SEQUENCE, Tbs, encode};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};
use std::sync::{Arc, OnceLock};

/// The object identifier 2.5.29.19.
const BASIC_CONSTRAINTS: &[u8] = &[0x06, 0x03, 0x55, 0x1d, 0x13];
/// The object identifier of the extension with the original: 2.25.0, the nil UUID. Stand-ins are never sent.
const ORIGINAL: &[u8] = &[0x06, 0x02, 0x69, 0x00];

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// The certificate that rustls is to see in place of a peer's own; most are their own stand-in.
pub(super) fn stand_in<'a>(certificate: &'a CertificateDer<'_>) -> CertificateDer<'a> {
    let rewritten = || {
        let outer = Element::first(certificate).filter(|it| it.whole.len() == certificate.len())?;
        let [tbs, algorithm, signature] = outer.children()?[..] else { return None };
        Some(encode(outer.tag, &[&rewrite(tbs.whole)?, algorithm.whole, signature.whole]))
    };
    rewritten().map_or_else(|| CertificateDer::from(&certificate[..]), CertificateDer::from)
}

/// The signed part of the stand-in; `None` if none is needed.
fn rewrite(original: &[u8]) -> Option<Vec<u8>> {
    let tbs = Tbs::read(original)?;
    let is_authority = |extension: &&[u8]| {
        let constraints = value(extension, BASIC_CONSTRAINTS).and_then(Element::first);
        let first = constraints.and_then(|constraints| Element::first(constraints.content));
        first.is_some_and(|first| first.tag == BOOLEAN && first.content != [0])
    };
    if tbs.version > 1 && !tbs.extensions.iter().any(is_authority) {
        return None;
    }
    let original = encode(SEQUENCE, &[ORIGINAL, &encode(OCTET_STRING, &[original])]);
    let mut tbs: Tbs<'_> = tbs;
    tbs.extensions.retain(|extension| value(extension, BASIC_CONSTRAINTS).is_none());
    tbs.extensions.push(&original);
    Some(tbs.to_der())
}

/// What was signed, if this is the signed part of a stand-in.
fn original(tbs: &[u8]) -> Option<&[u8]> {
    let last = Tbs::read(tbs)?.extensions.pop()?;
    let original = value(last, ORIGINAL)?;
    (rewrite(original)? == tbs).then_some(original)
}

/// The value of an extension, if it has this identifier.
fn value<'a>(extension: &'a [u8], identifier: &[u8]) -> Option<&'a [u8]> {
    let fields = Element::first(extension)?.children()?;
    (fields.first()?.whole == identifier).then_some(fields.last()?.content)
}

/// The shared provider, with signature checks that know stand-ins.
pub(super) fn provider() -> Arc<CryptoProvider> {
    // rustls needs static algorithms. The shared provider changes at most once: when the application installs one.
    static BUILT_IN: OnceLock<Vec<Algorithm>> = OnceLock::new();
    static INSTALLED: OnceLock<Vec<Algorithm>> = OnceLock::new();
    let (mut provider, cell) = match CryptoProvider::get_default() {
        Some(installed) => (CryptoProvider::clone(installed), &INSTALLED),
        None => (crate::provider::from_features(), &BUILT_IN),
    };
    let plain = provider.signature_verification_algorithms.all;
    let wrap = |algorithm: &Algorithm| -> Algorithm { Box::leak(Box::new(OfOriginal(*algorithm))) };
    let wrapped = cell.get_or_init(|| plain.iter().map(wrap).collect());
    provider.signature_verification_algorithms.all = wrapped.as_slice();
    Arc::new(provider)
}

/// Checks the signature of a stand-in against its original, and any other as usual.
#[derive(Debug)]
struct OfOriginal(Algorithm);

impl SignatureVerificationAlgorithm for OfOriginal {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        self.0.verify_signature(public_key, original(message).unwrap_or(message), signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }

    fn fips(&self) -> bool {
        self.0.fips()
    }
}
