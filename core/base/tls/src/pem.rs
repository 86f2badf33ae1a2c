//! Reads the certificates and the key that a program shows to its peers.

use crate::unsupported::{MAX_RSA_BITS_TO_SIGN, Unsupported};
use crate::x509::{Element, Tbs};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::borrow::Cow;

/// PEM as text, however an editor has saved it. Bytes that are no text are replaced: around the blocks they mean
/// nothing, and within a block the parser of PEM refuses the replacement.
pub(crate) fn decode(pem: &[u8]) -> Cow<'_, str> {
    encoding_rs::UTF_8.decode(pem).0
}

/// The certificates in a PEM text.
///
/// # Errors
/// The text is damaged, or has none.
pub fn certificates_in_pem(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Unsupported> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(decode(pem).as_bytes()).collect();
    let found = found.map_err(|error| Unsupported::new(format!("invalid PEM: {error}")))?;
    match (found.is_empty(), Tbs::of(pem)) {
        (false, _) => Ok(found),
        (true, None) => Err(Unsupported::new("no certificate in PEM format found")),
        (true, Some(_)) => Err(Unsupported::new(
            "the certificate is in DER format; convert it with `openssl x509 -inform der -in FILE -out new.crt`",
        )),
    }
}

/// A chain of certificates with the private key of the first one, from PEM. Whether a certificate is acceptable is
/// up to the peer: only its key is checked.
///
/// # Errors
/// The key cannot be read, is of an unsupported type, or belongs to another certificate.
pub fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: &[u8],
    provider: &CryptoProvider,
) -> Result<CertifiedKey, Unsupported> {
    let public = chain.first().and_then(|own| Tbs::of(own)).map(|tbs| tbs.public_key);
    let public = public.ok_or_else(|| Unsupported::new("the certificate cannot be decoded"))?;
    let key = provider.key_provider.load_private_key(private_key(decode(key).as_bytes())?).map_err(|_| {
        let fields = Element::first(public).map_or(&[][..], |key| key.content);
        Unsupported::of_key("the", fields, MAX_RSA_BITS_TO_SIGN).unwrap_or_else(|| {
            Unsupported::new(
                "the key is damaged, of another type than the certificate's, or in an unsupported form; \
                 `openssl ec -param_enc named_curve -conv_form uncompressed -in FILE -out new.key` converts an \
                 ECDSA key",
            )
        })
    })?;
    if key.public_key().is_some_and(|own| own[..] != *public) {
        return Err(Unsupported::new(
            "the key does not belong to the first certificate, which must be followed by those of its CAs",
        ));
    }
    Ok(CertifiedKey::new(chain, key))
}

fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, Unsupported> {
    PrivateKeyDer::from_pem_slice(pem).map_err(|_| {
        let reason = if String::from_utf8_lossy(pem).contains("ENCRYPTED") {
            "the key has a password; remove it with `openssl pkey -in FILE -out new.key`"
        } else {
            "no private key in PEM format found; `openssl pkey -in FILE -out new.key` converts other formats"
        };
        Unsupported::new(reason)
    })
}
