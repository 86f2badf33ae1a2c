//! Cipher suites by name.

use super::options::{TlsError, failed};
use rustls::crypto::CryptoProvider;
use rustls::{CipherSuite, ProtocolVersion, SupportedCipherSuite};
use std::sync::Arc;

/// The supported cipher suites of TLS 1.2, which have the same names in Go.
const SUPPORTED: [CipherSuite; 6] = [
    CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
    CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
];

/// Suites that etcd accepts and that cannot be selected here, because they are weak, or belong to
/// TLS 1.3 and are always offered. They are ignored in a list, which is refused only if nothing
/// else is left.
const IGNORED_SUITES: [&str; 17] = [
    "TLS_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
];

/// The cryptography provider with the named suites of TLS 1.2, or with all if the list is empty.
pub(crate) fn provider(names: &[String]) -> Result<CryptoProvider, TlsError> {
    let mut provider = Arc::unwrap_or_clone(quorate_tls::provider().map_err(failed)?);
    if names.is_empty() {
        return Ok(provider);
    }
    let mut chosen = Vec::new();
    for name in names {
        // Go's former names for ChaCha20 lack the hash.
        let full = if name.ends_with("_POLY1305") { &format!("{name}_SHA256") } else { name };
        match SUPPORTED.iter().find(|suite| suite.as_str() == Some(full.as_str())) {
            Some(suite) => {
                chosen.extend(
                    provider.cipher_suites.iter().find(|one| one.suite() == *suite).copied(),
                );
            }
            None if IGNORED_SUITES.contains(&name.as_str()) => {
                tracing::warn!(%name, "ignoring an unsupported cipher suite");
            }
            None => return Err(TlsError::Cipher(name.clone())),
        }
    }
    let of_13 = |suite: &SupportedCipherSuite| suite.version().version == ProtocolVersion::TLSv1_3;
    provider.cipher_suites.retain(of_13);
    provider.cipher_suites.extend(chosen);
    Ok(provider)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suites_are_chosen_by_name_and_unknown_names_are_refused() {
        let all = provider(&[]).unwrap().cipher_suites.len();
        let one = ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256".to_owned()];
        let chosen = provider(&one).unwrap().cipher_suites;
        assert_eq!((chosen.len(), all), (4, 9), "three of TLS 1.3 stay");
        let former = ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305".to_owned()];
        assert_eq!(provider(&former).unwrap().cipher_suites.len(), 4);
        let error = provider(&["TLS_NONE".to_owned()]).unwrap_err();
        assert_eq!(error.to_string(), "unexpected TLS cipher suite \"TLS_NONE\"");
        let weak = ["TLS_RSA_WITH_RC4_128_SHA".to_owned()];
        assert_eq!(provider(&weak).unwrap().cipher_suites.len(), 3);
    }
}
