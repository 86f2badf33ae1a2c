//! Servers for the tests: quorate-etcd in this process, and upstream etcd.

use quorate_client::etcd_client::Client;
use quorate_client::{EtcdStore, Options};
use quorate_etcd::{Listener, Server, ServerOptions};
use quorate_member::{Member, MemberOptions};
use quorate_seams::Seams;
use quorate_test_support::etcd::Etcd;
use quorate_types::limits::MAX_TXN_OPS;
use quorate_types::{ClusterId, MemberId};
use std::net::SocketAddr;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(30);
/// Room for the largest request of the contract, with longer keys and the enclosing transactions.
const REQUEST_BYTES: usize = 4 << 20;

/// A quorate-etcd with a single member.
pub(crate) struct Quorate {
    pub(crate) addr: SocketAddr,
    _server: Server,
    _member: Member,
    _dir: TempDir,
}

impl Quorate {
    pub(crate) async fn start() -> Self {
        let dir = TempDir::new().unwrap();
        let any = "127.0.0.1:0".parse().unwrap();
        let options = MemberOptions::new(ClusterId(7), MemberId(1), dir.path().join("m"), any);
        let seams = Seams::system();
        let member = Member::start(options, seams.clone()).await.unwrap();
        member.wait_ready(TIMEOUT).await.unwrap();
        let listener = Listener::bind(any).await.unwrap();
        let addr = listener.local_addr();
        let mut options = ServerOptions::default();
        (options.max_txn_ops, options.max_request_bytes) = (MAX_TXN_OPS + 8, REQUEST_BYTES);
        let server = listener.serve(&member, seams.clock, options);
        Self { addr, _server: server, _member: member, _dir: dir }
    }
}

/// Requires etcd, and starts a single member.
pub(crate) async fn upstream_etcd() -> Option<Etcd> {
    let (ops, bytes) = ((MAX_TXN_OPS + 8).to_string(), REQUEST_BYTES.to_string());
    let limits = ["--max-txn-ops", &ops, "--max-request-bytes", &bytes];
    // A single member wins every election.
    let timing = ["--heartbeat-interval", "10", "--election-timeout", "100"];
    Etcd::start(&[limits, timing].concat()).await
}

/// Waits until the server at this address responds.
pub(crate) async fn ready(addr: SocketAddr) {
    drop(handle(addr, false).await);
}

/// A handle to the server at this address, once it responds.
pub(crate) async fn handle(addr: SocketAddr, campaign: bool) -> EtcdStore {
    let until = tokio::time::Instant::now() + TIMEOUT;
    loop {
        let options = Options {
            campaign,
            leader_ttl: Duration::from_secs(2),
            max_txn_ops: MAX_TXN_OPS,
            ..Options::default()
        };
        let client = Client::connect([format!("http://{addr}")], None).await.unwrap();
        match EtcdStore::new(client, options).await {
            Ok(store) => return store,
            Err(error) => assert!(tokio::time::Instant::now() < until, "{addr}: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
