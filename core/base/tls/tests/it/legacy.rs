//! The verifiers on a `RootCertStore`, which applications may still use.

#![allow(deprecated, reason = "they are the subject")]

use crate::{Folder, P256};
use quorate_tls::x509::{Element, Tbs};
use quorate_tls::{client_verifier, roots_in, roots_in_pem, server_verifier};
use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use std::sync::Arc;

#[test]
fn a_stand_in_cannot_borrow_the_signature_of_another_certificate() {
    let Some(folder) = Folder::new() else { return };
    folder.user("alice", P256, "ca", "");
    let alice = folder.certificate("alice");
    let parts = Element::first(&alice).unwrap().children().unwrap();
    let hex: String = parts[0].whole.iter().map(|byte| format!("{byte:02x}")).collect();
    let only = format!("2.25.0=DER:{hex}\nsubjectKeyIdentifier=none\nauthorityKeyIdentifier=none");
    std::fs::write(folder.dir.path().join("ext"), only).unwrap();
    folder.user("eve", P256, "ca", "-extfile ext");
    let forged =
        Tbs::of(&folder.certificate("eve")).unwrap().with_signature(&parts[2].content[1..]);
    let roots = Arc::new(roots_in_pem(&folder.read("ca.crt")).unwrap());
    let verifier = client_verifier(roots, |builder| builder).unwrap();
    verifier.verify_client_cert(&alice, &[], UnixTime::now()).unwrap();
    let verified = verifier.verify_client_cert(&forged.into(), &[], UnixTime::now());
    assert_eq!(verified.unwrap_err(), CertificateError::BadSignature.into());
}

#[test]
fn a_server_that_is_marked_as_an_authority_is_accepted_by_its_name() {
    let Some(folder) = Folder::new() else { return };
    let verifier = server_verifier(roots_in(&folder.dir.path().join("ca.crt")).unwrap()).unwrap();
    for (host, is_valid) in [("localhost", true), ("a.test", false)] {
        let (own, host) = (folder.certificate("ca"), host.try_into().unwrap());
        let verified = verifier.verify_server_cert(&own, &[], &host, &[], UnixTime::now());
        assert_eq!(verified.is_ok(), is_valid);
    }
}
