//! A certificate authority that the members of a cluster hold themselves.
//!
//! Every holder of its key is a full member, so certificates say nothing else: all have the same name, whatever the
//! addresses of their members are. Calls name the member that they are meant for.

use super::options::failed;
use super::{ClientTls, ServerTls, TlsError};
use quorate_seams::WallTime;
use quorate_tls::{HTTP2, PeerVerifiers, client_builder, server_builder};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ServerConfig};
use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

/// The certificate and the private key of an authority, in PEM.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerAuthority {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// Leaves out the key.
impl fmt::Debug for PeerAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerAuthority").finish_non_exhaustive()
    }
}

impl PeerAuthority {
    /// The name in every certificate of a member, and the one that members ask for when they connect.
    pub const PEER_NAME: &'static str = "peer.quorate.internal";

    /// Creates an authority with a new key.
    ///
    /// # Errors
    /// The system provides no random numbers.
    pub fn generate() -> Result<Self, TlsError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(failed)?;
        let certificate = authority().self_signed(&key).map_err(failed)?.pem();
        Ok(Self { certificate, key: key.serialize_pem() })
    }

    /// An authority that [`PeerAuthority::generate`] has created earlier.
    #[must_use]
    pub fn from_pem(certificate: impl Into<String>, key: impl Into<String>) -> Self {
        Self { certificate: certificate.into(), key: key.into() }
    }

    /// Issues a certificate with a new key, and returns both sides of mutual TLS with it. They accept members of the
    /// authorities whose certificates are in `trusted`.
    ///
    /// # Errors
    /// A key or certificate cannot be read.
    pub fn issue(
        &self,
        trusted: &str,
        expires: WallTime,
    ) -> Result<(ServerTls, ClientTls), TlsError> {
        let issuer = Issuer::new(authority(), KeyPair::from_pem(&self.key).map_err(failed)?);
        let (server, client) = mutual_tls(&issuer, Vec::new(), trusted, expires)?;
        let client = ClientTls { server_name: Some(Self::PEER_NAME), ..ClientTls::new(client) };
        Ok((ServerTls::new(server), client))
    }
}

/// Both sides of mutual TLS, with a new key and a certificate for it.
pub(super) fn mutual_tls(
    issuer: &Issuer<'_, KeyPair>,
    intermediates: Vec<CertificateDer<'static>>,
    trusted: &str,
    expires: WallTime,
) -> Result<(ServerConfig, ClientConfig), TlsError> {
    let mut params =
        CertificateParams::new([PeerAuthority::PEER_NAME.to_owned()]).map_err(failed)?;
    // Also valid for members whose clocks have not been set yet.
    params.not_before = SystemTime::UNIX_EPOCH.into();
    params.not_after = (SystemTime::UNIX_EPOCH + expires.0).into();
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(failed)?;
    let mut chain = vec![params.signed_by(&key, issuer).map_err(failed)?.der().clone()];
    chain.extend(intermediates);
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));

    let verifiers = PeerVerifiers::of_pem(trusted.as_bytes()).map_err(failed)?;
    let server = server_builder().map_err(failed)?.with_client_cert_verifier(verifiers.clients);
    let mut server = server.with_single_cert(chain.clone(), key.clone_key()).map_err(failed)?;
    server.alpn_protocols = vec![HTTP2.to_vec()];
    // A member that resumes a session does not show its certificate again, which may have expired since.
    server.session_storage = Arc::new(NoServerSessionStorage {});
    let client = client_builder().map_err(failed)?.dangerous();
    let client = client.with_custom_certificate_verifier(verifiers.servers);
    let mut client = client.with_client_auth_cert(chain, key).map_err(failed)?;
    client.alpn_protocols = vec![HTTP2.to_vec()];
    Ok((server, client))
}

/// The parameters are always the same, so that the key is enough to issue certificates.
pub(super) fn authority() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, "quorate-peers");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}
