//! The certificates of hosts, from Secrets of the type `kubernetes.io/tls`.

use quorate_kinds::Secret;
use quorate_types::{ContextError, ErrorContext};
use rcgen::{CertificateParams, DnType, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use std::sync::Arc;

/// A self-signed certificate for the hosts that have none. It is valid for none of them, so nothing depends on its key,
/// which is never stored.
pub(crate) fn self_signed() -> Result<Arc<CertifiedKey>, ContextError> {
    let key = KeyPair::generate().context("cannot generate a key")?;
    let mut params =
        CertificateParams::new(["ingress.local".to_owned()]).context("invalid name")?;
    params.distinguished_name.push(DnType::CommonName, "Quorate Ingress default certificate");
    let chain = vec![params.self_signed(&key).context("cannot sign")?.der().clone()];
    certified(chain, key.serialize_pem().as_bytes())
}

/// Parses the certificate in a Secret. The error says what is wrong with it.
pub(crate) fn certificate(secret: &Secret) -> Result<Arc<CertifiedKey>, ContextError> {
    let part = |name: &str| {
        let data = secret.data.as_ref().and_then(|data| data.get(name));
        data.map(|bytes| bytes.0.as_slice()).ok_or_else(|| format!("has no {name:?}"))
    };
    let chain = quorate_tls::certificates_in_pem(part("tls.crt")?);
    let chain = chain.context("has no valid PEM in \"tls.crt\"")?;
    certified(chain, part("tls.key")?)
}

fn certified(
    chain: Vec<CertificateDer<'static>>,
    key: &[u8],
) -> Result<Arc<CertifiedKey>, ContextError> {
    let provider = quorate_tls::provider().context("cannot be used")?;
    quorate_tls::certified_key(chain, key, &provider).map(Arc::new).context("cannot be used")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_kinds::k8s_openapi::ByteString;
    use std::collections::BTreeMap;

    fn secret(certificate: &str, key: &str) -> Secret {
        let part = |name: &str, text: &str| (name.to_owned(), ByteString(text.into()));
        let data = BTreeMap::from([part("tls.crt", certificate), part("tls.key", key)]);
        Secret { data: Some(data), ..Secret::default() }
    }

    #[test]
    fn invalid_tls_secrets_are_explained() {
        let made = |name: &str| rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        let (one, two) = (made("a"), made("b"));
        let (pem, key) = (one.cert.pem(), two.signing_key.serialize_pem());
        for (secret, words) in [
            (Secret::default(), "has no \"tls.crt\""),
            (secret("", &key), "no certificate"),
            (secret(&pem, "x"), "no private key"),
            (secret(&pem, &key), "does not belong"),
        ] {
            let error = certificate(&secret).unwrap_err();
            assert!(error.message().contains(words), "{error}");
        }
    }
}
