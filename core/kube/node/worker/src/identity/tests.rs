mod deletion;

use super::*;
use quorate_api_client::{ClientOptions, Trust};
use quorate_resources::{Metadata, Object, Objects};
use quorate_seams::{ManualClock, spawn};
use quorate_server::access::{
    Access, Certificates, JoinTokens, NewJoinToken, NodeAuthorizer, NodeSigner, Rbac, User,
};
use quorate_server::pki::Pki;
use quorate_server::{Api, Server, ServerOptions, ServerTls};
use quorate_store::MemoryStore;
use serde_json::Map;

/// A server with TLS, and a client with a join token and an identity.
struct Fixture {
    dir: tempfile::TempDir,
    objects: Objects,
    seams: Seams,
    authority: String,
    server: Server,
}

impl Fixture {
    async fn new() -> Self {
        let (dir, seams) = (tempfile::tempdir().unwrap(), Seams::system());
        let store = MemoryStore::new(seams.clock.clone());
        let objects = Objects::new(store, quorate_kinds::registry().into(), seams.clone());
        let pki_dir = dir.path().join("pki");
        let pki = Pki::open(&pki_dir, &["127.0.0.1".to_owned()], seams.clock.wall()).unwrap();
        let authority = pki.authority.as_bytes();
        let rbac = Arc::new(Rbac::new(objects.clone()).without_node_roles());
        rbac.bootstrap().await.unwrap();
        let signer = NodeSigner::new(objects.clone(), Pki::authority_in(&pki_dir).unwrap());
        let certificates = Certificates::new(authority, seams.clock.clone()).unwrap();
        let access = Access::new()
            .with_authenticator(Arc::new(certificates))
            .with_authenticator(Arc::new(JoinTokens::new(objects.clone())))
            .with_nodes(Arc::new(NodeAuthorizer::new(objects.clone())))
            .with_node_signer(signer)
            .with_rbac(rbac);
        let (certificate, key) = (pki.server.certificate.as_bytes(), pki.server.key.as_bytes());
        let tls = ServerTls::new(certificate, key, Some(authority)).unwrap();
        let api = Api::new(objects.clone()).with_access(access);
        let options = ServerOptions::new().tls(tls);
        let server = Server::start_with(api, "127.0.0.1:0", options).await.unwrap();
        let metadata = Metadata { name: "default".to_owned(), ..Metadata::default() };
        let (api_version, kind) = ("v1".to_owned(), "Namespace".to_owned());
        objects.create(Object { api_version, kind, metadata, body: Map::new() }).await.unwrap();
        Self { dir, objects, seams, authority: pki.authority, server }
    }

    async fn token(&self) -> String {
        let (secret, token) = NewJoinToken::new().make(&self.seams);
        self.objects.create(secret).await.unwrap();
        token
    }

    fn client(&self, identity: &Identity, token: &str) -> Client {
        let options = ClientOptions::new([format!("https://{}", self.server.address())]).unwrap();
        let options = options.trust(Trust::Authority(self.authority.clone())).token(token).unwrap();
        let registry = Arc::new(quorate_kinds::registry());
        let options = options.identity(identity.shown());
        Client::new(options, registry, self.seams.clock.clone()).unwrap()
    }

    /// Starts the node of a directory whose certificate this cluster does not accept.
    async fn gets_a_certificate_after_its_start(&self, dir: &Path) {
        let identity = Identity::open("edge", dir, &self.seams).unwrap();
        let client = self.client(&identity, &self.token().await);
        identity.join(&client).await.unwrap();
        assert!(read(&client).await.is_err(), "a join token reads nothing");
        let _keeping = spawn(identity.keep(client.clone()));
        while read(&client).await.is_err() {}
    }
}

async fn read(client: &Client) -> Result<Object, ObjectError> {
    client.get(&GroupKind::new("", "Namespace"), &ObjectKey::cluster("default")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_rotates_its_certificate_without_failing_requests() {
    let fixture = Fixture::new().await;
    let node_dir = fixture.dir.path().join("edge");
    let identity = Identity::open("edge", &node_dir, &fixture.seams).unwrap();
    let token = fixture.token().await;
    let client = fixture.client(&identity, &token);
    assert!(read(&client).await.is_err(), "a join token reads nothing");
    assert!(identity.verifier().is_none());

    identity.join(&client).await.unwrap();
    read(&client).await.unwrap();
    let first = identity.credentials();
    identity.renew(&client).await.unwrap();
    let second = identity.credentials();
    assert_ne!(first.text(), second.text());
    read(&client).await.unwrap();
    let found = Identity::open("edge", &node_dir, &fixture.seams).unwrap();
    assert_eq!(found.credentials().text(), second.text(), "the next start has it");

    let late = Identity::open("late", &fixture.dir.path().join("late"), &fixture.seams).unwrap();
    let refused = late.join(&fixture.client(&late, &token)).await.unwrap_err().to_string();
    assert!(refused.contains("is for node \"edge\""), "{refused}");
    fixture.server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_an_expired_certificate_gets_another_for_a_join_token() {
    let fixture = Fixture::new().await;
    let authority = Pki::authority_in(&fixture.dir.path().join("pki")).unwrap();
    let issued = fixture.seams.clock.wall().0.saturating_sub(Duration::from_secs(400 * 86_400));
    let node = User::new("system:node:edge").with_group("system:nodes");
    let expired = authority.client(&node, WallTime(issued)).unwrap();
    let node_dir = fixture.dir.path().join("edge");
    // A node that has run before has a journal, and starts without waiting for a certificate.
    std::fs::create_dir_all(node_dir.join("journal")).unwrap();
    let text = format!("{}{}{}", expired.key, expired.certificate, authority.certificate());
    std::fs::write(node_dir.join(FILE), text).unwrap();

    fixture.gets_a_certificate_after_its_start(&node_dir).await;
    fixture.server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_clock_is_not_set_yet_presents_its_certificate() {
    let fixture = Fixture::new().await;
    let node_dir = fixture.dir.path().join("edge");
    let identity = Identity::open("edge", &node_dir, &fixture.seams).unwrap();
    let token = fixture.token().await;
    identity.join(&fixture.client(&identity, &token)).await.unwrap();

    let clock = ManualClock::new();
    clock.advance(Duration::from_secs(20 * 365 * 86_400));
    let seams = Seams { clock, ..fixture.seams.clone() };
    let again = Identity::open("edge", &node_dir, &seams).unwrap();
    assert!(!again.has_certificate(), "it seems to have expired");
    read(&fixture.client(&again, &token)).await.unwrap();
    fixture.server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_a_former_cluster_gets_a_certificate_of_the_next_one() {
    let (former, next) = (Fixture::new().await, Fixture::new().await);
    let node_dir = former.dir.path().join("edge");
    let identity = Identity::open("edge", &node_dir, &former.seams).unwrap();
    identity.join(&former.client(&identity, &former.token().await)).await.unwrap();
    std::fs::create_dir_all(node_dir.join("journal")).unwrap();

    next.gets_a_certificate_after_its_start(&node_dir).await;
    for fixture in [former, next] {
        fixture.server.stop().await;
    }
}

#[test]
fn a_damaged_file_is_set_aside_and_an_intact_key_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let key_after = |text: &str| {
        std::fs::write(dir.path().join(FILE), text).unwrap();
        Identity::open("edge", dir.path(), &Seams::system()).unwrap();
        std::fs::read_to_string(dir.path().join(FILE)).unwrap()
    };
    let key = key_after("");
    assert!(key.contains("PRIVATE KEY") && dir.path().join("node.pem.damaged").exists());
    assert_eq!(key_after(&format!("{key}-----BEGIN CERTIFICATE-----\nMII")), key);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_directory_has_no_credentials_gets_its_first_certificate_for_the_shared_token()
{
    let fixture = Fixture::new().await;
    let shared = "0123456789abcdef0123456789abcdef";
    JoinTokens::new(fixture.objects.clone()).share(shared).await.unwrap();
    // What release 0.1.0 has left: a Node object and a journal, but neither a key nor a record of a certificate.
    let annotations = serde_json::json!({ crate::kubelet_api::CERTIFICATE: "0".repeat(64) });
    let metadata = serde_json::json!({ "name": "edge", "annotations": annotations });
    let node = serde_json::json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata });
    fixture.objects.create(Object::from_value(node).unwrap()).await.unwrap();
    let node_dir = fixture.dir.path().join("edge");
    std::fs::create_dir_all(node_dir.join("journal")).unwrap();

    let identity = Identity::open("edge", &node_dir, &fixture.seams).unwrap();
    let client = fixture.client(&identity, shared);
    identity.join(&client).await.unwrap();
    assert!(!identity.has_certificate(), "it starts without waiting for a server");
    let _keeping = spawn(identity.clone().keep(client.clone()));
    quorate_test_support::eventually("it has a certificate", async || identity.has_certificate())
        .await;
    read(&client).await.unwrap();
    assert!(server_release::check(&client, "edge", &fixture.seams.clock).await.unwrap());
    fixture.server.stop().await;
}
