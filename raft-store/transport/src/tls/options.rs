//! TLS options, and the server and client configurations built from them.

use super::ciphers::provider;
use super::files::{Keys, trusted};
use super::verify::ClientVerifier;
use super::{ClientTls, ServerTls};
use quorate_tls::{AnyServer, HTTP1, HTTP2, Verifier};
use rustls::client::danger::ServerCertVerifier;
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion, version};
use std::path::PathBuf;
use std::sync::Arc;
use thiserror::Error;

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsVersion {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// TLS options for traffic with clients or with other members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// Certificate with its intermediate certificates, in PEM.
    pub cert_file: Option<PathBuf>,
    /// Its private key, in PEM.
    pub key_file: Option<PathBuf>,
    /// Certificate for outgoing connections, if it differs from [`TlsOptions::cert_file`].
    pub client_cert_file: Option<PathBuf>,
    /// The private key of that certificate.
    pub client_key_file: Option<PathBuf>,
    /// Certificates of the authorities that the other side's certificate must come from, in PEM. If
    /// set, clients must present a certificate.
    pub trusted_ca_file: Option<PathBuf>,
    /// List of revoked certificates, PEM or DER.
    pub crl_file: Option<PathBuf>,
    /// Whether clients must present a certificate.
    pub client_cert_auth: bool,
    /// Allowed common names in a client's certificate; any if empty.
    pub allowed_cn: Vec<String>,
    /// Allowed host names, at least one of which a client's certificate must be valid for; any if
    /// empty.
    pub allowed_hostname: Vec<String>,
    /// Cipher suites of TLS 1.2, by their names in Go or at IANA; all supported ones if empty.
    pub cipher_suites: Vec<String>,
    /// Oldest version of TLS.
    pub min_version: Option<TlsVersion>,
    /// Newest version of TLS.
    pub max_version: Option<TlsVersion>,
    /// Whether the certificate is self-signed. If so, clients with these options accept any
    /// certificate.
    pub self_signed: bool,
}

/// Why TLS cannot be set up.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read or written.
    #[error("TLS file {}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// The content of a file is not valid.
    #[error("TLS file {}: {reason}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// Either the certificate or the key is missing.
    #[error("KeyFile and CertFile must both be present[key: {key:?}, cert: {cert:?}]")]
    Pair {
        /// The key's file.
        key: Option<PathBuf>,
        /// The certificate's file.
        cert: Option<PathBuf>,
    },
    /// The cipher suite is unknown, or no suite in the list is supported here.
    #[error("unexpected TLS cipher suite {0:?}")]
    Cipher(String),
    /// Any other error.
    #[error("TLS cannot be set up: {0}")]
    Config(String),
}

pub(super) fn failed(error: impl std::fmt::Display) -> TlsError {
    TlsError::Config(error.to_string())
}

impl TlsOptions {
    /// Whether neither a certificate nor a key is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.cert_file.is_none() && self.key_file.is_none()
    }

    fn keys(&self) -> Result<Arc<Keys>, TlsError> {
        let provider = Arc::new(provider(&self.cipher_suites)?);
        match (&self.cert_file, &self.key_file) {
            (Some(cert), Some(key)) => Keys::open(cert.clone(), key.clone(), provider),
            (cert, key) => Err(TlsError::Pair { key: key.clone(), cert: cert.clone() }),
        }
    }

    fn client_keys(&self) -> Result<Arc<Keys>, TlsError> {
        match (&self.client_cert_file, &self.client_key_file) {
            (Some(cert), Some(key)) => {
                Keys::open(cert.clone(), key.clone(), Arc::new(provider(&self.cipher_suites)?))
            }
            _ => self.keys(),
        }
    }

    fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let (min, max) = (self.min_version, self.max_version);
        let fits =
            |at: TlsVersion| min.is_none_or(|min| at >= min) && max.is_none_or(|max| at <= max);
        let all = [(TlsVersion::Tls13, &version::TLS13), (TlsVersion::Tls12, &version::TLS12)];
        all.into_iter().filter(|(at, _)| fits(*at)).map(|(_, version)| version).collect()
    }

    /// Builds the configuration for the server side.
    ///
    /// # Errors
    /// A file cannot be used, or a cipher suite is unknown.
    pub fn server(&self) -> Result<ServerTls, TlsError> {
        let keys = self.keys()?;
        let builder = ServerConfig::builder_with_provider(keys.provider())
            .with_protocol_versions(&self.versions())
            .map_err(failed)?;
        let clients = self.clients()?;
        let verifies_clients = clients.is_some();
        let builder = match clients {
            Some(verifier) => builder.with_client_cert_verifier(verifier),
            None => builder.with_no_client_auth(),
        };
        let mut server = builder.with_cert_resolver(keys);
        server.alpn_protocols = vec![HTTP2.to_vec(), HTTP1.to_vec()];
        if verifies_clients {
            // A client that resumes a session does not show its certificate again, which may have expired or been
            // revoked since.
            server.session_storage = Arc::new(NoServerSessionStorage {});
        }
        Ok(ServerTls::new(server))
    }

    /// The verifier for client certificates; `None` if clients need none.
    fn clients(&self) -> Result<Option<Arc<dyn ClientCertVerifier>>, TlsError> {
        if self.trusted_ca_file.is_none() && !self.client_cert_auth {
            return Ok(None);
        }
        Ok(Some(Arc::new(ClientVerifier::new(self.verifier()?, self)?)))
    }

    fn verifier(&self) -> Result<Verifier, TlsError> {
        match &self.trusted_ca_file {
            Some(path) => trusted(path),
            None => Verifier::of_system().map_err(failed),
        }
    }

    /// Builds the configuration for the client side.
    ///
    /// # Errors
    /// As [`TlsOptions::server`].
    pub fn client(&self) -> Result<ClientTls, TlsError> {
        let keys = self.client_keys()?;
        let builder = ClientConfig::builder_with_provider(keys.provider())
            .with_protocol_versions(&self.versions())
            .map_err(failed)?;
        let verifier: Arc<dyn ServerCertVerifier> = if self.self_signed {
            // Members with generated certificates encrypt their connections but do not verify each
            // other, as with etcd's `--peer-auto-tls`.
            Arc::new(AnyServer::default())
        } else {
            Arc::new(self.verifier()?)
        };
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let mut client = builder.with_client_cert_resolver(keys);
        client.alpn_protocols = vec![HTTP2.to_vec()];
        Ok(ClientTls::new(client))
    }
}
