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
use quorate_seams::WallTime;
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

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
        files::create_private_dir(dir).map_err(at(dir))?;
        let authority = authority(dir, now)?;
        let account_key = account_key(dir)?;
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
    let (certificate, key) = (dir.join("ca.crt"), dir.join("ca.key"));
    match (certificate.exists(), key.exists()) {
        (true, true) => {
            let found = Pki::authority_in(dir)?;
            let Some(renewed) = found.renewed(now)? else { return Ok(found) };
            save(&certificate, renewed.certificate())?;
            Ok(renewed)
        }
        (true, false) => Err(PkiError::Half { missing: key, found: certificate }),
        // A crash between the two writes can leave a key without a certificate.
        (false, _) => {
            let made = Authority::create("quorate", now)?;
            save(&key, &made.key())?;
            save(&certificate, made.certificate())?;
            Ok(made)
        }
    }
}

fn account_key(dir: &Path) -> Result<String, PkiError> {
    let path = dir.join("sa.key");
    if path.exists() {
        return read(&path);
    }
    let key = authority::new_key()?;
    save(&path, &key)?;
    Ok(key)
}

#[cfg(test)]
mod tests;
