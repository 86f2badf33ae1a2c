//! Certificate authorities (CAs): those that a machine trusts, and those that somebody has chosen.

use crate::pem::{ascii, certificates_in_pem};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::io;
use std::path::{Path, PathBuf};

/// Where Linux distributions and macOS keep the trusted CAs.
const SYSTEM: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The environment variable that names another file of CAs.
const VARIABLE: &str = "SSL_CERT_FILE";

/// The CAs that this machine trusts, or those in the file that the variable `SSL_CERT_FILE` names.
///
/// # Errors
/// There is no such file, or it holds no certificate.
pub fn system_roots() -> io::Result<RootCertStore> {
    let named = std::env::var_os(VARIABLE).map(PathBuf::from);
    let usual = || SYSTEM.iter().map(PathBuf::from).find(|path| path.exists());
    let path = named.or_else(usual).ok_or_else(|| {
        let reason = "no CA bundle found on this machine; set SSL_CERT_FILE to the path of one";
        io::Error::new(io::ErrorKind::NotFound, reason)
    })?;
    roots_in(&path)
}

/// The CAs in a PEM file.
///
/// # Errors
/// The file cannot be read, or holds no certificate.
pub fn roots_in(path: &Path) -> io::Result<RootCertStore> {
    let unreadable = |error: io::Error| {
        io::Error::new(error.kind(), format!("cannot read {}: {error}", path.display()))
    };
    let pem = std::fs::read(path).map_err(unreadable)?;
    let mut roots = RootCertStore::empty();
    // Bundles of CAs may contain certificates that rustls cannot parse: skip them.
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&ascii(&pem)).flatten());
    if roots.is_empty() {
        let reason = format!("{}: no CA certificate found", path.display());
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    Ok(roots)
}

/// The CAs in a PEM text. Unlike in the bundles of machines, all of them must be valid.
///
/// # Errors
/// One of them cannot be used, or there is none.
pub fn roots_in_pem(pem: &[u8]) -> io::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates_in_pem(pem).map_err(io::Error::other)? {
        roots.add(certificate).map_err(io::Error::other)?;
    }
    Ok(roots)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_file() {
        let path = Path::new("/nonexistent/authorities.pem");
        let error = roots_in(path).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        assert!(error.to_string().contains("/nonexistent/authorities.pem"), "{error}");
    }
}
