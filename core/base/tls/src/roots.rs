//! Trusted certificates: those of a machine, and those that somebody has chosen.

use crate::certificate::Certificate;
use crate::pem::decode;
use rustls::DistinguishedName;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::collections::HashSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;
use std::{env, fmt, fs, io};

/// The bundle of macOS, where `openssl_probe` does not look.
const BUNDLE_OF_MACOS: &str = "/etc/ssl/cert.pem";

/// Whole certificates, because the trust anchors of rustls keep neither dates nor basic constraints.
pub(crate) struct Roots {
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    /// The subject of each.
    pub(crate) subjects: Vec<DistinguishedName>,
}

impl Roots {
    /// Leaves out repetitions, and what cannot be decoded.
    pub(crate) fn new(all: Vec<CertificateDer<'static>>) -> Self {
        let mut seen = HashSet::new();
        let decoded = all.iter().filter(|&der| seen.insert(&der[..])).filter_map(|der| {
            Some((der.clone(), DistinguishedName::from(Certificate::parse(der)?.subject.to_vec())))
        });
        let (certificates, subjects) = decoded.unzip();
        Self { certificates, subjects }
    }

    /// Those in a PEM file, and in the files of these directories that can be read.
    pub(crate) fn load(file: Option<&Path>, directories: &[PathBuf]) -> io::Result<Self> {
        let entries = directories.iter().flat_map(fs::read_dir).flatten().flatten();
        let files = entries.map(|entry| entry.path()).filter(|path| path.is_file());
        let mut texts: Vec<Vec<u8>> = files.flat_map(fs::read).collect();
        let mut unreadable = None;
        if let Some(path) = file {
            match fs::read(path) {
                Ok(text) => texts.insert(0, text),
                Err(error) => {
                    let reason = format!("cannot read {}: {error}", path.display());
                    unreadable = Some(io::Error::new(error.kind(), reason));
                }
            }
        }
        let mut all = Vec::new();
        for text in &texts {
            all.extend(CertificateDer::pem_slice_iter(decode(text).as_bytes()).flatten());
        }
        let roots = Self::new(all);
        if !roots.certificates.is_empty() {
            return Ok(roots);
        }
        Err(unreadable.unwrap_or_else(|| match file {
            Some(path) => {
                let reason = format!("{}: no CA certificate found", path.display());
                io::Error::new(io::ErrorKind::InvalidData, reason)
            }
            None => io::Error::new(
                io::ErrorKind::NotFound,
                "no CA bundle found on this machine; set SSL_CERT_FILE to the path of one",
            ),
        }))
    }

    /// Those of this machine. They are hundreds of files, which are read again only if the bundle or a directory has
    /// changed.
    pub(crate) fn of_system() -> io::Result<Arc<Self>> {
        type Versions = Vec<(PathBuf, Option<SystemTime>)>;
        static LAST: Mutex<Option<(Versions, Arc<Roots>)>> = Mutex::new(None);
        let variable = |name| env::var_os(name).filter(|value| !value.is_empty());
        let (file, directories) = locations(variable("SSL_CERT_FILE"), variable("SSL_CERT_DIR"));
        let changed = |path: &Path| fs::metadata(path).and_then(|it| it.modified()).ok();
        let versions: Versions =
            file.iter().chain(&directories).map(|path| (path.clone(), changed(path))).collect();
        let last = LAST.lock().ok().and_then(|last| last.clone());
        if let Some((_, roots)) = last.filter(|(known, _)| *known == versions) {
            return Ok(roots);
        }
        let roots = Arc::new(Self::load(file.as_deref(), &directories)?);
        if let Ok(mut last) = LAST.lock() {
            *last = Some((versions, Arc::clone(&roots)));
        }
        Ok(roots)
    }

    /// Those with this subject, in DER.
    pub(crate) fn named(&self, subject: &[u8]) -> impl Iterator<Item = &[u8]> {
        let all = self.subjects.iter().zip(&self.certificates);
        all.filter(move |(name, _)| name.as_ref() == subject).map(|(_, der)| der.as_ref())
    }
}

impl fmt::Debug for Roots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} certificates", self.certificates.len())
    }
}

/// The bundle and the directories, given the values of `SSL_CERT_FILE` and `SSL_CERT_DIR`. Each replaces its part, as in
/// Go. But whoever names a file wants that in place of the machine's CAs, which the usual directories would add again.
fn locations(
    file: Option<OsString>,
    directories: Option<OsString>,
) -> (Option<PathBuf>, Vec<PathBuf>) {
    let directories = match (directories, &file) {
        (Some(list), _) => env::split_paths(&list).collect(),
        (None, Some(_)) => Vec::new(),
        (None, None) => openssl_probe::candidate_cert_dirs().map(Path::to_owned).collect(),
    };
    let file = file.map(PathBuf::from).or_else(|| openssl_probe::probe().cert_file);
    (file.or_else(|| Some(PathBuf::from(BUNDLE_OF_MACOS)).filter(|it| it.exists())), directories)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_file() {
        let path = Path::new("/nonexistent/authorities.pem");
        let error = Roots::load(Some(path), &[]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        assert!(error.to_string().contains("/nonexistent/authorities.pem"), "{error}");
    }
}
