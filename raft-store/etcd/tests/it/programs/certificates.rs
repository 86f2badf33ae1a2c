//! Shows the same chains of certificates to quorate-etcd and to a stock etcd: both must admit the same clients.
//!
//! `SEED` sets the seed of the random chains.

use quorate_seams::SeededRandom;
use quorate_test_support::certificates::{CHAINS, Chain, HOSTS, draw, pem};
use quorate_test_support::etcd::{Etcd, free_url};
use quorate_test_support::{installed, until};
use quorate_tls::{AnyServer, client_builder, provider};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, HandshakeKind, StreamOwned};
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

const OWN: &str = env!("CARGO_BIN_EXE_quorate-etcd");
const RANDOM_CHAINS: usize = 400;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Chains that etcd admits and quorate-etcd refuses on purpose: etcd finds a revoked CA only if the client shows it.
const DIFFERENCES: [&str; 2] = [
    "leaf<root; root<root ca trusted revoked",
    "leaf<mid; mid<root ca trusted revoked; root<root ca trusted",
];

/// A server that requires certificates of its clients.
struct Server {
    etcd: Etcd,
    dir: TempDir,
}

impl Server {
    /// It trusts the roots of all these chains.
    fn start(program: &Path, chains: &[Chain], flags: &[&str]) -> Self {
        let (dir, peer) = (TempDir::new().unwrap(), free_url());
        let own = Chain::new(0, "server<server san=ip:127.0.0.1");
        let trusted = chains.iter().flat_map(|chain| &chain.trusted);
        let mut command = Command::new(program);
        for (flag, content) in [
            ("cert-file", pem("CERTIFICATE", &own.shown[0]).into_bytes()),
            ("key-file", pem("PRIVATE KEY", &own.key).into_bytes()),
            (
                "trusted-ca-file",
                trusted.flat_map(|it| pem("CERTIFICATE", it).into_bytes()).collect(),
            ),
            ("client-crl-file", own.crl),
        ] {
            std::fs::write(dir.path().join(flag), content).unwrap();
            command.arg(format!("--{flag}")).arg(dir.path().join(flag));
        }
        command.args(["--client-cert-auth", "--enable-grpc-gateway=false"]);
        command.args(["--initial-cluster", &format!("default={peer}")]).args(flags);
        let mut etcd = Etcd::spawn_with_scheme("https", command, &dir.path().join("data"), &peer);
        until("the server listens", || {
            assert!(etcd.ended().is_none(), "{program:?} does not start");
            TcpStream::connect(etcd.addr)
        });
        Self { etcd, dir }
    }

    /// Whether it answers a client, with the revocation list of that client's chain.
    fn admits(&self, chain: &Chain) -> bool {
        std::fs::write(self.dir.path().join("client-crl-file"), &chain.crl).unwrap();
        ask(&self.etcd, client(chain)).is_some()
    }
}

fn client(chain: &Chain) -> Arc<ClientConfig> {
    let key = PrivatePkcs8KeyDer::from(chain.key.clone()).into();
    let key = provider().unwrap().key_provider.load_private_key(key).unwrap();
    let shown = CertifiedKey::new(chain.shown.iter().cloned().map(Into::into).collect(), key);
    let builder = client_builder().unwrap().dangerous();
    let builder = builder.with_custom_certificate_verifier(Arc::new(AnyServer::default()));
    Arc::new(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(shown))))
}

/// The kind of handshake, if the server tells its version.
fn ask(etcd: &Etcd, client: Arc<ClientConfig>) -> Option<HandshakeKind> {
    let socket = TcpStream::connect(etcd.addr).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.set_nodelay(true).unwrap();
    let connection = ClientConnection::new(client, etcd.addr.ip().into()).unwrap();
    let (mut stream, mut response) = (StreamOwned::new(connection, socket), Vec::new());
    let request = format!("GET /version HTTP/1.0\r\nHost: {}\r\n\r\n", etcd.addr);
    let sent = stream.write_all(request.as_bytes());
    let ended = sent.and_then(|()| stream.read_to_end(&mut response));
    assert!(!ended.is_err_and(|error| error.kind() == ErrorKind::WouldBlock), "no verdict");
    let is_answered = String::from_utf8_lossy(&response).contains("etcdserver");
    stream.conn.handshake_kind().filter(|_| is_answered)
}

/// The minor version of the Go that a program was built with.
fn go_version(etcd: &Path) -> u32 {
    let text = String::from_utf8(Command::new(etcd).arg("--version").output().unwrap().stdout);
    let text = text.unwrap();
    let minor = text.split_once("go1.").unwrap().1.split(|it: char| !it.is_ascii_digit()).next();
    minor.unwrap().parse().unwrap()
}

/// The verdicts of quorate-etcd and of etcd on each description.
fn verdicts(etcd: &Path, descriptions: &[String], flags: &[&str]) -> Vec<(bool, bool)> {
    let chains: Vec<_> = descriptions.iter().zip(1..).map(|(it, at)| Chain::new(at, it)).collect();
    let ours = Server::start(OWN.as_ref(), &chains, flags);
    let theirs = Server::start(etcd, &chains, flags);
    chains.iter().map(|chain| (ours.admits(chain), theirs.admits(chain))).collect()
}

#[test]
fn chains_get_the_verdicts_of_upstream_etcd() {
    let Some(etcd) = installed("etcd") else { return };
    let go = go_version(&etcd);
    let seed = std::env::var("SEED").map_or(1, |text| text.parse().unwrap());
    let random = SeededRandom::new(seed);
    let listed = CHAINS.iter().filter(|(.., since)| go >= *since).map(|(it, ..)| *it);
    let drawn = (0..RANDOM_CHAINS).map(|_| draw(&random, go >= 24));
    let mut all: Vec<String> = listed.chain(DIFFERENCES).map(str::to_owned).chain(drawn).collect();
    // Older versions of Go apply name constraints to other certificates of a chain than recent ones.
    let is_named_ca = |part: &str| part.contains(" ca ") && part.contains("san=");
    all.retain(|chain| go >= 24 || !chain.split(';').any(is_named_ca));
    let verdicts = verdicts(&etcd, &all, &[]);
    let differing = all.iter().zip(&verdicts).filter(|(_, (ours, theirs))| ours != theirs);
    let differing: Vec<_> = differing.map(|(chain, (ours, _))| (chain.as_str(), *ours)).collect();
    assert_eq!(differing, DIFFERENCES.map(|chain| (chain, false)), "seed {seed}, Go 1.{go}");
    let admitted = verdicts.iter().filter(|(ours, _)| *ours).count();
    println!("Go 1.{go}: {admitted} of {} chains are admitted", all.len());
    assert!((all.len() / 5..all.len() * 4 / 5).contains(&admitted), "{admitted}");
}

#[test]
fn host_names_get_the_verdicts_of_upstream_etcd() {
    let Some(etcd) = installed("etcd") else { return };
    for (host, cases) in HOSTS {
        let describe = |names| format!("leaf<root san={names}; root<root ca trusted");
        let all: Vec<String> = cases.iter().map(|(names, _)| describe(names)).collect();
        let verdicts = verdicts(&etcd, &all, &["--client-cert-allowed-hostname", host]);
        for ((names, is_valid), both) in cases.iter().zip(verdicts) {
            assert_eq!(both, (*is_valid, *is_valid), "{host} {names}");
        }
    }
}

/// A resumed session would outlast the certificate.
#[test]
fn a_client_shows_its_certificate_on_every_connection() {
    let chains = [Chain::new(1, "leaf<root; root<root ca trusted")];
    let server = Server::start(OWN.as_ref(), &chains, &["--client-crl-file="]);
    let client = client(&chains[0]);
    for _ in 0..2 {
        assert_eq!(ask(&server.etcd, Arc::clone(&client)), Some(HandshakeKind::Full));
    }
}
