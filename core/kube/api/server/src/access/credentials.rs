//! The credentials of a request.

use hyper::header::AUTHORIZATION;
use hyper::http::request::Parts;
use rustls::pki_types::CertificateDer;
use std::fmt;
use std::sync::Arc;

/// The credentials of a request, not yet verified.
#[derive(Clone, Default)]
pub struct Credentials {
    /// A bearer token.
    pub token: Option<String>,
    /// The client's certificate, followed by intermediate ones. TLS has verified only that the client holds
    /// the key of the first one.
    pub certificates: Arc<[CertificateDer<'static>]>,
    /// The audiences for which a token has to be valid; empty for this API.
    pub audiences: Vec<String>,
}

/// Tokens are secret and are not printed.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("token", &self.token.as_ref().map(|_| ".."))
            .field("certificates", &self.certificates.len())
            .field("audiences", &self.audiences)
            .finish()
    }
}

/// The client's certificates, which the listener attaches to each request.
#[derive(Clone, Debug)]
pub(crate) struct PeerCertificates(pub(crate) Arc<[CertificateDer<'static>]>);

impl Credentials {
    /// Credentials that consist of a token.
    #[must_use]
    pub fn token(token: impl Into<String>) -> Self {
        Self { token: Some(token.into()), ..Self::default() }
    }

    /// The credentials of a request and its connection.
    pub(crate) fn of(head: &Parts) -> Self {
        let header = head.headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());

        Self {
            token: header.and_then(bearer),
            certificates: certificates(head),
            audiences: Vec::new(),
        }
    }
}

pub(super) fn authorization(head: &Parts) -> &[u8] {
    head.headers.get(AUTHORIZATION).map_or(&[], |value| value.as_bytes())
}

pub(super) fn certificates(head: &Parts) -> Arc<[CertificateDer<'static>]> {
    head.extensions.get().map(|PeerCertificates(chain)| Arc::clone(chain)).unwrap_or_default()
}

fn bearer(header: &str) -> Option<String> {
    let (scheme, token) = header.trim().split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then(|| token.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bearer_token_is_read_and_never_printed() {
        assert_eq!(bearer("Bearer abc").as_deref(), Some("abc"));
        assert_eq!(bearer(" bearer  abc ").as_deref(), Some("abc"));
        assert_eq!(bearer("Basic abc"), None);
        assert_eq!(bearer("Bearer "), None);
        assert_eq!(bearer("Bearer"), None);
        assert!(!format!("{:?}", Credentials::token("sesame")).contains("sesame"));
    }
}
