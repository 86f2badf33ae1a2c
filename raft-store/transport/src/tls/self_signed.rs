//! Certificates that a member generates for itself.

use super::options::{TlsError, TlsOptions, failed};
use quorate_seams::{Disk, OsDisk, disk};
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(86_400);

/// Adds a self-signed certificate to the options: the one that exists in the directory, or a new
/// one for these hosts, valid for this many years from `now` (time since 1970). An existing key is
/// kept, or set aside if it cannot be used.
///
/// # Errors
/// The directory or its files cannot be written.
pub fn self_signed(
    dir: &Path,
    hosts: &[String],
    years: u32,
    now: Duration,
    options: TlsOptions,
) -> Result<TlsOptions, TlsError> {
    let (cert, key) = (dir.join("cert.pem"), dir.join("key.pem"));
    let key_pem = read(&key)?;
    let chain = CertificateDer::pem_slice_iter(&read(&cert)?).map_while(Result::ok).collect();
    let provider = quorate_tls::provider().map_err(failed)?;
    if quorate_tls::certified_key(chain, &key_pem, &provider).is_err() {
        OsDisk.create_dir_all(dir).map_err(at(dir))?;
        let pair = match KeyPair::from_pem(&String::from_utf8_lossy(&key_pem)) {
            Ok(pair) => pair,
            Err(_) => create_key(&key).map_err(at(&key))?,
        };
        let cert_pem = make(hosts, years, now, &pair)
            .map_err(|error| TlsError::Config(format!("no certificate for {hosts:?}: {error}")))?;
        disk::replace(&OsDisk, &cert, cert_pem.as_bytes()).map_err(at(&cert))?;
    }
    Ok(TlsOptions { cert_file: Some(cert), key_file: Some(key), self_signed: true, ..options })
}

fn make(
    hosts: &[String],
    years: u32,
    now: Duration,
    key: &KeyPair,
) -> Result<String, rcgen::Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.remove(DnType::CommonName);
    params.distinguished_name.push(DnType::OrganizationName, "etcd");
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let begin = SystemTime::UNIX_EPOCH + now;
    params.not_before = (begin - DAY).into();
    params.not_after = (begin + DAY * 365 * years).into();
    Ok(params.self_signed(key)?.pem())
}

fn create_key(path: &Path) -> io::Result<KeyPair> {
    if path.try_exists()? {
        let aside = disk::set_aside(&OsDisk, path)?;
        tracing::warn!(moved_to = %aside.display(), "the key of a self-signed certificate is unusable, creating another");
    }
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)?;
    disk::create_new(path, key.serialize_pem().as_bytes())?;
    Ok(key)
}

/// The content of a file; empty if it is missing.
fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    match std::fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(at(path)),
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> TlsError + '_ {
    |source| TlsError::File { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::loop_disk::LoopDisk;

    #[test]
    fn empty_files_are_created_again_and_an_intact_key_stays() {
        let dir = tempfile::tempdir().unwrap();
        let files = ["cert.pem", "key.pem"].map(|name| dir.path().join(name));
        let open = || {
            self_signed(dir.path(), &["localhost".to_owned()], 1, DAY, TlsOptions::default())
                .unwrap();
            files.each_ref().map(|file| read(file).unwrap())
        };
        let first = open();
        assert_eq!(open(), first);
        std::fs::write(&files[0], "").unwrap();
        let second = open();
        assert!(!second[0].is_empty() && second[1] == first[1]);
        std::fs::write(&files[1], "").unwrap();
        let third = open();
        assert!(third[0] != second[0] && !third[1].is_empty());
        assert!(dir.path().join("key.pem.damaged").exists());
    }

    #[test]
    fn both_files_survive_a_power_cut() {
        let Some(disk) = LoopDisk::mount() else { return };
        let dir = disk.path().join("peer");
        self_signed(&dir, &[], 1, DAY, TlsOptions::default()).unwrap();
        let files = || ["cert.pem", "key.pem"].map(|name| read(&dir.join(name)).unwrap());
        let before = files();
        disk.cut_power();
        assert_eq!(files(), before);
    }
}
