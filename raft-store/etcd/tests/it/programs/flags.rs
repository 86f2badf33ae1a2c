//! The effects of flags on a running server.

use super::etcd::start;
use crate::http::{get, post};
use crate::support::{channel, put};
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_test_support::etcd::{Etcd, free_url};
use quorate_test_support::eventually;
use serde_json::json;
use std::net::SocketAddr;
use std::path::Path;
use tokio::net::TcpSocket;

/// Starts a single member, and waits until it serves.
async fn serve(root: &Path, peer: &str, flags: &[&str]) -> Etcd {
    let log = root.join("log");
    // A restart appends to it.
    std::fs::write(&log, "").unwrap();
    let server = start(root, peer, &[flags, &["--log-outputs", log.to_str().unwrap()]].concat());
    logs(root, "ready to serve client requests").await;
    server
}

async fn logs(root: &Path, text: &str) {
    let log = || std::fs::read_to_string(root.join("log")).unwrap();
    eventually(text, async || log().contains(text)).await;
}

fn addr(url: &str) -> SocketAddr {
    url.strip_prefix("http://").unwrap().parse().unwrap()
}

#[tokio::test]
async fn http_moves_to_its_own_port_and_grpc_stays() {
    let (root, http) = (tempfile::tempdir().unwrap(), free_url());
    let server = serve(root.path(), &free_url(), &["--listen-client-http-urls", &http]).await;
    let (grpc, http) = (server.addr, addr(&http));
    let write = async |at| pb::kv_client::KvClient::new(channel(at).await).put(put("a", "b")).await;
    write(grpc).await.unwrap();
    assert_eq!(write(http).await.unwrap_err().code(), tonic::Code::Unimplemented);
    assert!(get(http, "/health").await.body.contains("true"));
    let range = r#"{"key": "YQ=="}"#;
    assert!(post(http, "/v3/kv/range", range).await.body.contains("Yg=="));
    assert_eq!(get(grpc, "/health").await.status, 404);
    assert_eq!(post(grpc, "/v3/kv/range", range).await.status, 404);
}

#[tokio::test]
async fn ports_are_shared_only_on_request() {
    for shared in [false, true] {
        let (root, peer, metrics) = (tempfile::tempdir().unwrap(), free_url(), free_url());
        let flag = format!("--socket-reuse-port={shared}");
        let server = serve(root.path(), &peer, &[&flag, "--listen-metrics-urls", &metrics]).await;
        for port in [server.addr, addr(&peer), addr(&metrics)] {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_reuseport(true).unwrap();
            assert_eq!(socket.bind(port).is_ok(), shared, "{port}");
        }
    }
}

#[tokio::test]
async fn extensive_metrics_have_the_durations_of_calls() {
    for (level, has) in [("basic", false), ("extensive", true)] {
        let root = tempfile::tempdir().unwrap();
        let server = serve(root.path(), &free_url(), &["--metrics", level]).await;
        assert_eq!(server.post("/v3/kv/put", &json!({"key": "YQ=="})).unwrap().0, 200);
        let line = "grpc_server_handling_seconds_count{grpc_method=\"Put\",\
                    grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1\n";
        assert_eq!(get(server.addr, "/metrics").await.body.contains(line), has, "{level}");
    }
}

#[tokio::test]
async fn as_many_learners_are_added_as_are_allowed() {
    let root = tempfile::tempdir().unwrap();
    let server = serve(root.path(), &free_url(), &["--max-learners", "2"]).await;
    let add = || {
        let learner = json!({"peerURLs": [free_url()], "isLearner": true});
        server.post("/v3/cluster/member/add", &learner).unwrap()
    };
    assert_eq!([add().0, add().0], [200, 200]);
    assert_eq!(add().1["message"], "etcdserver: too many learner members in cluster");
}

#[tokio::test]
async fn feature_gates_check_hashes_after_a_compaction_and_at_a_restart() {
    let (root, peer) = (tempfile::tempdir().unwrap(), free_url());
    let gates = "--feature-gates=CompactHashCheck=true,InitialCorruptCheck=true";
    let flags = [gates, "--compact-hash-check-time=10ms"];
    let mut server = serve(root.path(), &peer, &flags).await;
    assert_eq!(server.post("/v3/kv/put", &json!({"key": "YQ=="})).unwrap().0, 200);
    assert_eq!(server.post("/v3/kv/compaction", &json!({"revision": 2})).unwrap().0, 200);
    logs(root.path(), "successfully checked hash on whole cluster").await;
    assert!(server.terminate().success());
    let _server = serve(root.path(), &peer, &flags).await;
    logs(root.path(), "initial corruption checking passed").await;
}
