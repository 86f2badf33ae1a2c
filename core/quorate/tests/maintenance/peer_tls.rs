//! TLS between members: turning it on in a running cluster, and replacing its authority.

use crate::servers::{host, joining, members, replicates, server};
use crate::{addresses, eventually, refusal, says, shut_down};
use futures::future::join_all;
use quorate::member::net::{KeepAlive, TlsOptions, Url, describe};
use quorate::{Cluster, ClusterBuilder, Peers};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Three members without TLS, of which the last was added later.
struct Plain<'a> {
    dir: &'a Path,
    addresses: BTreeMap<String, SocketAddr>,
    running: Vec<Cluster>,
}

impl<'a> Plain<'a> {
    async fn start(dir: &'a Path) -> Self {
        let mut all = Self { dir, addresses: addresses(&NAMES), running: Vec::new() };
        let founders =
            join_all(NAMES.map(|name| all.builder(name).peers(all.peers(name)).start())).await;
        all.running = founders.into_iter().map(Result::unwrap).collect();
        all.running.pop().unwrap().shutdown().await.unwrap();
        std::fs::remove_dir_all(dir.join("c")).unwrap();
        all.running[0].maintenance().replace_member("c", None).await.unwrap();
        let added = all.builder("c").peers(all.peers("c").join()).start().await.unwrap();
        eventually("three voters", async || members(&added).await == NAMES).await;
        all.running.push(added);
        all
    }

    fn builder(&self, name: &str) -> ClusterBuilder {
        Cluster::builder().data_dir(self.dir.join(name)).bare()
    }

    fn peers(&self, name: &str) -> Peers {
        Peers::new(name, self.addresses.clone())
    }

    /// Restarts one member after the other. The cluster takes writes while each one is away.
    async fn restart_each(&mut self, configure: impl Fn(ClusterBuilder, Peers) -> ClusterBuilder) {
        for name in NAMES {
            self.running.remove(0).shutdown().await.unwrap();
            replicates(&self.running[0], &self.running[1], name).await;
            self.running
                .push(configure(self.builder(name), self.peers(name)).start().await.unwrap());
        }
    }

    /// The number of members that answer without TLS.
    async fn answering_plain_text(&self) -> usize {
        let limit = Duration::from_secs(10);
        let urls: Vec<_> =
            self.addresses.values().map(|address| [Url::plain(address.to_string())]).collect();
        let asked = urls
            .iter()
            .map(|url| describe(url, None, KeepAlive { interval: limit, timeout: limit }));
        join_all(asked).await.into_iter().flatten().count()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fixed_peers_turn_tls_on_while_they_run() {
    let (_alone, dir) = crate::alone();
    let mut all = Plain::start(dir.path()).await;
    let made = rcgen::generate_simple_self_signed([all.addresses["a"].ip().to_string()]).unwrap();
    let file = dir.path().join("peer.pem");
    std::fs::write(&file, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
    let file = Some(file);
    let tls = TlsOptions {
        cert_file: file.clone(),
        key_file: file.clone(),
        trusted_ca_file: file,
        ..TlsOptions::default()
    };
    all.restart_each(|builder, peers| builder.peers(peers.tls(tls.clone()).plaintext())).await;
    assert_eq!(all.answering_plain_text().await, 3);
    all.restart_each(|builder, peers| builder.peers(peers.tls(tls.clone()))).await;
    assert_eq!(all.answering_plain_text().await, 0);
    shut_down(all.running).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fixed_peers_change_over_to_tokens_while_they_run() {
    let (_alone, dir) = crate::alone();
    let mut all = Plain::start(dir.path()).await;
    all.running.remove(0).shutdown().await.unwrap();
    says(refusal(all.builder("a").advertise(host())).await, "keep that call beside `advertise`");
    all.running.insert(0, all.builder("a").peers(all.peers("a")).start().await.unwrap());

    all.restart_each(|builder, peers| builder.peers(peers).advertise(host())).await;
    eventually("no plain text", async || all.answering_plain_text().await == 0).await;
    all.restart_each(|builder, _| builder.advertise(host())).await;
    let d = joining(server(dir.path(), "d"), &all.running[0]).start().await.unwrap();
    assert_eq!(members(&d).await, ["a", "b", "c", "d"]);
    shut_down(all.running.into_iter().chain([d])).await;
}

/// The generation that signs a server's certificate, and the number of those that it trusts.
fn authorities(dir: &Path, name: &str) -> (u64, usize) {
    let saved: Value =
        serde_json::from_slice(&std::fs::read(dir.join(name).join("server.json")).unwrap())
            .unwrap();
    let saved = &saved["authorities"];
    (saved["signing"].as_u64().unwrap(), saved["trusted"].as_array().unwrap().len())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_authority_waits_for_a_server_that_is_away() {
    let (_alone, dir) = crate::alone();
    let dir = dir.path();
    let a = server(dir, "a").start().await.unwrap();
    let b = joining(server(dir, "b"), &a).start().await.unwrap();
    joining(server(dir, "c"), &a).start().await.unwrap().shutdown().await.unwrap();
    let with_old_token = joining(server(dir, "d"), &b);

    a.maintenance().rotate_peer_authority().await.unwrap();
    eventually("trust in both", async || {
        ["a", "b"].map(|name| authorities(dir, name)) == [(1, 2); 2]
    })
    .await;
    assert!(refusal(with_old_token).await.contains("revoked"));
    let c = server(dir, "c").start().await.unwrap();
    eventually("only the new one", async || {
        NAMES.map(|name| authorities(dir, name)) == [(2, 1); 3]
    })
    .await;
    let saved = || std::fs::read_to_string(dir.join("b/server-token")).unwrap();
    eventually("the new token", async || saved() == a.server_token().unwrap().to_string()).await;

    // This server has new connections, and is needed for a majority.
    let d = joining(server(dir, "d"), &b).start().await.unwrap();
    a.shutdown().await.unwrap();
    replicates(&d, &c, "rotated").await;
    shut_down([b, c, d]).await;
}
