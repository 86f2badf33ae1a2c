//! The [`Verifier`] beside rustls-webpki.

use super::KEY;
use crate::Verifier;
use crate::x509::{BIT_STRING, Element, SEQUENCE, encode};
use ring::signature::Ed25519KeyPair;
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime, alg_id};
use rustls::server::danger::ClientCertVerifier;
use std::time::Duration;
use webpki::{EndEntityCert, KeyUsage};

/// A day in 2030.
const NOW: UnixTime = UnixTime::since_unix_epoch(Duration::from_secs(1_900_000_000));

/// Takes the signed parts of a root, an intermediate and a client's certificate, and signs them, so
/// that mutations get past the signature. Returns whether both verifiers accept the chain.
///
/// The two differ on purpose in the forms that they read. They must agree on what a chain proves.
pub(super) fn compare(input: &[u8]) -> bool {
    let Some([root, intermediate, own]) = signed(input) else { return false };
    let Ok(verifier) = Verifier::new(vec![root.clone()]) else { return false };
    if own == root {
        return false;
    }
    let others = [intermediate];
    let ours = verifier.ignore_dates_of_roots().verify_client_cert(&own, &others, NOW);
    match (ours, verdict_of_webpki(&root, &others, &own)) {
        (Ok(_), Ok(())) => return true,
        (Ok(_), Err(error)) => assert!(!is_a_fault_for_webpki(&error), "webpki says {error}"),
        (Err(error), Ok(())) => assert!(!is_a_fault_for_us(&error), "only we say {error}"),
        (Err(_), Err(_)) => {}
    }
    false
}

/// Each of the three, signed.
pub(super) fn signed(input: &[u8]) -> Option<[CertificateDer<'static>; 3]> {
    let all = encode(SEQUENCE, &[input]);
    let parts: [Element<'_>; 3] = Element::first(&all)?.children()?.try_into().ok()?;
    let key = Ed25519KeyPair::from_pkcs8_maybe_unchecked(KEY).unwrap();
    let algorithm = encode(SEQUENCE, &[alg_id::ED25519.as_ref()]);
    Some(parts.map(|part| {
        let signature = encode(BIT_STRING, &[&[0], key.sign(part.whole).as_ref()]);
        encode(SEQUENCE, &[part.whole, &algorithm, &signature]).into()
    }))
}

fn verdict_of_webpki(
    root: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    own: &CertificateDer<'_>,
) -> Result<(), webpki::Error> {
    let anchors = [webpki::anchor_from_trusted_cert(root)?];
    // Otherwise webpki would pass over one that it cannot read, and report an unknown issuer.
    EndEntityCert::try_from(&others[0])?;
    let usage = KeyUsage::client_auth();
    EndEntityCert::try_from(own)?
        .verify_for_usage(&[webpki::ring::ED25519], &anchors, others, NOW, usage, None, None)
        .map(drop)
}

fn is_a_fault_for_webpki(error: &webpki::Error) -> bool {
    use webpki::Error;
    matches!(
        error,
        Error::CertExpired { .. }
            | Error::CertNotValidYet { .. }
            | Error::EndEntityUsedAsCa
            | Error::InvalidCertValidity
            | Error::InvalidSignatureForPublicKey
            | Error::NameConstraintViolation
            | Error::PathLenConstraintViolated
            | Error::RequiredEkuNotFoundContext(_)
            | Error::SignatureAlgorithmMismatch
            | Error::UnknownIssuer
    )
}

fn is_a_fault_for_us(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(
            CertificateError::BadSignature
                | CertificateError::ExpiredContext { .. }
                | CertificateError::InvalidPurpose
                | CertificateError::NotValidYetContext { .. }
                | CertificateError::UnknownIssuer
        )
    )
}
