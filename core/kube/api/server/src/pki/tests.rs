use super::*;
use crate::ServerTls;
use crate::access::{Authenticator, Certificates, Credentials};
use quorate_seams::{Clock, ManualClock, SystemClock};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

fn hosts() -> Vec<String> {
    vec!["localhost".to_owned(), "127.0.0.1".to_owned()]
}

fn shown(pair: &KeyPair) -> Credentials {
    let certificate = CertificateDer::from_pem_slice(pair.certificate.as_bytes()).unwrap();
    Credentials { certificates: Arc::from([certificate]), ..Credentials::default() }
}

#[tokio::test]
async fn a_directory_keeps_its_authority_and_its_files_to_itself() {
    let place = tempfile::tempdir().unwrap();
    let dir = place.path().join("a/pki");
    let now = SystemClock::shared().wall();
    let first = Pki::open(&dir, &hosts(), now).unwrap();
    let second = Pki::open(&dir, &hosts(), now).unwrap();
    assert_eq!((&first.authority, &first.account_key), (&second.authority, &second.account_key));
    assert_ne!(first.admin, second.admin);
    let mut names = Vec::new();
    for entry in std::fs::read_dir(&dir).unwrap() {
        let entry = entry.unwrap();
        assert_eq!(entry.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        names.push(entry.file_name().into_string().unwrap());
    }
    names.sort();
    let all = ["admin.crt", "admin.key", "ca.crt", "ca.key", "sa.key", "server.crt", "server.key"];
    assert_eq!(names, all);
    assert_eq!(std::fs::metadata(&dir).unwrap().permissions().mode() & 0o777, 0o700);
    // Certificates of the first one are still valid for the second.
    let users = Certificates::new(second.authority.as_bytes(), SystemClock::shared()).unwrap();
    let known = users.authenticate(&shown(&first.admin)).await.unwrap().unwrap();
    assert_eq!(known.user, admin());
    let tls = |pki: &Pki| {
        let (pair, authority) = (&pki.server, pki.authority.as_bytes());
        ServerTls::new(pair.certificate.as_bytes(), pair.key.as_bytes(), Some(authority))
    };
    assert!(tls(&second).is_ok());
    let mixed =
        Pki { server: KeyPair { key: second.admin.key.clone(), ..second.server }, ..second };
    assert!(tls(&mixed).is_err(), "certificate and key are no pair");
    std::fs::remove_file(dir.join("ca.key")).unwrap();
    assert!(matches!(Pki::open(&dir, &hosts(), now), Err(PkiError::Half { .. })));
}

#[tokio::test]
async fn a_start_after_more_than_a_year_makes_certificates_that_hold() {
    let (place, clock) = (tempfile::tempdir().unwrap(), ManualClock::new());
    let open = || Pki::open(place.path(), &hosts(), clock.wall()).unwrap();
    let before = open();
    clock.advance(Duration::from_secs(400 * 86_400));
    let users = Certificates::new(before.authority.as_bytes(), clock.clone()).unwrap();
    assert!(users.authenticate(&shown(&before.admin)).await.is_err(), "it has ended");
    let after = open();
    assert_eq!(after.authority, before.authority, "what clients trust is the same");
    let known = users.authenticate(&shown(&after.admin)).await.unwrap().unwrap();
    assert_eq!(known.user, admin());
}

#[tokio::test]
async fn certificates_of_others_of_servers_and_of_the_past_make_no_user() {
    let now = WallTime(Duration::from_secs(1_800_000_000));
    let own = Authority::create("own", now).unwrap();
    let other = Authority::create("own", now).unwrap();
    let clock = ManualClock::new();
    clock.advance(now.0.saturating_sub(clock.wall().0));
    let users = Certificates::new(own.certificate().as_bytes(), clock.clone()).unwrap();
    let alice = User::new("alice").with_group("dev").with_group("ops").with_group("qa");
    let good = shown(&own.client(&alice, now).unwrap());
    assert_eq!(users.authenticate(&good).await.unwrap().unwrap().user, alice);
    assert!(users.authenticate(&shown(&other.client(&alice, now).unwrap())).await.is_err());
    assert!(users.authenticate(&shown(&own.server(&hosts(), now).unwrap())).await.is_err());
    let nobody = own.client(&User::new(""), now).unwrap();
    assert!(!matches!(users.authenticate(&shown(&nobody)).await, Ok(Some(_))));
    assert!(users.authenticate(&Credentials::default()).await.unwrap().is_none());
    clock.advance(Duration::from_secs(366 * 86_400));
    assert!(users.authenticate(&good).await.is_err(), "it has ended");
    assert!(Certificates::new(b"", clock).is_err());
}

#[tokio::test]
async fn a_certificate_in_constant_use_ends_when_it_would_for_a_new_server() {
    let (clock, second) = (ManualClock::new(), Duration::from_secs(1));
    clock.advance(100 * second);
    let authority = Authority::create("own", clock.wall()).unwrap();
    let users = || Certificates::new(authority.certificate().as_bytes(), clock.clone()).unwrap();
    let alice = shown(&authority.client(&User::new("alice"), clock.wall()).unwrap());
    let (used, mut outcomes) = (users(), Vec::new());
    clock.advance(YEAR - 3 * second);
    for _ in 0..6 {
        outcomes.push(used.authenticate(&alice).await.is_ok());
        assert_eq!(outcomes.last(), Some(&users().authenticate(&alice).await.is_ok()));
        clock.advance(second);
    }
    assert_eq!((outcomes[0], outcomes[5]), (true, false));
}

const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// Whether a client with the right time finds a valid certificate of the authority.
fn is_valid_now(authority: &Authority) -> bool {
    authority.renewed(SystemClock::shared().wall()).unwrap().is_none()
}

#[test]
fn an_authority_that_is_created_with_a_wrong_clock_is_valid_with_the_right_one() {
    let right = SystemClock::shared().wall();
    for wrong in [Duration::from_secs(600), right.0 + 70 * YEAR] {
        assert!(is_valid_now(&Authority::create("quorate", WallTime(wrong)).unwrap()), "{wrong:?}");
    }
    let authority = Authority::create("quorate", right).unwrap();
    assert!(authority.renewed(WallTime(right.0 + 8 * YEAR)).unwrap().is_none());
    assert!(authority.renewed(WallTime(right.0 + 19 * YEAR / 2)).unwrap().is_some());
}

/// Writes an authority as earlier releases did: valid from a day before its creation, for ten years.
fn earlier_authority(dir: &Path, created: Duration) -> String {
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(rcgen::DnType::CommonName, "quorate");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(0));
    let created = std::time::UNIX_EPOCH + created;
    params.not_before = (created - Duration::from_secs(86_400)).into();
    params.not_after = (created + 10 * YEAR).into();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    save(&dir.join("ca.key"), &key.serialize_pem()).unwrap();
    save(&dir.join("ca.crt"), &certificate).unwrap();
    certificate
}

#[tokio::test]
async fn an_authority_with_wrong_dates_is_renewed_once_and_keeps_its_key() {
    let (dir, clock) = (tempfile::tempdir().unwrap(), SystemClock::shared());
    let (dir, right) = (dir.path(), clock.wall());
    for wrong in [Duration::from_secs(600), 30 * YEAR, right.0 + 70 * YEAR] {
        let first = earlier_authority(dir, wrong);
        assert!(!is_valid_now(&Pki::authority_in(dir).unwrap()), "{wrong:?}");
        let pki = Pki::open(dir, &hosts(), right).unwrap();
        assert!(pki.authority.starts_with(&first), "join tokens contain its fingerprint");
        assert!(is_valid_now(&Pki::authority_in(dir).unwrap()), "{wrong:?}");
        assert_eq!(Pki::open(dir, &hosts(), right).unwrap().authority, pki.authority);
        let added = &pki.authority[first.len()..];
        for (trusted, is_valid) in [(&*pki.authority, true), (added, true), (&*first, false)] {
            let users = Certificates::new(trusted.as_bytes(), clock.clone()).unwrap();
            let known = users.authenticate(&shown(&pki.admin)).await;
            assert_eq!(matches!(known, Ok(Some(_))), is_valid, "{wrong:?}");
        }
        // Nodes know the first certificate, whose key has signed.
        let node = quorate_tls::Verifier::of_pem(first.as_bytes()).unwrap().ignore_dates_of_roots();
        let (admin, now) = (shown(&pki.admin), UnixTime::since_unix_epoch(right.0));
        node.verify_client_cert(&admin.certificates[0], &[], now).unwrap();
    }
    let first = earlier_authority(dir, right.0);
    for now in [right, WallTime(Duration::from_secs(600))] {
        assert_eq!(Pki::open(dir, &hosts(), now).unwrap().authority, first, "{now:?}");
    }
}

#[test]
fn no_missing_or_damaged_file_replaces_a_lasting_key() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Pki::open(dir.path(), &hosts(), SystemClock::shared().wall());
    // A first start was interrupted after its first write.
    let key = authority::new_key("test").unwrap();
    save(&dir.path().join("ca.key"), &key).unwrap();
    let first = open().unwrap();
    for (name, is_empty) in
        [("ca.crt", false), ("ca.crt", true), ("ca.key", true), ("sa.key", true)]
    {
        let file = dir.path().join(name);
        let intact = disk::set_aside(&OsDisk, &file).unwrap();
        if is_empty {
            save(&file, "").unwrap();
        }
        assert!(matches!(open(), Err(PkiError::Lost { path, .. }) if path == file), "{name}");
        std::fs::rename(intact, file).unwrap();
    }
    assert_eq!(open().unwrap().authority, first.authority);
    assert_eq!(read(&dir.path().join("ca.key")).unwrap(), key);
    for name in ["ca.crt", "ca.key"] {
        std::fs::remove_file(dir.path().join(name)).unwrap();
    }
    assert_ne!(open().unwrap().authority, first.authority);
}
