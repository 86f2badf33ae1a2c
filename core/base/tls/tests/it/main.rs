//! Certificates as people make them with OpenSSL, and handshakes with its client.

#![allow(clippy::unwrap_used, reason = "tests panic")]

mod chains;
mod cluster;
mod only_verifier;
mod system;

use quorate_test_support::installed;
use quorate_tls::{
    Unsupported, Verifier, certificates_in_pem, certified_key, provider, server_builder,
};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, Error, ServerConnection};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";

/// A folder with pairs of files `NAME.crt` and `NAME.key`, at first those of the authority `ca`.
struct Folder {
    dir: TempDir,
    openssl: PathBuf,
}

impl Folder {
    fn new() -> Option<Self> {
        let folder = Self { dir: tempfile::tempdir().unwrap(), openssl: installed("openssl")? };
        folder.authority("ca", P256, "");
        Some(folder)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.openssl);
        command.args(line.split_whitespace()).current_dir(&self.dir);
        command
    }

    fn run(&self, line: &str) {
        let output = self.command(line).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// A certificate that is marked as an authority, and valid for `localhost`.
    fn authority(&self, name: &str, key: &str, more: &str) {
        let files = format!("-subj /CN={name} -keyout {name}.key -out {name}.crt");
        let names = "-addext subjectAltName=DNS:localhost";
        self.run(&format!("req -x509 -nodes -newkey {key} {files} {names} {more}"));
    }

    /// A certificate as in the manual of Kubernetes. OpenSSL before 3.2 gives it version 1.
    fn user(&self, name: &str, key: &str, by: &str, more: &str) {
        self.run(&format!("req -nodes -newkey {key} -subj /CN={name} -keyout {name}.key -out csr"));
        self.run(&format!("x509 -req -in csr -CA {by}.crt -CAkey {by}.key -out {name}.crt {more}"));
    }

    fn read(&self, file: &str) -> Vec<u8> {
        std::fs::read(self.dir.path().join(file)).unwrap()
    }

    fn certificate(&self, name: &str) -> CertificateDer<'static> {
        certificates_in_pem(&self.read(&format!("{name}.crt"))).unwrap().remove(0)
    }

    fn load(&self, certificate: &str, key: &str) -> Result<CertifiedKey, Unsupported> {
        certified_key(
            certificates_in_pem(&self.read(certificate))?,
            &self.read(key),
            &provider().unwrap(),
        )
    }

    fn clients_of(&self, authority: &str) -> Arc<dyn ClientCertVerifier> {
        Arc::new(Verifier::of_pem(&self.read(&format!("{authority}.crt"))).unwrap())
    }

    /// The outcome of a handshake with OpenSSL, in which both sides show a certificate.
    fn handshake(&self, client: &str, authority: &str, version: &str) -> Result<(), Error> {
        self.user("server", P256, "ca", "");
        let own = SingleCertAndKey::from(self.load("server.crt", "server.key").unwrap());
        let config =
            server_builder().unwrap().with_client_cert_verifier(self.clients_of(authority));
        let config = Arc::new(config.with_cert_resolver(Arc::new(own)));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let at = listener.local_addr().unwrap();
        let mut command = self.command(&format!(
            "s_client {version} -connect {at} -cipher ALL:@SECLEVEL=0 -cert {client}.crt -key {client}.key"
        ));
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut peer = command.spawn().unwrap();
        let (mut stream, _) = listener.accept().unwrap();
        let shaken = ServerConnection::new(config).unwrap().complete_io(&mut stream);
        drop(stream);
        peer.wait().unwrap();
        shaken.map(drop).map_err(|error| *error.into_inner().unwrap().downcast::<Error>().unwrap())
    }
}

#[test]
fn clients_of_version_1_and_those_marked_as_an_authority_are_accepted() {
    let Some(folder) = Folder::new() else { return };
    folder.user("ecdsa", P256, "ca", "");
    folder.user("rsa", "rsa:2048", "ca", "");
    folder.authority("marked", P256, "-CA ca.crt -CAkey ca.key");
    folder.authority(
        "policy",
        P256,
        "-CA ca.crt -CAkey ca.key -addext certificatePolicies=critical,1.2.3",
    );
    folder.user("ed25519", "ed25519", "ca", "");
    folder.authority("other", P256, "");
    for version in ["-tls1_2", "-tls1_3"] {
        for client in ["ecdsa", "rsa", "ed25519", "marked", "policy", "ca"] {
            assert_eq!(folder.handshake(client, "ca", version), Ok(()), "{client} {version}");
        }
        let stranger = folder.handshake("ecdsa", "other", version);
        assert_eq!(stranger, Err(CertificateError::UnknownIssuer.into()));
    }
}

#[test]
fn such_certificates_are_held_to_their_signature_and_dates_and_sign_no_others() {
    let Some(folder) = Folder::new() else { return };
    folder.user("alice", P256, "ca", "");
    folder.authority("admin", P256, "-CA ca.crt -CAkey ca.key");
    let (verifier, now) = (folder.clients_of("ca"), UnixTime::now());
    for name in ["alice", "admin"] {
        let certificate = folder.certificate(name);
        verifier.verify_client_cert(&certificate, &[], now).unwrap();
        let later = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs() + 31 * 86_400));
        verifier.verify_client_cert(&certificate, &[], later).unwrap_err();
        for at in 0..certificate.len() {
            let mut changed = certificate.to_vec();
            changed[at] ^= 1;
            assert!(verifier.verify_client_cert(&changed.into(), &[], now).is_err(), "{name} {at}");
        }
    }
    folder.user("eve", P256, "alice", "");
    let (eve, alice) = (folder.certificate("eve"), folder.certificate("alice"));
    verifier.verify_client_cert(&eve, &[alice], now).unwrap_err();
}

#[test]
fn authorities_sign_with_all_common_algorithms() {
    let Some(folder) = Folder::new() else { return };
    let pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";
    for (key, digests) in [
        ("rsa:2048", &["-sha256", "-sha384", "-sha512", pss][..]),
        ("ec -pkeyopt ec_paramgen_curve:P-384", &["-sha256", "-sha384"]),
        ("ed25519", &[""]),
    ] {
        folder.authority("ca", key, "");
        for digest in digests {
            folder.user("ada", P256, "ca", digest);
            let (verifier, ada) = (folder.clients_of("ca"), folder.certificate("ada"));
            let verified = verifier.verify_client_cert(&ada, &[], UnixTime::now());
            assert_eq!(verified.err(), None, "{key} {digest}");
        }
    }
}

#[test]
fn revocation_lists_of_openssl_are_read_in_both_versions() {
    let Some(folder) = Folder::new() else { return };
    folder.user("ada", P256, "ca", "");
    folder.user("bob", P256, "ca", "");
    let write =
        |file: &str, text: &str| std::fs::write(folder.dir.path().join(file), text).unwrap();
    write("number", "01");
    for more in ["", "crlnumber=number"] {
        write("index", "");
        write(
            "cnf",
            &format!("[ca]\ndefault_ca=d\n[d]\ndatabase=index\ndefault_md=sha256\n{more}\n"),
        );
        let ca = "ca -config cnf -cert ca.crt -keyfile ca.key";
        folder.run(&format!("{ca} -revoke ada.crt"));
        folder.run(&format!("{ca} -gencrl -crldays 1 -out crl"));
        let verifier = Verifier::of_pem(&folder.read("ca.crt")).unwrap();
        let verifier = verifier.with_crls(&folder.read("crl")).unwrap();
        let refusal = |name| {
            verifier.verify_client_cert(&folder.certificate(name), &[], UnixTime::now()).err()
        };
        assert_eq!(
            (refusal("ada"), refusal("bob")),
            (Some(CertificateError::Revoked.into()), None)
        );
    }
}

#[test]
fn a_self_signed_server_is_accepted_if_it_is_trusted_and_has_the_name() {
    let Some(folder) = Folder::new() else { return };
    folder.authority("other", P256, "");
    let verifier = Verifier::of_pem(&folder.read("ca.crt")).unwrap();
    let accepts = |name: &str, host: &'static str| {
        let (own, host) = (folder.certificate(name), host.try_into().unwrap());
        verifier.verify_server_cert(&own, &[], &host, &[], UnixTime::now()).is_ok()
    };
    assert!(accepts("ca", "localhost"));
    assert!(!accepts("ca", "a.test") && !accepts("other", "localhost"));
}

#[test]
fn an_unsupported_client_is_refused_with_the_cause_and_a_command() {
    let Some(folder) = Folder::new() else { return };
    folder.user("p521", P521, "ca", "");
    folder.user("short", "rsa:1024", "ca", "");
    folder.user("sha512", P256, "ca", "-sha512");
    std::fs::write(folder.dir.path().join("ext"), "1.2.3=critical,DER:0500").unwrap();
    folder.user("critical", P256, "ca", "-extfile ext");
    folder.authority("ca-p521", P521, "");
    folder.user("of-p521", P256, "ca-p521", "");
    folder.authority("ca-short", "rsa:1024", "");
    folder.user("of-short", P256, "ca-short", "");
    for (client, authority, cause) in [
        ("p521", "ca", "the key is on the curve P-521"),
        ("short", "ca", "the key is RSA with 1024 bits"),
        ("sha512", "ca", "-sha256"),
        ("critical", "ca", "marked as critical"),
        ("of-p521", "ca-p521", "its CA's key is on the curve P-521"),
        ("of-short", "ca-short", "its CA's key is RSA with 1024 bits"),
    ] {
        let error = folder.handshake(client, authority, "-tls1_3").unwrap_err();
        let said = Unsupported::in_error(&error).map(ToString::to_string).unwrap_or_default();
        assert!(said.contains(cause) && said.contains("`openssl "), "{client}: {error}");
    }
}

#[test]
fn an_unusable_file_is_refused_with_a_command_that_mends_it() {
    let Some(folder) = Folder::new() else { return };
    folder.run("pkey -in ca.key -outform der -out der.key");
    folder.run("ec -in ca.key -conv_form compressed -out compressed.key");
    folder.run("ec -in ca.key -param_enc explicit -out explicit.key");
    for key in ["der.key", "compressed.key", "explicit.key"] {
        let said = folder.load("ca.crt", key).unwrap_err().to_string();
        folder.run(&said.split('`').nth(1).unwrap().replace("openssl", "").replace("FILE", key));
        assert!(folder.load("ca.crt", "new.key").is_ok(), "{key}: {said}");
    }
    folder.run("pkey -in ca.key -aes128 -passout pass:word -out locked.key");
    folder.run("x509 -in ca.crt -outform der -out der.crt");
    folder.user("p521", P521, "ca", "");
    for (certificate, key, cause) in [
        ("ca.crt", "locked.key", "has a password"),
        ("der.crt", "ca.key", "-inform der"),
        ("p521.crt", "p521.key", "P-521"),
        ("p521.crt", "ca.key", "does not belong"),
    ] {
        let said = folder.load(certificate, key).unwrap_err().to_string();
        assert!(said.contains(cause), "{said}");
    }
}

#[test]
fn pem_is_read_as_editors_save_it() {
    let Some(folder) = Folder::new() else { return };
    let forms = |file: &str| {
        let text = format!("\u{feff}{}", String::from_utf8(folder.read(file)).unwrap());
        let text = text.replace('\n', "\r\n");
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        [text.into_bytes(), utf16]
    };
    for (certificate, key) in forms("ca.crt").iter().zip(forms("ca.key")) {
        Verifier::of_pem(certificate).unwrap();
        certified_key(certificates_in_pem(certificate).unwrap(), &key, &provider().unwrap())
            .unwrap();
    }
}
