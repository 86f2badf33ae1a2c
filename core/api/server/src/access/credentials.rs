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

    /// Behind a proxy several users share a connection, so the time does not tell where two tokens differ.
    pub(super) fn are_same(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|it| it.token.as_deref().unwrap_or_default());
        let ((a, a_rest), (b, b_rest)) =
            (own.as_bytes().as_chunks(), others.as_bytes().as_chunks());
        let words = a.iter().zip(b).map(|(a, b)| u128::from_ne_bytes(*a) ^ u128::from_ne_bytes(*b));
        let rest = a_rest.iter().zip(b_rest).map(|(a, b)| u128::from(a ^ b));
        let difference = words.chain(rest).fold(0, |all, one| all | one);
        own.len() == others.len()
            && std::hint::black_box(difference) == 0
            && self.certificates == other.certificates
            && self.audiences == other.audiences
    }

    /// The credentials of a request and its connection.
    pub(crate) fn of(head: &Parts) -> Self {
        let header = head.headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
        let certificates = head
            .extensions
            .get::<PeerCertificates>()
            .map(|certificates| Arc::clone(&certificates.0));
        Self {
            token: header.and_then(bearer),
            certificates: certificates.unwrap_or_default(),
            audiences: Vec::new(),
        }
    }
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
