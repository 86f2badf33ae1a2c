//! A node's server with its agent and a scripted executor, and a client of it.

use super::*;
use crate::kubelet_api::endpoint::BOOT_ID;
use crate::kubelet_api::{ClusterTrust, NodeClient};
use quorate_agent::AgentOptions;
use quorate_api_client::{Call, ClientIdentity};
use quorate_executor::{ExecConfig, SharedExecutor};
use quorate_reconcile::Cache;
use quorate_resources::{GroupKind, Object, Objects};
use quorate_seams::{Seams, SystemClock};
use quorate_store::MemoryStore;
use quorate_test_support::eventually;
use quorate_test_support::fake_executor::FakeExecutor;
use quorate_tls::Verifier;
use quorate_types::ObjectKey;
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::server::danger::ClientCertVerifier;
use serde_json::{Value, json};
use std::net::IpAddr;
use std::sync::LazyLock;

/// The limit of streams, of which one namespace gets four.
const LIMIT: usize = 8;

/// The certificate of the cluster's authority, and the identity of a server that the authority has signed.
static CLUSTER: LazyLock<(CertificateDer<'static>, ClientIdentity)> = LazyLock::new(|| {
    let authority_key = KeyPair::generate().unwrap();
    let key = KeyPair::generate().unwrap();
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let root = authority.self_signed(&authority_key).unwrap().der().clone();
    let mut server = CertificateParams::new(["server".to_owned()]).unwrap();
    server.distinguished_name.push(rcgen::DnType::CommonName, "server");
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let signed = server.signed_by(&key, &Issuer::new(authority, authority_key)).unwrap();
    let identity = ClientIdentity::new();
    identity.replace(&signed.pem(), &key.serialize_pem()).unwrap();
    (root, identity)
});

/// Takes every certificate of the cluster's authority for that of a server.
struct TrustsCluster;

impl ClusterTrust for TrustsCluster {
    fn verifier(&self) -> Option<Arc<dyn ClientCertVerifier>> {
        Some(Arc::new(Verifier::new(vec![CLUSTER.0.clone()]).unwrap().allow_unauthenticated()))
    }

    fn is_api_server(&self, _: &CertificateDer<'_>) -> bool {
        true
    }
}

/// The node `edge`, with a pod `web` in the namespaces `red` and `blue`.
struct Fixture {
    handler: Arc<Handler>,
    address: SocketAddr,
    fingerprint: String,
    /// The address of the pod in `red`.
    pod_ip: IpAddr,
    _serving: Task<()>,
    _dir: tempfile::TempDir,
}

async fn listening() -> NodeServer {
    NodeServer::new(TcpListener::bind("127.0.0.1:0").await.unwrap()).unwrap()
}

fn web(namespace: &str) -> ObjectKey {
    ObjectKey::namespaced(namespace, "web")
}

fn hang() -> ExecConfig {
    ExecConfig { command: vec!["/bin/hang".to_owned()], ..ExecConfig::default() }
}

async fn create(objects: &Objects, value: Value) -> Object {
    objects.create(Object::from_value(value).unwrap()).await.unwrap()
}

/// A control plane whose two pods are bound to a node.
async fn control_plane(node: &str) -> Objects {
    let seams = Seams::system();
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store, Arc::new(quorate_kinds::registry()), seams);
    for name in ["red", "blue"] {
        let namespace =
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
        create(&objects, namespace).await;
        let spec = json!({ "nodeName": node, "containers": [{ "name": "main", "image": "app" }] });
        let metadata = json!({ "name": "web", "namespace": name });
        let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec });
        create(&objects, pod).await;
    }
    objects
}

/// A client for which a node of this name has published an address and a fingerprint.
async fn client(name: &str, address: SocketAddr, fingerprint: &str) -> NodeClient {
    client_and_objects(name, address, fingerprint, &BOOT_ID).await.0
}

async fn client_and_objects(
    name: &str,
    address: SocketAddr,
    fingerprint: &str,
    boot_id: &str,
) -> (NodeClient, Objects) {
    let objects = control_plane(name).await;
    let metadata = json!({ "name": name, "annotations": { CERTIFICATE: fingerprint } });
    let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata });
    let mut node = create(&objects, node).await;
    let status = json!({
        "addresses": [{ "type": "InternalIP", "address": address.ip() }],
        "daemonEndpoints": { "kubeletEndpoint": { "Port": address.port() } },
        "nodeInfo": { "bootID": boot_id },
    });
    node.body.insert("status".to_owned(), status);
    objects.update_status(node).await.unwrap();
    let cache = Cache::start(objects.clone()).await.unwrap();
    (NodeClient::new(cache, SystemClock::shared(), CLUSTER.1.clone()), objects)
}

impl Fixture {
    async fn start() -> (Self, NodeClient) {
        let (objects, dir) = (control_plane("edge").await, tempfile::tempdir().unwrap());
        let cache = Cache::start(objects.clone()).await.unwrap();
        let executor: SharedExecutor = FakeExecutor::new();
        let mut options = AgentOptions::new("edge", dir.path()).executor(executor);
        options.memory_pressure = None;
        let agent = Agent::start(objects, Arc::clone(&cache), options).await.unwrap();
        let running = |namespace: &str| {
            let pod = cache.snapshot().object(&GroupKind::new("", "Pod"), &web(namespace))?;
            pod.pointer("/status/phase").filter(|phase| *phase == "Running")?;
            pod.pointer("/status/podIP")?.as_str()?.parse::<IpAddr>().ok()
        };
        let pod_ip = eventually("running", async || running("blue").and(running("red"))).await;
        let handler = Arc::new(Handler {
            agent: Arc::new(agent),
            authenticator: Authenticator::new(TrustsCluster),
            clock: SystemClock::shared(),
            limits: Limits::new(LIMIT),
        });
        let server = listening().await;
        let (address, fingerprint) = (server.address, server.annotation().1);
        let client = client("edge", address, &fingerprint).await;
        let serving = spawn(server.accept(Arc::clone(&handler)));
        (Self { handler, address, fingerprint, pod_ip, _serving: serving, _dir: dir }, client)
    }

    /// A port of the pod in `red`.
    async fn listen(&self) -> (TcpListener, u16) {
        let listener = TcpListener::bind((self.pod_ip, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        (listener, port)
    }

    async fn until_no_stream_is_left(&self) {
        eventually("released", async || self.handler.limits.users.count() == 0).await;
    }
}

#[tokio::test]
async fn a_namespace_with_its_share_of_streams_keeps_out_neither_others_nor_webhooks() {
    let (node, client) = Fixture::start().await;
    let (mut sessions, (_listener, port)) = (Vec::new(), node.listen().await);
    for _ in 0..LIMIT / 2 {
        sessions.push(client.exec(&web("red"), "main", &hang()).await.unwrap());
    }
    let refusal = client.connect(&web("red"), port).await.err().unwrap().to_string();
    assert!(refusal.contains("namespace \"red\" has 4"), "{refusal}");
    client.connect_to_extension(&web("red"), port).await.unwrap();
    sessions.push(client.exec(&web("blue"), "main", &hang()).await.unwrap());
    drop(sessions);
    node.until_no_stream_is_left().await;
}

#[tokio::test]
async fn idle_connections_take_no_room_from_servers() {
    let (node, client) = Fixture::start().await;
    let _session = client.exec(&web("red"), "main", &hang()).await.unwrap();
    let mut idle = Vec::new();
    for _ in 0..4 * LIMIT {
        idle.push(TcpStream::connect(node.address).await.unwrap());
    }
    let _another = client.exec(&web("red"), "main", &hang()).await.unwrap();
    assert_eq!(idle[0].read(&mut [0]).await.unwrap_or(0), 0, "the oldest one is closed");
    assert_eq!(node.handler.limits.users.count(), 2);
}

#[tokio::test]
async fn a_stream_ends_with_its_server_although_the_pod_reads_nothing() {
    let (node, client) = Fixture::start().await;
    let (listener, port) = node.listen().await;
    let mut stream = client.connect(&web("red"), port).await.unwrap();
    let (mut pod, _) = listener.accept().await.unwrap();
    // A connection that is closed with unread data is reset at once.
    pod.write_all(b"unread").await.unwrap();
    let (clock, piece) = (SystemClock::shared(), vec![0; 1 << 16]);
    for _ in 0..4096 {
        if timeout(&*clock, Duration::from_millis(200), stream.write_all(&piece)).await.is_none() {
            break;
        }
    }
    drop(stream);
    node.until_no_stream_is_left().await;
}

#[tokio::test]
async fn a_node_does_not_answer_for_another_that_has_published_its_address() {
    let (node, own) = Fixture::start().await;
    let misled = client("other", node.address, &node.fingerprint).await;
    let refusal = misled.exec(&web("red"), "main", &hang()).await.err().unwrap().to_string();
    assert!(refusal.contains("that of another node"), "{refusal}");
    own.exec(&web("red"), "main", &hang()).await.unwrap();
}

#[tokio::test]
async fn a_tunnel_proves_nothing_about_either_end() {
    let (node, _) = Fixture::start().await;
    let server = listening().await;
    let (accept, tunnels) = (
        server.through_tunnels(node.handler.clone()),
        crate::kubelet_api::Tunnels::new(&Seams::system()),
    );
    let _running = tunnel::tests::connect(&tunnels, accept).await;
    // Such an address is never dialled.
    let nowhere = SocketAddr::from(([0, 0, 0, 0], server.port()));
    let exec = async |client: NodeClient| {
        let session = client.with_tunnels(tunnels.clone()).exec(&web("red"), "main", &hang()).await;
        session.map(drop).map_err(|error| error.to_string())
    };
    let own = client("edge", nowhere, &server.annotation().1).await;
    assert_eq!(exec(own.clone()).await, Ok(()));
    let mut anonymous = own;
    anonymous.server = ClientIdentity::new();
    let refusal = exec(anonymous).await.unwrap_err();
    assert!(refusal.contains("only servers of this node's cluster"), "{refusal}");
    let misled = client("edge", nowhere, &node.fingerprint).await.with_tunnels(tunnels.clone());
    let refusal = misled.channel("edge").unwrap().ask(&Call::get("/")).await.unwrap_err().reason;
    assert!(refusal.contains("invalid peer certificate"), "{refusal}");
    node.until_no_stream_is_left().await;
}

#[tokio::test]
async fn a_request_waits_until_a_restarted_node_has_published_its_certificate() {
    let (node, _) = Fixture::start().await;
    let (client, objects) =
        client_and_objects("edge", node.address, &"0".repeat(64), &BOOT_ID).await;
    let (pod, command) = (web("red"), hang());
    let mut exec = Box::pin(client.exec(&pod, "main", &command));
    assert!(
        timeout(&*SystemClock::shared(), Duration::from_millis(200), &mut exec).await.is_none()
    );
    let mut object =
        objects.get(&GroupKind::new("", "Node"), &ObjectKey::cluster("edge")).await.unwrap();
    object.metadata.annotations.insert(CERTIFICATE.to_owned(), node.fingerprint.clone());
    objects.update(object).await.unwrap();
    exec.await.unwrap();
}

#[tokio::test]
async fn a_node_serves_nothing_but_its_pods() {
    let (_node, client) = Fixture::start().await;
    let channel = client.channel("edge").unwrap();
    for path in ["/logs/?query=a&pattern=b", "/checkpoint/red/web/main", "/debug/pprof/heap"] {
        assert_eq!(channel.ask(&Call::get(path)).await.unwrap().0, StatusCode::NOT_FOUND, "{path}");
    }
}

#[tokio::test]
async fn a_loopback_address_counts_only_with_the_boot_id_of_this_machine() {
    let server = listening().await;
    let (client, _) =
        client_and_objects("edge", server.address, &server.annotation().1, "other").await;
    let refusal = client.channel("edge").unwrap_err().to_string();
    assert!(refusal.contains("has the loopback address 127.0.0.1"), "{refusal}");
}

#[tokio::test]
async fn a_redirect_of_a_node_is_not_followed() {
    let NodeServer { listener, address, shown, certificate } = listening().await;
    let tls = Authenticator::new(TrustsCluster).tls(shown).unwrap();
    let requests = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&requests);
    let _serving = spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let service = service_fn(|_| {
                *counted.lock() += 1;
                let mut moved = reply(StatusCode::TEMPORARY_REDIRECT, "moved");
                moved
                    .headers_mut()
                    .insert("location", HeaderValue::from_static("/exec/blue/web/main"));
                std::future::ready(Ok::<_, Infallible>(moved))
            });
            let stream = TokioIo::new(tls.accept(stream).await.unwrap());
            let _ = http1::Builder::new().serve_connection(stream, service).await;
        }
    });
    let client = client("edge", address, &certificate.to_string()).await;
    let (pod, options) = (web("red"), quorate_agent::LogOptions::default());
    for refusal in [
        client.exec(&pod, "main", &hang()).await.err(),
        client.connect(&pod, 80).await.err(),
        client.stream_logs(&pod, "main", &options, true).await.err(),
        client.log_bytes(&pod, "main", &options).await.err(),
    ] {
        assert!(refusal.unwrap().to_string().ends_with("moved"));
    }
    assert_eq!(*requests.lock(), 4);
}
