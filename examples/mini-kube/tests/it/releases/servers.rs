//! The directories of three servers of release 0.5.0, which were killed with tails in their logs.
//!
//! The servers start at their recorded addresses, so each test has a network of its own.

use super::recorded::{
    assert_objects_are_kept, assert_pods_and_token_work, unpack, until_restarted,
};
use crate::harness::{MiniKube, TestDir, failed, mini_kube, program};
use quorate_test_support::process::Process;
use quorate_test_support::until;
use std::process::Command;

/// The names of the servers, and the addresses of their APIs.
const SERVERS: [(&str, &str); 3] =
    [("a", "127.0.0.1:6443"), ("b", "127.0.0.1:7443"), ("c", "127.0.0.1:8443")];
/// What `record` has written just before server a has flushed its state, and just after that.
const FLUSHED: &str = "Qx7vK2mZp9LwR4tY";
const UNFLUSHED: &str = "Hb3nJ8cWf5DgS6uE";

/// Whether RocksDB's files of a server contain a text. Compression leaves the markers readable.
fn has_flushed(dir: &TestDir, server: &str, text: &str) -> bool {
    let state = dir.path().join(server).join("member/state");
    let found = Command::new("grep").args(["-rqF", text]).arg(state).status().unwrap();
    assert!(matches!(found.code(), Some(0 | 1)), "grep: {found}");
    found.success()
}

/// Unpacks an archive, and checks that its last writes are only in the logs.
fn unpacked_with_tails(archive: &str) -> Option<TestDir> {
    let dir = TestDir::isolated()?;
    unpack(archive, &dir);
    assert!(has_flushed(&dir, "a", FLUSHED));
    assert!(SERVERS.iter().all(|(name, _)| !has_flushed(&dir, name, UNFLUSHED)));
    Some(dir)
}

/// Starts all servers at once, because each waits for a majority. `options` gets the address of one.
fn start_servers(dir: &TestDir, options: impl Fn(&str) -> String) -> [MiniKube; 3] {
    let at = dir.path().display();
    std::thread::scope(|scope| {
        let starts = SERVERS.map(|(name, address)| {
            let own = format!("--data-dir {at}/{name} --name {name} --listen {address}");
            let line = format!("server {own} --shared-network {}", options(address));
            scope.spawn(move || dir.spawn(&mut program(&line)))
        });
        starts.map(|start| start.join().unwrap())
    })
}

/// Checks all that was recorded, and then changes and deletes it.
fn assert_is_whole(servers: &[MiniKube; 3], nodes: usize) {
    let [a, b, c] = servers;
    until_restarted(c, nodes);
    for server in servers {
        assert_objects_are_kept(server);
        failed(&server.run("get configmap deleted -n shop", ""), "NotFound");
    }
    assert_pods_and_token_work(b);

    c.ok(r#"patch game chess -n shop --type merge -p {"spec":{"players":3}}"#, "");
    assert_eq!(a.ok("get game chess -n shop -o jsonpath={.spec.players}", ""), "3");
    // Servers b and c have replayed what a has read from its state.
    let verify = format!("store verify --kubeconfig {}", a.kubeconfig);
    until("all servers have the same data", || mini_kube(&verify).status.success());
    c.ok("delete namespace shop --timeout 120s", "");
}

fn assert_outlives_a_server([a, b, _c]: [MiniKube; 3]) {
    drop(a);
    let write = "annotate namespace default written=after --overwrite --request-timeout=5s";
    until("the others have a quorum", || b.run(write, "").status.success());
}

#[test]
fn servers_that_joined_by_token_open_whole_and_admit_another() {
    let Some(dir) = unpacked_with_tails("0.5.0-tokens.tar.gz") else { return };
    let at = dir.path().display();
    let encryption = format!("--encryption-provider-config {at}/encryption.yaml");
    let node = "--disable-oci --pod-logs-dir none";
    let servers =
        start_servers(&dir, |address| format!("--advertise {address} {encryption} {node}"));
    assert_is_whole(&servers, 3);

    let address = "--advertise 127.0.0.1:9443 --listen 127.0.0.1:9443";
    let join = format!("--join https://127.0.0.1:8443 --token-file {at}/b/server-token");
    let options = format!("--disable-agent --shared-network {address} {join} {encryption}");
    let fourth = dir.spawn(&mut program(&format!("server --data-dir {at}/d {options}")));
    fourth.ok("get node a b c", "");
    assert_outlives_a_server(servers);
}

#[test]
fn servers_with_fixed_peers_and_their_agent_open_whole() {
    let Some(dir) = unpacked_with_tails("0.5.0-peers.tar.gz") else { return };
    let peers = "--peers a=127.0.0.1:2380,b=127.0.0.1:2381,c=127.0.0.1:2382";
    let servers = start_servers(&dir, |_| peers.to_owned());
    let at = dir.path().display();
    // The agent needs the token once its recorded certificate has expired.
    let join = format!("--server https://127.0.0.1:6443 --token-file {at}/a/join-token");
    let node = format!("--name edge --data-dir {at}/agent --disable-oci --pod-logs-dir none");
    let _agent = Process::spawn(&mut program(&format!("agent {join} {node}")));
    assert_is_whole(&servers, 1);
    assert_outlives_a_server(servers);
}
