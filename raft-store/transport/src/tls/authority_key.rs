//! Authorities that consist of nothing but a key, from which every holder derives the same certificate.
//!
//! A holder of several keys trusts them all. The first one signs its certificate, and each of the others cross-signs
//! the first. So two holders accept each other exactly if they have a key in common.

use super::authority::{authority, mutual_tls};
use super::options::failed;
use super::{TlsError, tls_error};
use quorate_seams::WallTime;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::{AlertDescription, CertificateError, ClientConfig, Error, ServerConfig};
use std::time::SystemTime;
use std::{fmt, io};

/// What precedes an Ed25519 private key in PKCS #8 (RFC 8410).
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// The Ed25519 private key of an authority: 32 random bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct AuthorityKey([u8; 32]);

impl AuthorityKey {
    /// The key with these bytes.
    #[must_use]
    pub fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Its bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8; 32] {
        &self.0
    }

    /// Both sides of mutual TLS for a holder of these keys.
    pub(crate) fn issue(
        keys: &[Self],
        expires: WallTime,
    ) -> Result<(ServerConfig, ClientConfig), TlsError> {
        let (first, others) = keys.split_first().ok_or_else(|| failed("there is no key"))?;
        let (params, key) = first.authority()?;
        let mut trusted = params.self_signed(&key).map_err(failed)?.pem();
        let mut cross_signed = Vec::new();
        for other in others {
            let (other_params, other_key) = other.authority()?;
            trusted += &other_params.self_signed(&other_key).map_err(failed)?.pem();
            let issuer = Issuer::new(other_params, other_key);
            cross_signed.push(params.signed_by(&key, &issuer).map_err(failed)?.der().clone());
        }
        mutual_tls(&Issuer::new(params, key), cross_signed, &trusted, expires)
    }

    fn authority(&self) -> Result<(CertificateParams, KeyPair), TlsError> {
        let key = KeyPair::try_from([PKCS8_PREFIX, &self.0].concat()).map_err(failed)?;
        let id = hex::encode(&key.public_key_raw()[..8]);
        let mut params = authority();
        params.distinguished_name.push(DnType::CommonName, format!("quorate-{id}"));
        // A cross-signed authority may stand between this one and a holder's certificate.
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
        params.not_before = SystemTime::UNIX_EPOCH.into();
        Ok((params, key))
    }
}

/// Leaves out the key.
impl fmt::Debug for AuthorityKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthorityKey").finish_non_exhaustive()
    }
}

/// Names the cause of a failed handshake with a shared port.
pub(super) fn explain(error: io::Error) -> io::Error {
    match tls_error(&error) {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            io::Error::other(NoCommonKey)
        }
        Some(Error::AlertReceived(AlertDescription::NoApplicationProtocol)) => {
            io::Error::new(io::ErrorKind::ConnectionRefused, "no member runs at this address")
        }
        _ => error,
    }
}

/// The other end of a connection holds none of this end's [`AuthorityKey`]s.
#[derive(Debug, thiserror::Error)]
#[error(
    "it has another secret: give all instances of a cluster the same one, and check the address"
)]
#[non_exhaustive]
pub struct NoCommonKey;
