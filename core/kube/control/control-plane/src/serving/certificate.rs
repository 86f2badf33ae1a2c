//! The server's certificate, issued by the cluster's own authority or read from files.

use crate::serving::options::TlsFiles;
use crate::serving::{Cause, Error};
use quorate_api_client::{Fingerprint, JoinToken};
use quorate_resources::manifest;
use quorate_server::ServerTls;
use quorate_server::pki::KeyPair;
use std::path::Path;

/// A certificate chain, its key and its authority, all in PEM.
pub(crate) struct ServerCertificate {
    /// The server's certificate, followed by intermediate certificates.
    chain: String,
    key: String,
    /// The authority that clients have to trust; `None` if their machines trust it already.
    pub(crate) authority: Option<String>,
}

impl ServerCertificate {
    /// The chain includes the authority's certificate, because joining nodes know only its fingerprint.
    pub(crate) fn of(pair: &KeyPair, authority: &str) -> Self {
        let chain = format!("{}\n{authority}", pair.certificate);
        Self { chain, key: pair.key.clone(), authority: Some(authority.to_owned()) }
    }

    /// Reads the files, and checks that certificate and key belong together.
    pub(crate) fn read(files: &TlsFiles) -> Result<Self, Cause> {
        let mut chain = read(&files.certificate)?;
        let authority = files.authority.as_deref().map(read).transpose()?;
        if let Some(authority) = &authority {
            chain = format!("{chain}\n{authority}");
        }
        let read = Self { chain, key: read(&files.key)?, authority };
        if let Err(error) = ServerTls::new(read.chain.as_bytes(), read.key.as_bytes(), None) {
            let (certificate, key) = (files.certificate.display(), files.key.display());
            return Err(format!("{certificate} with {key}: {error}").into());
        }
        Ok(read)
    }

    /// TLS with this certificate, which accepts client certificates of the authority in `clients`.
    pub(crate) fn tls(&self, clients: &str) -> Result<ServerTls, Cause> {
        Ok(ServerTls::new(self.chain.as_bytes(), self.key.as_bytes(), Some(clients.as_bytes()))?)
    }

    /// The token with which nodes join. They recognize servers by the fingerprint in it: that of the authority, or of
    /// the last certificate of the chain.
    pub(crate) fn join_token(&self, secret: &str) -> Result<JoinToken, Cause> {
        let last = self.chain.rfind("-----BEGIN CERTIFICATE-----").unwrap_or_default();
        let authority =
            Fingerprint::of_pem(self.authority.as_deref().unwrap_or(&self.chain[last..]));
        let authority = authority.ok_or("cannot read the certificate of the server's authority")?;
        Ok(JoinToken::new(secret, authority))
    }
}

fn read(path: &Path) -> Result<String, Cause> {
    let bytes =
        std::fs::read(path).map_err(|source| Error::Io { path: path.to_owned(), source })?;
    Ok(manifest::text(&path.to_string_lossy(), bytes)?)
}
