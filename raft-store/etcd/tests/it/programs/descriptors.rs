//! quorate-etcd with more clients than file descriptors.

use crate::support::{channel, put};
use futures::future::select_all;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_test_support::etcd::{Etcd, free_url};
use quorate_test_support::{eventually, soon};
use serde_json::json;
use std::process::Command;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMIT: usize = 128;

/// Opens as many connections as the server has descriptors, and waits until it has closed one.
async fn crowd(addr: &str) -> Vec<TcpStream> {
    let mut idle = Vec::new();
    for _ in 0..LIMIT {
        idle.push(TcpStream::connect(addr).await.unwrap());
    }
    let closed =
        idle.iter_mut().map(|it| Box::pin(async { it.read_to_end(&mut Vec::new()).await }));
    soon(select_all(closed)).await.0.unwrap();
    idle
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_clients_leave_descriptors_for_the_store_and_its_peers() {
    let root = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    let limited = format!("ulimit -n {LIMIT}; exec \"$0\" \"$@\"");
    command.args(["-c", &limited, env!("CARGO_BIN_EXE_quorate-etcd")]);
    let peer_url = free_url();
    let peer_addr = peer_url.trim_start_matches("http://");
    let server = Etcd::spawn(command, &root.path().join("data"), &peer_url);
    let serves =
        async || matches!(server.post("/v3/kv/range", &json!({ "key": "aw==" })), Ok((200, _)));
    eventually("it serves", &serves).await;
    let addr = server.addr.to_string();
    let connection = channel(server.addr).await;
    let mut writer = pb::kv_client::KvClient::new(connection.clone());
    let mut maintenance = pb::maintenance_client::MaintenanceClient::new(connection);
    writer.put(put("k", "before")).await.unwrap();

    let clients = crowd(&addr).await;
    let mut peer = TcpStream::connect(peer_addr).await.unwrap();
    peer.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    soon(peer.read_u8()).await.expect("a peer is answered");
    let strangers = crowd(peer_addr).await;
    // This writes new files.
    maintenance.defragment(pb::DefragmentRequest::default()).await.unwrap();
    writer.put(put("k", "after")).await.unwrap();

    drop((clients, strangers));
    eventually("it takes clients again", &serves).await;
}
