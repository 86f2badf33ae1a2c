//! How the front proxy tells an aggregated server who it is, and who the user is.

use crate::BoxError;
use crate::access::User;
use crate::pki::KeyPair;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_seams::sync::RwLock;
use quorate_types::ContextError;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::sync::Arc;

/// Characters of the keys in a user's `extra` that are escaped in the name of a header.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// The client certificate of the front proxy, which can be replaced.
#[derive(Debug, Default)]
pub(super) struct ClientCertificate(RwLock<Option<Arc<CertifiedKey>>>);

impl ClientCertificate {
    pub(super) fn set(&self, pair: &KeyPair) -> Result<(), BoxError> {
        let chain = vec![CertificateDer::from_pem_slice(pair.certificate.as_bytes())?];
        let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes())?;
        let provider = quorate_tls::provider()?;
        let key = CertifiedKey::from_der(chain, key, &provider)?;
        *self.0.write() = Some(Arc::new(key));
        Ok(())
    }
}

impl ResolvesClientCert for ClientCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.0.read().clone()
    }

    fn has_certs(&self) -> bool {
        self.0.read().is_some()
    }
}

/// The user of this server's own requests.
pub(super) fn aggregator() -> User {
    User::new("system:kube-aggregator").with_group("system:masters")
}

/// Adds the headers that name a user.
///
/// # Errors
/// A name would not arrive as it is.
pub(super) fn describe(user: &User, headers: &mut HeaderMap) -> Result<(), ContextError> {
    let mut add = |name: &str, text: &str| {
        // The receiver would trim the value, and so see another user or group.
        let value = HeaderValue::from_bytes(text.as_bytes()).ok().filter(|_| text.trim() == text);
        let header = HeaderName::try_from(format!("x-remote-{name}")).ok().zip(value);
        let (name, value) = header.ok_or_else(|| format!("{text:?} cannot be sent in a header"))?;
        headers.try_append(name, value).map(drop).map_err(ContextError::wrap)
    };
    add("user", &user.name)?;
    if !user.uid.is_empty() {
        add("uid", &user.uid)?;
    }
    user.groups.iter().try_for_each(|group| add("group", group))?;
    user.extra.iter().try_for_each(|(key, values)| {
        let name = format!("extra-{}", utf8_percent_encode(key, ESCAPED));
        values.iter().try_for_each(|value| add(&name, value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_arrives_unchanged_or_not_at_all() {
        let mut user = User::new("alice").with_group("a").with_group("b");
        user.extra.insert("example.com/scope".to_owned(), vec!["read".to_owned()]);
        let mut headers = HeaderMap::new();
        describe(&user, &mut headers).unwrap();
        assert_eq!(Vec::from_iter(headers.get_all("x-remote-group")), ["a", "b"]);
        assert_eq!(headers["x-remote-extra-example.com%2fscope"], "read");
        for group in ["system:masters ", "a\r\nx-remote-group: b"] {
            assert!(describe(&User::new("eve").with_group(group), &mut headers).is_err());
        }
    }
}
