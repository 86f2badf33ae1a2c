//! An application that serves the Kubernetes API: responses, authentication, and the errors of `start` if it cannot
//! serve.

use crate::support::{ask, delete, get, refusal, runs, says};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate::agent::csi::{
    self, NodeGetInfoResponse, NodePublishVolumeRequest, NodeUnpublishVolumeRequest, VolumeDriver,
};
use quorate::types::{GroupKind, ObjectKey};
use quorate::{Cluster, ServeOptions, TlsFiles, Worker, async_trait};
use quorate_test_support::{built, eventually};
use quorate_tls::{AnyServer, client_builder};
use rustls::client::WantsClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore};
use serde_json::Value;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A pod with a shell, bound to a node.
fn pod(name: &str, node: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, namespace: default}}\nspec:\n  nodeName: {node}\n  \
         terminationGracePeriodSeconds: 1\n  containers:\n    - name: main\n      \
         image: file:///bin/sh\n      args: ['-c', 'echo ready to serve; exec sleep 1000']\n"
    )
}

/// Checks both streams of the log of the pod `web`, which has printed its line and still runs.
async fn streams_logs(handle: &quorate::Handle) {
    use futures::{FutureExt, StreamExt, TryStreamExt};
    const LINE: &[u8] = b"ready to serve\n";
    let web = ObjectKey::namespaced("default", "web");
    let options = quorate::agent::LogOptions::default();
    let log = handle.stream_logs(&web, "main", &options).await.unwrap();
    let chunks: Vec<bytes::Bytes> = log.try_collect().await.unwrap();
    assert_eq!(chunks.concat(), LINE);
    let mut log = handle.follow_logs(&web, "main", &options).await.unwrap();
    let mut read = Vec::<u8>::new();
    while read.len() < LINE.len() {
        read.extend_from_slice(&log.try_next().await.unwrap().unwrap());
    }
    assert_eq!(read, LINE);
    assert!(!matches!(log.next().now_or_never(), Some(None)), "the stream has ended");
}

/// Finds the file with this name in a directory tree.
fn find(dir: &Path, name: &str) -> Option<PathBuf> {
    std::fs::read_dir(dir).ok()?.flatten().find_map(|entry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => find(&entry.path(), name),
        _ => Some(entry.path()).filter(|path| path.ends_with(name)),
    })
}

/// Runs a command in a pod over the WebSocket protocol of `kubectl exec`, until it has printed the text.
async fn exec(address: SocketAddr, pod: &str, command: &str, text: &str) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!(
        "GET /api/v1/namespaces/default/pods/{pod}/exec?stdout=true&{command} HTTP/1.1\r\n\
         host: test\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
         sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
         sec-websocket-protocol: v4.channel.k8s.io\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut printed = Vec::new();
    while !String::from_utf8_lossy(&printed).contains(text) {
        let read = stream.read_buf(&mut printed).await.unwrap();
        assert_ne!(read, 0, "{}", String::from_utf8_lossy(&printed));
    }
    assert!(printed.starts_with(b"HTTP/1.1 101"), "{}", String::from_utf8_lossy(&printed));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rate_limit_of_users_can_be_set() {
    let options = ServeOptions::new("127.0.0.1:0").max_bytes_per_second(1);
    let cluster = Cluster::builder().serve(options).start().await.unwrap();
    let address = cluster.api_address().unwrap();
    let none = "\napiserver_client_throttled_seconds_total 0\n";
    assert!(get(address, "/metrics").await.contains(none));
    let other = "impersonate-user: bob\r\nimpersonate-group: system:masters\r\n";
    let list = ask(TcpStream::connect(address).await.unwrap(), "/api/v1/namespaces", other);
    let throttled = async { while get(address, "/metrics").await.contains(none) {} };
    tokio::select! {
        list = list => panic!("the list has not waited: {list}"),
        () = throttled => {}
    }
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_is_enough_for_get_logs_and_exec() {
    let Some(shim) = built("quorate-shim") else { return };
    let dir = tempfile::tempdir().unwrap();
    let start =
        || Cluster::builder().data_dir(dir.path()).agents(1).nodes(|nodes| nodes.shim(&shim));
    let cluster = start().serve("127.0.0.1:0").start().await.unwrap();
    cluster.load("web.yaml", &pod("web", "node-1")).await.unwrap();
    runs(&cluster, "web").await;

    let address = cluster.api_address().unwrap();
    let pods = get(address, "/api/v1/namespaces/default/pods").await;
    assert!(pods.starts_with("HTTP/1.1 200 OK") && pods.contains(r#""name":"web""#), "{pods}");
    let path = "/api/v1/namespaces/default/pods/web/log";
    eventually("the pod has printed", async || get(address, path).await.contains("ready to serve"))
        .await;
    streams_logs(&cluster).await;
    let web = ObjectKey::namespaced("default", "web");
    let error = cluster.logs(&web, "absent", &Default::default()).await.unwrap_err();
    assert!(matches!(error, quorate::Error::Node { source: Some(_), .. }), "{error}");
    exec(address, "web", "command=/bin/echo&command=hello", "hello\n").await;
    let metrics = get(address, "/metrics").await;
    assert!(metrics.contains("\nquorate_cluster_version{member="), "{metrics}");
    assert!(metrics.contains("\nquorate_full{member=\"1\"} 0\n"), "{metrics}");

    let file = cluster.kubeconfig().unwrap().to_owned();
    assert_eq!(file, dir.path().join("kubeconfig"));
    let config: Value = serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
    let url = format!("http://{address}");
    assert_eq!(config["clusters"][0]["cluster"]["server"], url.as_str());
    assert_eq!(cluster.api_url(), Some(url.as_str()));
    assert!(cluster.join_token().is_none(), "nodes from elsewhere join over TLS");
    delete(&cluster, "web").await;
    cluster.shutdown().await.unwrap();
    assert!(TcpStream::connect(address).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_have_the_names_of_the_scheduler_and_of_work_queues() {
    let cluster = Cluster::builder().serve("127.0.0.1:0").start().await.unwrap();
    let deployment = r#"{
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" },
        "spec": { "replicas": 2, "selector": { "matchLabels": { "app": "web" } }, "template": {
            "metadata": { "labels": { "app": "web" } },
            "spec": { "containers": [{ "name": "main", "image": "web:1" }] } } } }"#;
    cluster.load("web.json", deployment).await.unwrap();
    let address = cluster.api_address().unwrap();
    let waiting = "\nscheduler_pending_pods{queue=\"unschedulable\"} 2\n";
    eventually("the pods wait", async || get(address, "/metrics").await.contains(waiting)).await;
    let tried = r#"{profile="default-scheduler",result="unschedulable"}"#;
    let queue = r#"{controller="deployment",name="deployment"}"#;
    for (name, labels) in [
        ("scheduler_schedule_attempts_total", tried),
        ("scheduler_scheduling_attempt_duration_seconds_count", tried),
        ("workqueue_adds_total", queue),
        ("workqueue_queue_duration_seconds_count", queue),
        ("workqueue_work_duration_seconds_count", queue),
    ] {
        let series = format!("{name}{labels} ");
        let has_counted = |line: &str| line.strip_prefix(&series).is_some_and(|count| count != "0");
        eventually(name, async || get(address, "/metrics").await.lines().any(has_counted)).await;
    }
    cluster.shutdown().await.unwrap();
}

/// A volume driver that panics.
#[derive(Debug)]
struct Buggy;

#[async_trait]
impl VolumeDriver for Buggy {
    fn name(&self) -> &str {
        "buggy.example.com"
    }

    async fn node_get_info(&self) -> csi::Result<NodeGetInfoResponse> {
        panic!("not on this node")
    }

    async fn node_publish_volume(&self, _request: NodePublishVolumeRequest) -> csi::Result<()> {
        Ok(())
    }

    async fn node_unpublish_volume(&self, _request: NodeUnpublishVolumeRequest) -> csi::Result<()> {
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_count_panics_of_plugins() {
    let Some(shim) = built("quorate-shim") else { return };
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::builder()
        .data_dir(dir.path())
        .agents(1)
        .nodes(|nodes| nodes.shim(shim).volume_driver(Buggy));
    let cluster = cluster.serve("127.0.0.1:0").start().await.unwrap();
    let text = get(cluster.api_address().unwrap(), "/metrics").await;
    let panics = "\nquorate_agent_panics_total{node=\"node-1\",of=\"buggy.example.com\",call=\"NodeGetInfo\"} ";
    assert!(text.contains(panics), "{text}");
    cluster.shutdown().await.unwrap();
}

/// Connects with TLS, and with the certificate and the key in a PEM text, if there is one.
async fn handshake(
    builder: ConfigBuilder<ClientConfig, WantsClientCert>,
    identity: Option<Vec<u8>>,
    address: SocketAddr,
) -> TlsStream<TcpStream> {
    let config = match identity {
        Some(pem) => {
            let chain = vec![CertificateDer::from_pem_slice(&pem).unwrap()];
            let key = PrivateKeyDer::from_pem_slice(&pem).unwrap();
            builder.with_client_auth_cert(chain, key).unwrap()
        }
        None => builder.with_no_client_auth(),
    };
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap()
}

/// Connects with the credentials of the kubeconfig, or anonymously.
async fn connect(kubeconfig: &Path, address: SocketAddr, known: bool) -> TlsStream<TcpStream> {
    let config = std::fs::read_to_string(kubeconfig).unwrap();
    let config: Value = serde_json::from_str(&config).unwrap();
    let pem = |pointer: &str| STANDARD.decode(config.pointer(pointer).unwrap().as_str().unwrap());
    let authority = pem("/clusters/0/cluster/certificate-authority-data").unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(&authority).unwrap()).unwrap();
    let own = |part| pem(&format!("/users/0/user/client-{part}-data")).unwrap();
    let identity = known.then(|| [own("certificate"), own("key")].join(&b'\n'));
    handshake(client_builder().unwrap().with_root_certificates(roots), identity, address).await
}

/// The address at which a node answers servers.
async fn node_address(cluster: &Cluster, node: &str) -> SocketAddr {
    let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster(node));
    let node = cluster.objects().get(&kind, &key).await.unwrap();
    let addresses = node.pointer("/status/addresses").unwrap().as_array().unwrap();
    let internal = addresses.iter().find(|address| address["type"] == "InternalIP").unwrap();
    let port = node.pointer("/status/daemonEndpoints/kubeletEndpoint/Port").unwrap();
    format!("{}:{port}", internal["address"].as_str().unwrap()).parse().unwrap()
}

/// Asks a node for the log of the pod `web`, with a certificate from a file or with a header.
async fn ask_node(address: SocketAddr, certificate: Option<&Path>, header: &str) -> String {
    let any = Arc::new(AnyServer::default());
    let builder = client_builder().unwrap().dangerous().with_custom_certificate_verifier(any);
    let identity = certificate.map(|file| std::fs::read(file).unwrap());
    let stream = handshake(builder, identity, address).await;
    ask(stream, "/containerLogs/default/web/main", header).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_admits_only_the_administrator_and_joined_nodes() {
    let Some(shim) = built("quorate-shim") else { return };
    let place = tempfile::tempdir().unwrap();
    let dir = place.path().join("data");
    let start = async |options: ServeOptions| {
        Cluster::builder().data_dir(&dir).serve(options.tls()).start().await.unwrap()
    };
    let cluster = start("127.0.0.1:0".into()).await;
    let (address, file) = (cluster.api_address().unwrap(), cluster.kubeconfig().unwrap());
    let ask_as = async |known, path: &str| ask(connect(file, address, known).await, path, "").await;
    let nodes = "/api/v1/nodes";
    let refused = ask_as(false, nodes).await;
    assert!(
        refused.starts_with("HTTP/1.1 403") && refused.contains("system:anonymous"),
        "{refused}"
    );
    let listed = ask_as(true, nodes).await;
    assert!(listed.starts_with("HTTP/1.1 200 OK"), "{listed}");

    // A worker is an ordinary client, even in the cluster's own process.
    let token = cluster.join_token().unwrap().clone();
    let worker = Worker::builder("far", place.path().join("far")).node(|node| node.shim(&shim));
    let worker = worker.join([cluster.api_url().unwrap()], &token).await.unwrap();
    cluster.load("web.yaml", &pod("web", "far")).await.unwrap();
    runs(&cluster, "web").await;
    let path = "/api/v1/namespaces/default/pods/web/log";
    eventually("the pod has printed", async || ask_as(true, path).await.contains("ready to serve"))
        .await;
    let log = ask_as(true, path).await;
    assert!(log.contains("ready to serve") && log.ends_with("0\r\n\r\n"), "{log}");
    streams_logs(&cluster).await;
    // The node has given this log to the server, but gives it to nobody else. Its own certificate is signed by the
    // cluster's authority, but not for a server.
    let node = node_address(&cluster, "far").await;
    let own = find(&place.path().join("far"), "node.pem").unwrap();
    let bearer = format!("authorization: Bearer {}\r\n", token.secret());
    for (certificate, header) in [(None, ""), (None, bearer.as_str()), (Some(own.as_path()), "")] {
        let refused = ask_node(node, certificate, header).await;
        assert!(refused.starts_with("HTTP/1.1 401"), "{refused}");
        assert!(refused.ends_with("only servers of this node's cluster have access"), "{refused}");
    }
    // Only the first file of the log can be read.
    let file = find(&place.path().join("far"), "main-0.log").unwrap();
    std::fs::rename(&file, file.with_added_extension("1")).unwrap();
    std::fs::create_dir(&file).unwrap();
    for query in ["", "?follow=true"] {
        let log = ask_as(true, &format!("/api/v1/namespaces/default/pods/web/log{query}")).await;
        assert!(log.contains("ready to serve") && !log.ends_with("0\r\n\r\n"), "{log}");
    }
    crate::jobs::echoes(&cluster, "far").await;
    delete(&cluster, "web").await;
    worker.shutdown().await.unwrap();
    cluster.shutdown().await.unwrap();

    // The join token is the same after a restart.
    let again = start("127.0.0.1:0".into()).await;
    assert_eq!(again.join_token(), Some(&token));
    again.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_provided_certificate_is_served_and_an_invalid_one_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(path("tls.crt"), made.cert.pem()).unwrap();
    std::fs::write(path("tls.key"), made.signing_key.serialize_pem()).unwrap();
    std::fs::write(path("wrong.key"), "no key").unwrap();
    let start = |key: &str| {
        let files = TlsFiles::new(path("tls.crt"), path(key)).authority(path("tls.crt"));
        let options = ServeOptions::new("127.0.0.1:0").tls_files(files).host("localhost");
        Cluster::builder().data_dir(path("data")).serve(options).start()
    };
    for key in ["missing.key", "wrong.key"] {
        says(start(key).await.unwrap_err(), key);
    }
    let cluster = start("tls.key").await.unwrap();
    let address = cluster.api_address().unwrap();
    assert_eq!(cluster.api_url().unwrap(), format!("https://localhost:{}", address.port()));
    let connection = connect(cluster.kubeconfig().unwrap(), address, true).await;
    let listed = ask(connection, "/api/v1/nodes", "").await;
    assert!(listed.starts_with("HTTP/1.1 200 OK"), "{listed}");
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_failure_to_serve_fails_the_start_and_stops_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let builder = || Cluster::builder().data_dir(dir.path().join("data"));
    let error = refusal(builder().serve("0.0.0.0:0")).await;
    assert!(error.contains("0.0.0.0") && error.contains("ServeOptions::tls"), "{error}");

    let address = quorate_seams::unused_loopback(1).unwrap()[0];
    let taken = TcpListener::bind(address).await.unwrap();
    let error = refusal(builder().serve(address)).await;
    assert!(error.contains(&address.to_string()) && error.contains("in use"), "{error}");

    // This fails only after everything else has started, which is then stopped: the address must be free again.
    let nowhere = dir.path().join("missing/kubeconfig");
    let error =
        refusal(builder().serve(ServeOptions::new("127.0.0.1:0").kubeconfig(&nowhere))).await;
    assert!(error.contains("missing/kubeconfig"), "{error}");
    drop(taken);
    let cluster = builder().serve(address).start().await.unwrap();
    assert_eq!(cluster.api_address(), Some(address));
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_cluster_in_memory_is_served_without_leaving_a_file() {
    let cluster = Cluster::builder().serve("localhost:0").start().await.unwrap();
    assert_eq!(cluster.kubeconfig(), None);
    let version = get(cluster.api_address().unwrap(), "/version").await;
    assert!(version.starts_with("HTTP/1.1 200 OK"), "{version}");
    cluster.shutdown().await.unwrap();
    let secured = Cluster::builder().serve(ServeOptions::new("localhost:0").tls()).start().await;
    let secured = secured.unwrap();
    assert!(secured.join_token().is_some());
    secured.shutdown().await.unwrap();
}
