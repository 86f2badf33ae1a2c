//! Certificates of a cluster's own authorities.

use crate::{Folder, P256};
use quorate_tls::PeerVerifiers;
use rustls::pki_types::UnixTime;

fn with_extensions(folder: &Folder, name: &str, authority: &str, lines: &str) {
    std::fs::write(folder.dir.path().join("extensions"), lines).unwrap();
    folder.user(name, P256, authority, "-extfile extensions");
}

#[test]
fn webpki_judges_what_a_cluster_issues_but_not_what_is_signed_by_hand() {
    let Some(folder) = Folder::new() else { return };
    // Go ignores a constraint on a kind of name that it does not know; webpki refuses such names.
    let constraint = "-addext nameConstraints=permitted;RID:1.2.3";
    for (authority, is_of_cluster) in [("quorate", true), ("other", false)] {
        folder.authority(authority, P256, constraint);
        let usage = "extendedKeyUsage=clientAuth\n";
        with_extensions(&folder, "plain", authority, usage);
        with_extensions(&folder, "odd", authority, &format!("{usage}subjectAltName=RID:1.2.4"));
        folder.user("by-hand", P256, authority, "");
        let verifier = folder.clients_of(authority);
        let accepted = ["plain", "by-hand", "odd"].map(|name| {
            verifier.verify_client_cert(&folder.certificate(name), &[], UnixTime::now()).is_ok()
        });
        assert_eq!(accepted, [true, true, !is_of_cluster], "{authority}");
    }
}

#[test]
fn peers_need_a_certificate_that_their_authority_has_issued() {
    let Some(folder) = Folder::new() else { return };
    folder.authority("other", P256, "");
    with_extensions(&folder, "peer", "ca", "extendedKeyUsage=clientAuth");
    with_extensions(&folder, "stranger", "other", "extendedKeyUsage=clientAuth");
    let clients = PeerVerifiers::of_pem(&folder.read("ca.crt")).unwrap().clients;
    let accepted = ["peer", "stranger", "ca"].map(|name| {
        clients.verify_client_cert(&folder.certificate(name), &[], UnixTime::now()).is_ok()
    });
    assert_eq!(accepted, [true, false, false]);
}
