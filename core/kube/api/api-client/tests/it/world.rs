//! Servers over one store, and clients of them.

use quorate_api_client::{Client, ClientOptions, Fingerprint, JoinToken};
use quorate_resources::{Object, Objects};
use quorate_seams::Seams;
use quorate_server::access::{Access, Rbac, Tokens, User};
use quorate_server::pki::Pki;
use quorate_server::{Api, Server, ServerOptions, ServerTls};
use quorate_store::MemoryStore;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;

pub(crate) struct World {
    pub(crate) objects: Objects,
    pub(crate) pki: Pki,
    pub(crate) token: JoinToken,
    _dir: tempfile::TempDir,
}

impl World {
    pub(crate) async fn new() -> Self {
        let seams = Seams::system();
        let now = seams.clock.wall();
        let store = MemoryStore::new(seams.clock.clone());
        let objects = Objects::new(store, Arc::new(quorate_kinds::registry()), seams);
        let dir = tempfile::tempdir().unwrap();
        let pki = Pki::open(dir.path(), &["127.0.0.1".to_owned()], now).unwrap();
        let token = JoinToken::new("s3cret", Fingerprint::of_pem(&pki.authority).unwrap());
        let world = Self { objects, pki, token, _dir: dir };
        let shop =
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } });
        world.objects.create(Object::from_value(shop).unwrap()).await.unwrap();
        world
    }

    /// A server with TLS that knows one administrator by a token.
    pub(crate) async fn server(&self, address: SocketAddr) -> Server {
        let user = User::admin();
        let tokens = Tokens::new().with(self.token.secret(), user);
        let rbac = Arc::new(Rbac::new(self.objects.clone()));
        let access = Access::new().with_authenticator(Arc::new(tokens)).with_rbac(rbac);
        let chain = format!("{}\n{}", self.pki.server.certificate, self.pki.authority);
        let tls = ServerTls::new(chain.as_bytes(), self.pki.server.key.as_bytes(), None).unwrap();
        let api = Api::new(self.objects.clone()).with_access(access);
        Server::start_with(api, address, ServerOptions::new().tls(tls)).await.unwrap()
    }

    pub(crate) fn client(&self, servers: &[&Server]) -> Client {
        let urls = servers.iter().map(|server| format!("https://{}", server.address()));
        let options = ClientOptions::new(urls).unwrap().trust(self.token.trust());
        self.client_with(options.token(self.token.secret()).unwrap())
    }

    pub(crate) fn client_with(&self, options: ClientOptions) -> Client {
        let clock = self.objects.seams().clock.clone();
        Client::new(options, self.objects.registry().clone(), clock).unwrap()
    }
}

/// A ConfigMap with one value.
pub(crate) fn map(name: &str, value: &str) -> Object {
    let metadata: Value = json!({ "name": name, "namespace": "shop" });
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata,
        "data": { "value": value } });
    Object::from_value(map).unwrap()
}

pub(crate) fn any() -> SocketAddr {
    "127.0.0.1:0".parse().unwrap()
}
