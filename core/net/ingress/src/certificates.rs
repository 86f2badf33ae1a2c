//! The certificates of hosts, from Secrets of the type `kubernetes.io/tls`.

use crate::routes::{host_patterns, without_port};
use quorate_kinds::Secret;
use quorate_types::{ContextError, ErrorContext};
use rustls::sign::CertifiedKey;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The certificate of each host. Hosts are written as in rules: exact, `*.example.com`, or empty for all others.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certificates(BTreeMap<String, Arc<CertifiedKey>>);

impl Certificates {
    /// Adds a certificate for these hosts, or for all others if there are none. A host that has one keeps it.
    pub(crate) fn add(&mut self, hosts: &[String], certificate: &Arc<CertifiedKey>) {
        let hosts = hosts.iter().map(|host| host.to_ascii_lowercase());
        let all = hosts.len() == 0;
        for host in hosts.chain(all.then(String::new)) {
            self.0.entry(host).or_insert_with(|| Arc::clone(certificate));
        }
    }

    /// The certificate for the host that a client names in the TLS handshake (SNI).
    pub(crate) fn find(&self, host: Option<&str>) -> Option<Arc<CertifiedKey>> {
        let host = without_port(host.unwrap_or_default());
        host_patterns(&host).iter().find_map(|host| self.0.get(&**host)).cloned()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Parses the certificate in a Secret. The error says what is wrong with it.
pub(crate) fn certificate(secret: &Secret) -> Result<Arc<CertifiedKey>, ContextError> {
    let part = |name: &str| {
        let data = secret.data.as_ref().and_then(|data| data.get(name));
        data.map(|bytes| bytes.0.as_slice()).ok_or_else(|| format!("has no {name:?}"))
    };
    let chain = quorate_tls::certificates_in_pem(part("tls.crt")?);
    let chain = chain.context("has no valid PEM in \"tls.crt\"")?;
    let certified = quorate_tls::certified_key(chain, part("tls.key")?, &quorate_tls::provider());
    certified.map(Arc::new).context("cannot be used")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_kinds::k8s_openapi::ByteString;

    fn secret(certificate: &str, key: &str) -> Secret {
        let part = |name: &str, text: &str| (name.to_owned(), ByteString(text.into()));
        let data = BTreeMap::from([part("tls.crt", certificate), part("tls.key", key)]);
        Secret { data: Some(data), ..Secret::default() }
    }

    #[test]
    fn a_host_gets_its_own_certificate_or_the_default() {
        let made = ["one", "two", "three"].map(|name| {
            let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
            certificate(&secret(&made.cert.pem(), &made.signing_key.serialize_pem())).unwrap()
        });
        let mut all = Certificates::default();
        all.add(&["Web.a.test".to_owned()], &made[0]);
        all.add(&["*.a.test".to_owned(), "web.a.test".to_owned()], &made[1]);
        let is = |found: Option<Arc<CertifiedKey>>, wanted: usize| {
            Arc::ptr_eq(&found.unwrap(), &made[wanted])
        };
        assert!(is(all.find(Some("web.a.test")), 0) && is(all.find(Some("x.a.test")), 1));
        assert!(all.find(Some("b.test")).is_none() && all.find(None).is_none());
        all.add(&[], &made[2]);
        assert!(is(all.find(Some("b.test")), 2) && is(all.find(None), 2));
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
