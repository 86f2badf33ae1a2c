//! Creates a certificate authority and certificates, for clusters without any.
//!
//! All keys are P-256 keys. Servers with certificates from elsewhere do not need this module.
//!
//! Invariants: every file is readable by its owner only and is replaced atomically. The authority and the key
//! for service accounts are created once and kept; the authority's certificate is renewed if its dates do not fit.
//! The certificates of the server and the administrator are renewed at every start; they are valid for a year.
//!
//! ```
//! use quorate_resources::Objects;
//! use quorate_seams::Seams;
//! use quorate_server::access::{Access, AccountTokens, Certificates, Rbac};
//! use quorate_server::pki::Pki;
//! use quorate_server::{Api, Kubeconfig, KubeconfigUser, Server, ServerOptions, ServerTls};
//! use quorate_store::MemoryStore;
//! use std::sync::Arc;
//! # let place = tempfile::tempdir()?;
//! # let dir = place.path();
//! # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
//! let seams = Seams::system();
//! let clock = seams.clock.clone();
//! let store = MemoryStore::new(clock.clone());
//! let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
//! let pki = Pki::open(dir, &["localhost".to_owned(), "127.0.0.1".to_owned()], clock.wall())?;
//!
//! let authority = pki.authority.as_bytes();
//! let rbac = Arc::new(Rbac::new(objects.clone()));
//! rbac.bootstrap().await?;
//! let issuer = "https://kubernetes.default.svc";
//! let accounts = AccountTokens::new(objects.clone(), pki.account_key.as_bytes(), issuer)?;
//! let access = Access::new()
//!     .with_authenticator(Arc::new(Certificates::new(authority, clock)?))
//!     .with_accounts(Arc::new(accounts))
//!     .with_anonymous()
//!     .with_rbac(rbac);
//!
//! let (certificate, key) = (pki.server.certificate.as_bytes(), pki.server.key.as_bytes());
//! let options = ServerOptions::new().tls(ServerTls::new(certificate, key, Some(authority))?);
//! let api = Api::new(objects).with_access(access);
//! let server = Server::start_with(api, "127.0.0.1:0", options).await?;
//! Kubeconfig::new("quorate", format!("https://{}", server.address()))
//!     .authority(pki.authority.as_str())
//!     .user(KubeconfigUser::Certificate(pki.admin.clone()))
//!     .write(&dir.join("kubeconfig"))?;
//! server.stop().await;
//! # Ok::<(), Box<dyn std::error::Error>>(()) })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod authority;
mod files;
mod leaf;
mod request;

pub use authority::{Authority, KeyPair, SERVER_NAME};
pub use files::write_private;
pub(crate) use leaf::{Leaf, Serial};
pub(crate) use request::CertificateRequest;

use crate::protocol::user::User;
use quorate_seams::{Disk, OsDisk, WallTime, disk};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

const WITHOUT_CERTIFICATE: &str = "restore it from certificate-authority-data in any kubeconfig of the cluster; or \
                                   delete ca.crt and ca.key, after which all nodes have to join again";
const WITHOUT_KEY: &str =
    "restore it; or delete ca.crt and ca.key, after which all nodes have to join again";
const WITHOUT_ACCOUNT_KEY: &str =
    "restore it; or delete it, which invalidates all tokens of service accounts";

/// Why certificates cannot be created.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PkiError {
    /// A file cannot be read or written.
    #[error("file {}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Only one of two files that belong together exists.
    #[error("{} is missing, but {} exists: restore it, or delete both to create new ones", missing.display(), found.display())]
    Half {
        /// The missing file.
        missing: PathBuf,
        /// The existing file.
        found: PathBuf,
    },
    /// A certificate or key is invalid.
    #[error("{what} is invalid: {reason}")]
    Content {
        /// What it is.
        what: &'static str,
        /// The reason.
        reason: String,
    },
    /// A certificate cannot be issued.
    #[error("cannot issue a certificate for {subject}: {reason}")]
    Make {
        /// Its subject.
        subject: String,
        /// The reason.
        reason: String,
    },
    /// A file is missing or damaged, and a new one would lock clients out.
    #[error("{} is missing or damaged: {remedy}", path.display())]
    Lost {
        /// The file.
        path: PathBuf,
        /// What the administrator can do.
        remedy: &'static str,
    },
}

/// Everything for a server with TLS, client certificates and service accounts.
#[derive(Debug)]
pub struct Pki {
    /// The certificate of the authority, in PEM format. Clients use it to verify the server, and the server
    /// to verify clients.
    pub authority: String,
    /// The server's certificate.
    pub server: KeyPair,
    /// The administrator's certificate: `system:admin` of `system:masters`.
    pub admin: KeyPair,
    /// The key that signs service account tokens, in PEM format.
    pub account_key: String,
}

impl Pki {
    /// Opens or creates a directory. `ca.crt`, `ca.key` and `sa.key` are kept; `server.*` and `admin.*` are
    /// replaced. The hosts are the names and addresses by which clients reach the server.
    ///
    /// # Errors
    /// A file cannot be used, or a host is invalid.
    pub fn open(dir: &Path, hosts: &[String], now: WallTime) -> Result<Self, PkiError> {
        OsDisk.create_dir_all(dir).map_err(at(dir))?;
        let authority = authority(dir, now)?;
        let account_key = lasting_key(&dir.join("sa.key"), WITHOUT_ACCOUNT_KEY)?;
        let server = authority.server(hosts, now)?;
        let admin = authority.client(&admin(), now)?;
        for (name, pair) in [("server", &server), ("admin", &admin)] {
            save(&dir.join(format!("{name}.key")), &pair.key)?;
            save(&dir.join(format!("{name}.crt")), &pair.certificate)?;
        }
        Ok(Self { authority: authority.certificate().to_owned(), server, admin, account_key })
    }

    /// The authority of a directory that [`Pki::open`] has filled, which can sign further certificates.
    ///
    /// # Errors
    /// A file is missing or cannot be used.
    pub fn authority_in(dir: &Path) -> Result<Authority, PkiError> {
        Authority::from_pem(&read(&dir.join("ca.crt"))?, &read(&dir.join("ca.key"))?)
    }
}

/// Only name and group, which the certificate contains. The server adds the rest.
fn admin() -> User {
    User::new("system:admin").with_group("system:masters")
}

fn at(path: &Path) -> impl Fn(io::Error) -> PkiError + '_ {
    |source| PkiError::File { path: path.to_owned(), source }
}

fn save(path: &Path, text: &str) -> Result<(), PkiError> {
    write_private(path, text.as_bytes()).map_err(at(path))
}

fn read(path: &Path) -> Result<String, PkiError> {
    std::fs::read_to_string(path).map_err(at(path))
}

fn authority(dir: &Path, now: WallTime) -> Result<Authority, PkiError> {
    let certificate_file = dir.join("ca.crt");
    let key_file = dir.join("ca.key");
    let issued_file = dir.join("server.crt");
    if !exists(&key_file)? {
        if exists(&certificate_file)? {
            return Err(PkiError::Half { missing: key_file, found: certificate_file });
        }
        // It was issued by a former authority.
        disk::remove_file(&OsDisk, &issued_file).map_err(at(&issued_file))?;
    }
    let key = lasting_key(&key_file, WITHOUT_KEY)?;
    // Once the authority is in use, nodes know the fingerprint of its certificate, so no new one can replace it.
    if !exists(&certificate_file)? && !exists(&issued_file)? {
        save(&certificate_file, Authority::for_key("quorate", &key, now)?.certificate())?;
    }
    let certificate = read_pem::<CertificateDer<'_>>(&certificate_file, WITHOUT_CERTIFICATE)?;
    let found = Authority::from_pem(&certificate, &key)?;
    let Some(renewed) = found.renewed(now)? else { return Ok(found) };
    save(&certificate_file, renewed.certificate())?;
    Ok(renewed)
}

/// A key that is created once, and never overwritten.
fn lasting_key(path: &Path, remedy: &'static str) -> Result<String, PkiError> {
    if !exists(path)? {
        let key = authority::new_key(&path.to_string_lossy())?;
        disk::create_new(path, key.as_bytes()).map_err(at(path))?;
    }
    read_pem::<PrivateKeyDer<'_>>(path, remedy)
}

/// The text of a file that has to contain a `T`.
fn read_pem<T: PemObject>(path: &Path, remedy: &'static str) -> Result<String, PkiError> {
    let bytes = if exists(path)? { std::fs::read(path).map_err(at(path))? } else { Vec::new() };
    if T::from_pem_slice(&bytes).is_err() {
        return Err(PkiError::Lost { path: path.to_owned(), remedy });
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn exists(path: &Path) -> Result<bool, PkiError> {
    path.try_exists().map_err(at(path))
}

#[cfg(test)]
mod tests;
