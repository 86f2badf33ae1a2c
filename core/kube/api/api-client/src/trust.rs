//! Which server certificates are trusted.
//!
//! Besides by its authority, a certificate can be identified by its fingerprint, which is short
//! enough for a command line and as secure as the certificate itself.

use crate::OptionsError;
use quorate_tls::{HTTP1, HTTP2, Verifier, client_config};
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, Error};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// Which server certificates are trusted.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Trust {
    /// Those that chain to one of these authorities, in PEM.
    Authority(String),
    /// The certificate with this fingerprint, and those that it has signed as an authority, if the
    /// server sends it along.
    Certificate(Fingerprint),
}

/// The SHA-256 of a certificate; as text in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint([u8; 32]);

impl Fingerprint {
    /// The fingerprint of a certificate in DER.
    #[must_use]
    pub fn of(certificate: &[u8]) -> Self {
        let mut digest = [0; 32];
        digest.copy_from_slice(ring::digest::digest(&ring::digest::SHA256, certificate).as_ref());
        Self(digest)
    }

    /// The fingerprint of the first certificate in a PEM text; `None` if there is none.
    #[must_use]
    pub fn of_pem(text: &str) -> Option<Self> {
        CertificateDer::from_pem_slice(text.as_bytes()).ok().map(|der| Self::of(&der))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl FromStr for Fingerprint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut digest = [0; 32];
        hex::decode_to_slice(text, &mut digest)
            .map_err(|_| "the fingerprint must have 64 hexadecimal digits")?;
        Ok(Self(digest))
    }
}

impl Trust {
    /// The TLS configuration of a client.
    pub(crate) fn config(&self) -> Result<ClientConfig, OptionsError> {
        let fault = |error: &dyn fmt::Display| OptionsError::Trust(error.to_string());
        let verifier: Arc<dyn ServerCertVerifier> = match self {
            Self::Authority(text) => {
                Arc::new(Verifier::of_pem(text.as_bytes()).map_err(|error| fault(&error))?)
            }
            Self::Certificate(known) => Arc::new(PinnedCertificate { known: *known }),
        };
        client_config(verifier, &[HTTP2, HTTP1]).map_err(|error| fault(&error))
    }
}

/// Accepts a certificate by its fingerprint.
#[derive(Debug)]
struct PinnedCertificate {
    known: Fingerprint,
}

impl ServerCertVerifier for PinnedCertificate {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if Fingerprint::of(own) == self.known {
            return Ok(ServerCertVerified::assertion());
        }
        let authority = others.iter().find(|other| Fingerprint::of(other) == self.known);
        let authority = authority.ok_or(CertificateError::UnknownIssuer)?;
        // A token keeps the fingerprint of the first certificate of an authority, also after that has been renewed.
        let verifier = Verifier::new(vec![authority.clone().into_owned()])?.ignore_dates_of_roots();
        verifier.verify_server_cert(own, others, name, ocsp, now)
    }

    quorate_tls::signature_methods!();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_is_the_sha_256_and_reads_as_it_is_written() {
        let print = Fingerprint::of(b"abc");
        let text = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(print.to_string(), text);
        assert_eq!(text.parse(), Ok(print));
        for wrong in ["", "ba78", &text.replace('b', "g"), &format!("{text}0")] {
            assert!(wrong.parse::<Fingerprint>().is_err(), "{wrong}");
        }
    }
}
