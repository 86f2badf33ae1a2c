//! Where connections for users lead, how users share them, and what the other end can make of them.

use crate::client::{Client, MAPS, assert_refused, map, read, respond};
use crate::extension::server_tls;
use crate::world::{self, create, listen, namespace, pod};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, pending};
use futures::{SinkExt, sink};
use hyper::Response;
use quorate_macros::async_impl;
use quorate_resources::{ObjectKey, Objects};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, spawn_detached};
use quorate_server::access::User;
use quorate_server::{
    Api, LogQuery, PodCommand, PodConnection, PodLogs, PodReach, PodSession, PodStreamError,
    PodStreams, ResponseBody, Server, Webhooks,
};
use quorate_test_support::eventually;
use serde_json::{Value, json};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Message};

const RED: &str = "/api/v1/namespaces/red";
const BLUE: &str = "/api/v1/namespaces/blue";

/// Pods with silent logs and commands, and a web server at every port.
#[derive(Debug)]
struct Nodes {
    tls: Arc<rustls::ServerConfig>,
    /// All that each connection to a port has received, once it is closed.
    received: Arc<Mutex<Vec<String>>>,
    /// Every open session has a clone.
    sessions: Arc<()>,
}

/// Answers the first request as its path says, and keeps the connection open.
async fn serve(connection: PodConnection, received: Arc<Mutex<Vec<String>>>) {
    let (mut connection, mut text) = (BufReader::new(connection), String::new());
    while !text.ends_with("\r\n\r\n") && connection.read_line(&mut text).await.unwrap_or(0) > 0 {}
    let path = text.split(' ').nth(1).unwrap_or_default();
    let head = match path.split_once('?').unwrap_or((path, "")) {
        ("/moved", to) => format!("307 Moved\r\nlocation: {to}\r\ncontent-length: 0"),
        ("/hook", _) => "307 Moved\r\nlocation: /other\r\ncontent-length: 0".to_owned(),
        ("/refused", _) => {
            "400 Bad\r\nconnection: upgrade\r\nupgrade: websocket\r\ncontent-length: 0".to_owned()
        }
        ("/switched", _) => "101 Switched\r\nconnection: upgrade\r\nupgrade: websocket".to_owned(),
        ("/endless", _) => "200 OK".to_owned(),
        _ => {
            "200 OK\r\nalt-svc: h2=\":1\"\r\nclear-site-data: \"*\"\r\ncontent-length: 0".to_owned()
        }
    };
    let _ = connection.write_all(format!("HTTP/1.1 {head}\r\n\r\n").as_bytes()).await;
    let _ = connection.read_to_string(&mut text).await;
    received.lock().push(text);
}

#[async_impl]
impl PodStreams for Nodes {
    async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        _: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        self.attach(pod, container, false).await
    }

    async fn attach(&self, _: &ObjectKey, _: &str, _: bool) -> Result<PodSession, PodStreamError> {
        let session = Arc::clone(&self.sessions);
        let output = pending().inspect(move |_| {
            let _held = &session;
        });
        Ok(PodSession {
            input: Box::pin(sink::drain().sink_map_err(PodStreamError::of)),
            resize: Box::pin(sink::drain().sink_map_err(PodStreamError::of)),
            output: output.boxed(),
        })
    }

    async fn connect(&self, _: &ObjectKey, _: u16) -> Result<PodConnection, PodStreamError> {
        let (near, far) = tokio::io::duplex(1 << 16);
        drop(spawn_detached(serve(Box::new(far), Arc::clone(&self.received))));
        Ok(Box::new(near))
    }

    async fn connect_to_extension(
        &self,
        _: &ObjectKey,
        _: u16,
    ) -> Result<PodConnection, PodStreamError> {
        let (near, far) = tokio::io::duplex(1 << 16);
        let (tls, received) =
            (TlsAcceptor::from(Arc::clone(&self.tls)), Arc::clone(&self.received));
        drop(spawn_detached(async move {
            serve(Box::new(tls.accept(far).await.unwrap()), received).await;
        }));
        Ok(Box::new(near))
    }
}

#[async_impl]
impl PodLogs for Nodes {
    async fn output(
        &self,
        _: &ObjectKey,
        _: &str,
        _: &LogQuery,
        _: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, String> {
        Ok(pending().boxed())
    }
}

/// One node, with a pod `web` in the namespaces `red` and `blue`.
struct Fixture {
    objects: Objects,
    api: Api,
    server: Server,
    nodes: Arc<Nodes>,
    bundle: String,
}

impl Fixture {
    async fn start() -> Self {
        let (tls, bundle) = server_tls("hook.red.svc", None);
        let nodes = Arc::new(Nodes { tls, received: Arc::default(), sessions: Arc::default() });
        let reach = PodReach::default();
        reach.set(nodes.clone());
        let objects = world::objects(Seams::system()).await;
        let objects = objects.with_admission(Arc::new(Webhooks::new(reach)));
        let api = Api::new(objects.clone()).with_streams(nodes.clone()).with_logs(nodes.clone());
        let server = listen(api.clone()).await;
        let fixture = Self { objects, api, server, nodes, bundle };
        for (name, address) in [("red", "127.20.1.2"), ("blue", "127.20.1.3")] {
            create(&fixture.objects, namespace(name)).await;
            fixture.pod(name, "web", json!({ "phase": "Running", "podIP": address })).await;
        }
        fixture
    }

    async fn pod(&self, namespace: &str, name: &str, status: Value) {
        let mut pod = pod(name, "any");
        pod["metadata"]["namespace"] = json!(namespace);
        pod["spec"]["nodeName"] = json!("edge");
        let mut pod = create(&self.objects, pod).await;
        pod.body.insert("status".into(), status);
        self.objects.update_status(pod).await.unwrap();
    }

    /// A Service in `red` with the port 443 and one endpoint, which may name the pod `web` of a namespace.
    async fn service(&self, name: &str, address: &str, port: u16, namespace: Option<&str>) {
        let labels = json!({ "kubernetes.io/service-name": name });
        let metadata = json!({ "name": name, "namespace": "red", "labels": labels });
        let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata,
            "spec": { "ports": [{ "name": "web", "port": 443 }] } });
        create(&self.objects, service).await;
        let mut endpoint = json!({ "addresses": [address] });
        if let Some(namespace) = namespace {
            endpoint["targetRef"] = json!({ "kind": "Pod", "namespace": namespace, "name": "web" });
        }
        let slice = json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
            "addressType": "IPv4", "endpoints": [endpoint], "ports": [{ "name": "web", "port": port }] });
        create(&self.objects, slice).await;
    }

    async fn get(&self, user: &str, path: &str) -> Response<ResponseBody> {
        respond(&self.api.on_behalf(User::new(user)), path).await
    }

    /// Expects that a request fails with this code, and these words in its message.
    async fn refuses(&self, user: &str, path: &str, code: u16, words: &str) {
        let response = self.get(user, path).await;
        assert_eq!(response.status(), code, "{path}");
        assert_refused(read(response).await, code, words);
    }

    /// Opens streams until one is refused.
    async fn fill(
        &self,
        user: impl Fn(usize) -> String,
        path: &str,
    ) -> Vec<Response<ResponseBody>> {
        let mut open = Vec::new();
        for number in 0..2048 {
            let response = self.get(&user(number), path).await;
            if response.status() != 200 {
                return open;
            }
            open.push(response);
        }
        panic!("none is refused");
    }

    /// What the pods have received, once this many connections are closed.
    async fn received(&self, connections: usize) -> Vec<String> {
        eventually("closed", async || self.nodes.received.lock().len() >= connections).await;
        self.nodes.received.lock().clone()
    }
}

#[tokio::test]
async fn the_proxy_of_a_service_leads_only_to_pods_of_its_namespace() {
    let fixture = Fixture::start().await;
    let machine = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = machine.local_addr().unwrap().port();
    let name = json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "name", "namespace": "red" },
        "spec": { "type": "ExternalName", "externalName": "localhost" } });
    create(&fixture.objects, name).await;
    let path = format!("{RED}/services/name:{port}/proxy/");
    fixture.refuses("eve", &path, 503, "only to pods").await;
    for (name, address, namespace) in [
        ("written", "127.0.0.1", None),
        ("foreign", "127.20.1.3", Some("blue")),
        ("mislabelled", "127.0.0.1", Some("red")),
    ] {
        fixture.service(name, address, port, namespace).await;
        let path = format!("{RED}/services/{name}/proxy/");
        fixture.refuses("eve", &path, 503, "no endpoints available").await;
    }
    fixture.service("own", "127.20.1.2", port, Some("red")).await;
    assert_eq!(fixture.get("eve", &format!("{RED}/services/own/proxy/")).await.status(), 200);
    assert_eq!(fixture.received(1).await.len(), 1);
}

#[tokio::test]
async fn no_address_in_the_status_of_a_pod_or_node_is_dialled() {
    let fixture = Fixture::start().await;
    let machine = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = machine.local_addr().unwrap().port();
    fixture.pod("red", "liar", json!({ "phase": "Running", "podIP": "127.0.0.1" })).await;
    assert_eq!(fixture.get("eve", &format!("{RED}/pods/liar:{port}/proxy/")).await.status(), 200);
    let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "edge" } });
    let mut node = create(&fixture.objects, node).await;
    let status = json!({ "addresses": [{ "type": "InternalIP", "address": "127.0.0.1" }],
        "daemonEndpoints": { "kubeletEndpoint": { "Port": port } } });
    node.body.insert("status".into(), status);
    fixture.objects.update_status(node).await.unwrap();
    for path in ["edge/proxy/", "edge/proxy/logs/?query=a", &format!("http:edge:{port}/proxy/")] {
        fixture.refuses("eve", &format!("/api/v1/nodes/{path}"), 404, "").await;
    }
    machine.set_nonblocking(true).unwrap();
    assert_eq!(machine.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);

    fixture.pod("red", "job", json!({ "phase": "Succeeded", "podIP": "127.20.1.3" })).await;
    fixture.refuses("eve", &format!("{RED}/pods/job/proxy/"), 503, "has ended").await;
}

#[tokio::test]
async fn a_pod_redirects_clients_only_within_its_proxy() {
    let fixture = Fixture::start().await;
    let proxy = format!("{RED}/pods/web/proxy");
    for to in ["https://other.example/", "//other.example/", "/../../../secrets", "../eviction"] {
        fixture.refuses("bob", &format!("{proxy}/moved?{to}"), 502, "outside the proxy").await;
    }
    let moved = fixture.get("bob", &format!("{proxy}/moved?/api/v1/secrets")).await;
    assert_eq!(moved.status(), 307);
    assert_eq!(moved.headers()["location"], format!("{proxy}/api/v1/secrets"));
    let page = fixture.get("bob", &format!("{proxy}/")).await;
    assert!(["alt-svc", "clear-site-data"].iter().all(|name| !page.headers().contains_key(*name)));
}

#[tokio::test]
async fn a_failed_upgrade_leaves_no_connection_to_the_pod() {
    let fixture = Fixture::start().await;
    let mut client = Client::to(fixture.server.address()).await;
    let headers = [
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("authorization", "Bearer sesame"),
        ("sec-websocket-protocol", "chat, base64url.bearer.authorization.k8s.io.c2VzYW1l"),
        ("impersonate-user", "sesame"),
    ];
    let refused = client.send("GET", &format!("{RED}/pods/web/proxy/refused"), &headers, "").await;
    assert!(!refused.headers().contains_key("upgrade"));
    assert_eq!(read(refused).await.0, 400);
    assert_eq!(client.get("/next").await.1["kind"], "Status", "the API answers, not the pod");
    let received = fixture.received(1).await.concat();
    assert!(received.contains("upgrade: websocket"), "{received}");
    for hidden in ["/next", "sesame", "c2VzYW1l"] {
        assert!(!received.contains(hidden), "{received}");
    }

    assert_eq!(client.get(&format!("{RED}/pods/web/proxy/switched")).await.0, 503);
    fixture.received(2).await;
}

#[tokio::test]
async fn a_user_with_its_share_of_streams_is_refused_and_others_are_not() {
    let fixture = Fixture::start().await;
    let log = format!("{RED}/pods/web/log?follow=true");
    for path in [&log, &format!("{RED}/pods/web/proxy/endless")] {
        let open = fixture.fill(|_| "eve".to_owned(), path).await;
        let words = format!("user \"eve\" has {}", open.len());
        for part in
            ["log", "exec?command=a&stdout=true", "attach?stdout=true", "portforward", "proxy/"]
        {
            fixture.refuses("eve", &format!("{RED}/pods/web/{part}"), 429, &words).await;
        }
        assert_eq!(fixture.get("bob", &log).await.status(), 200);
        drop(open);
        assert_eq!(fixture.get("eve", &log).await.status(), 200);
    }
}

#[tokio::test]
async fn a_team_with_many_accounts_keeps_out_neither_other_teams_nor_webhooks() {
    let fixture = Fixture::start().await;
    let log = format!("{RED}/pods/web/log?follow=true");
    let _open = fixture.fill(|number| format!("account-{number}"), &log).await;
    fixture.refuses("one-more", &log, 429, "namespace \"red\"").await;
    assert_eq!(fixture.get("bob", &format!("{BLUE}/pods/web/log")).await.status(), 200);

    // The webhook is reached. It answers with a redirect, which is not followed.
    fixture.service("hook", "127.20.1.2", 8443, Some("red")).await;
    let service = json!({ "namespace": "red", "name": "hook", "path": "/hook" });
    let rule = json!({ "operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"] });
    let hook = json!({ "name": "hook.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "clientConfig": { "service": service, "caBundle": fixture.bundle }, "rules": [rule] });
    let configuration = json!({ "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration", "metadata": { "name": "hook" }, "webhooks": [hook] });
    create(&fixture.objects, configuration).await;
    let (code, status) = Client::to(fixture.server.address()).await.post(MAPS, map("a")).await;
    assert!(code == 500 && status.to_string().contains("the server returned 307"), "{status}");
    assert!(!fixture.received(1).await.concat().contains("/other"));
}

#[tokio::test]
async fn long_messages_and_forwarded_ports_count_as_streams() {
    let fixture = Fixture::start().await;
    let address = fixture.server.address();
    let open = async |part: &str| {
        let stream = TcpStream::connect(address).await.unwrap();
        let url = format!("ws://{address}{RED}/pods/web/{part}");
        let request = ClientRequestBuilder::new(url.parse().unwrap());
        client_async(request.with_sub_protocol("v4.channel.k8s.io"), stream).await.unwrap().0
    };
    let long = Message::binary(vec![0; 1 << 20]);
    let mut socket = open("exec?command=a&stdin=true").await;
    socket.send(long.clone()).await.unwrap();
    socket.send(Message::Ping(Bytes::new())).await.unwrap();
    while !socket.next().await.unwrap().unwrap().is_pong() {}

    let log = format!("{RED}/pods/web/log?follow=true");
    let mut streams = fixture.fill(|number| format!("account-{number}"), &log).await;
    streams.truncate(streams.len() - 2);
    let mut ports = open("portforward?ports=1,2").await;
    let mut refusal = Bytes::new();
    while refusal.len() <= 3 {
        refusal = ports.next().await.unwrap().unwrap().into_data();
    }
    assert!(String::from_utf8_lossy(&refusal).contains("too many open streams"), "{refusal:?}");

    // This fails or not, depending on how much the connection buffers.
    let _ = ports.send(long).await;
    let _ = ports.send(Message::Ping(Bytes::new())).await;
    while let Some(Ok(message)) = ports.next().await {
        assert!(!message.is_pong(), "the long message was accepted");
    }
}

#[tokio::test]
async fn a_session_ends_when_its_client_leaves() {
    let fixture = Fixture::start().await;
    let (address, open) =
        (fixture.server.address(), || Arc::strong_count(&fixture.nodes.sessions) - 1);
    for part in ["exec?command=a&stdin=true&tty=true", "attach?stdout=true"] {
        let stream = TcpStream::connect(address).await.unwrap();
        let url = format!("ws://{address}{RED}/pods/web/{part}");
        let socket = client_async(url, stream).await.unwrap();
        eventually("open", async || open() == 1).await;
        drop(socket);
        eventually("ended", async || open() == 0).await;
    }
}
