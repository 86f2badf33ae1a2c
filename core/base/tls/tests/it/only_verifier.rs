//! No crate of the workspace judges certificates by rules of its own.

use std::fs;
use std::path::{Path, PathBuf};

/// What verifies by the rules of rustls, or builds a verifier.
const FORBIDDEN: [&str; 10] = [
    "RootCertStore",
    "WebPki",
    "webpki",
    "with_root_certificates",
    "verify_server_name",
    "ParsedCertificate",
    "rustls_native_certs",
    "ClientTlsConfig",
    "CertVerifier for",
    "CertVerified::assertion",
];

/// Files with a verifier that builds no chains.
const EXCEPTIONS: [(&str, &str); 4] = [
    ("core/kube/api/api-client/src/trust.rs", "compares a fingerprint, or asks the `Verifier`"),
    ("core/kube/api/server/src/server/tls.rs", "leaves it to the `Verifier` of each request"),
    ("core/kube/node/agent/src/backend/tls/verifier.rs", "compares with what nodes have published"),
    ("raft-store/transport/src/tls/verify.rs", "asks the `Verifier`, then compares names"),
];

/// The Rust files below a folder, without tests.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() && !path.ends_with("tests") && !path.ends_with("target") {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|it| it == "rs") && !path.ends_with("tests.rs") {
            found.push(path);
        }
    }
    found
}

#[test]
fn no_other_crate_builds_a_verifier_or_a_root_store() {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = own.ancestors().nth(3).unwrap();
    let all = ["core", "raft-store", "executors", "examples"].map(|it| sources(&root.join(it)));
    let mut excepted = 0;
    for path in all.iter().flatten().filter(|path| !path.starts_with(own)) {
        let is_excepted = EXCEPTIONS.iter().any(|(file, _)| path.ends_with(file));
        excepted += usize::from(is_excepted);
        let text = fs::read_to_string(path).unwrap();
        let mut words =
            FORBIDDEN.iter().filter(|word| !is_excepted || !word.starts_with("CertVerifie"));
        let found = words.find(|word| text.contains(**word));
        assert_eq!(found, None, "{}: use `quorate_tls::Verifier`", path.display());
    }
    assert_eq!(excepted, EXCEPTIONS.len(), "an exception names no file");
}
