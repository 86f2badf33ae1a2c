//! An API with the access rules of a server with TLS, and its clients.

use super::{create, joined, named_in, new_key, objects};
use crate::access::{
    Access, AccountTokens, Certificates, JoinTokens, NewJoinToken, NodeAuthorizer, NodeSigner,
    PeerCertificates, Rbac, User,
};
use crate::pki::Authority;
use crate::protocol::response::SentBody;
use crate::{Api, PathReply, PathRequest, Paths, abort_on_error};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{once, pending};
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response};
use quorate_macros::async_impl;
use quorate_resources::{DeleteOptions, Object, Objects};
use quorate_seams::{Clock, ManualClock};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

pub(super) const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
pub(super) const NETWORK: &str = "/quorate/network";
/// The token in the servers' file `join-token`.
pub(super) const SHARED: &str = "0123456789abcdef0123456789abcdef";

pub(super) struct Cluster {
    pub(super) clock: Arc<ManualClock>,
    pub(super) objects: Objects,
    pub(super) authority: Authority,
    pub(super) api: Api,
    pub(super) admin: Client,
}

/// The credentials of a client. The certificate is in PEM.
#[derive(Clone, Default)]
pub(super) struct Client {
    pub(super) certificate: String,
    pub(super) token: String,
    pub(super) impersonates: String,
}

impl Client {
    pub(super) fn token(token: &str) -> Self {
        Self { token: token.to_owned(), ..Self::default() }
    }

    pub(super) fn certificate(certificate: String) -> Self {
        Self { certificate, ..Self::default() }
    }
}

/// A stream that sends one line, and never ends.
#[derive(Debug)]
struct Network;

#[async_impl]
impl Paths for Network {
    fn contains(&self, path: &str) -> bool {
        path == NETWORK
    }

    async fn answer(&self, _: PathRequest<'_>) -> PathReply {
        PathReply::lasting(once(async { Bytes::from("keys\n") }).chain(pending()).boxed())
    }
}

/// An object of the core group, in the namespace `default` if its kind has one.
pub(super) fn named(kind: &str, name: &str) -> Value {
    named_in("default", kind, name)
}

/// A pod on a node that needs the Secret `keys`.
pub(super) fn pod(name: &str, node: &str) -> Value {
    let mut pod = named("Pod", name);
    let main =
        json!({ "name": "main", "image": "web", "envFrom": [{ "secretRef": { "name": "keys" } }] });
    pod["spec"] = json!({ "nodeName": node, "containers": [main] });
    pod
}

/// Gives a user all rights in the namespace `default`.
pub(super) fn binding(user: &str) -> Value {
    json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": { "name": "owner", "namespace": "default" },
        "roleRef": { "kind": "ClusterRole", "name": "cluster-admin" },
        "subjects": [{ "kind": "User", "name": user }] })
}

impl Cluster {
    pub(super) async fn new() -> Self {
        let (clock, objects) = objects();
        let authority = Authority::create("test", clock.wall()).unwrap();
        let rbac = Rbac::new(objects.clone());
        rbac.bootstrap().await.unwrap();
        assert!(JoinTokens::new(objects.clone()).share(SHARED).await.unwrap());
        for (kind, name) in
            [("Namespace", "default"), ("Secret", "keys"), ("ServiceAccount", "default")]
        {
            create(&objects, named(kind, name)).await;
        }
        let api = Self::server(&objects, &authority);
        let admin = authority.client(&User::admin(), clock.wall()).unwrap().certificate;
        Self { clock, objects, authority, api, admin: Client::certificate(admin) }
    }

    /// A connection to another server of the cluster.
    pub(super) fn server(objects: &Objects, authority: &Authority) -> Api {
        let (trusted, key) = (authority.certificate(), authority.key());
        let certificates = Certificates::new(trusted.as_bytes(), objects.seams().clock.clone());
        let accounts = AccountTokens::new(objects.clone(), key.as_bytes(), "https://cluster.test");
        let signer = NodeSigner::new(objects.clone(), Authority::from_pem(trusted, &key).unwrap());
        let access = Access::new()
            .with_authenticator(Arc::new(certificates.unwrap()))
            .with_authenticator(Arc::new(JoinTokens::new(objects.clone())))
            .with_accounts(Arc::new(accounts.unwrap()))
            .with_anonymous()
            .with_nodes(Arc::new(NodeAuthorizer::new(objects.clone())))
            .with_node_signer(signer)
            .with_rbac(Arc::new(Rbac::new(objects.clone()).without_node_roles()));
        Api::new(objects.clone())
            .with_paths(Arc::new(Network))
            .with_access(access)
            .called_from(None)
    }

    pub(super) fn advance(&self, seconds: u64) {
        self.clock.advance(Duration::from_secs(seconds));
    }

    pub(super) async fn create(&self, object: Value) {
        create(&self.objects, object).await;
    }

    /// Deletes an object as the control plane does, without the API.
    pub(super) async fn delete(&self, object: Value) {
        let object = Object::from_value(object).unwrap();
        let now = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
        self.objects.delete(&object.group_kind(), &object.key(), now).await.unwrap();
    }

    /// A user with all rights in the namespace `default`.
    pub(super) async fn owner(&self, name: &str) -> Client {
        self.create(binding(name)).await;
        self.user(&User::new(name))
    }

    /// Gives a user these rules in all namespaces, by a role and a binding with this name.
    pub(super) async fn grant(&self, user: &str, name: &str, rules: Value) {
        let version = "rbac.authorization.k8s.io/v1";
        let role = json!({ "apiVersion": version, "kind": "ClusterRole", "metadata": { "name": name }, "rules": rules });
        self.create(role).await;
        let bound = json!({ "apiVersion": version, "kind": "ClusterRoleBinding", "metadata": { "name": name },
            "roleRef": { "kind": "ClusterRole", "name": name }, "subjects": [{ "kind": "User", "name": user }] });
        self.create(bound).await;
    }

    pub(super) fn user(&self, user: &User) -> Client {
        Client::certificate(self.authority.client(user, self.clock.wall()).unwrap().certificate)
    }

    pub(super) async fn join_token(&self) -> Client {
        let (secret, text) = NewJoinToken::new().make(self.objects.seams());
        self.objects.create(secret).await.unwrap();
        Client::token(&text)
    }

    /// Sends a request. The method `APPLY` stands for a server-side apply.
    pub(super) async fn open(
        &self,
        client: &Client,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Response<SentBody> {
        let (method, media_type) = match method {
            "APPLY" => ("PATCH", "application/apply-patch+yaml"),
            "PATCH" => (method, "application/merge-patch+json"),
            _ => (method, "application/json"),
        };
        let mut request = Request::builder().method(method).uri(path);
        request = request.header("content-type", media_type);
        if !client.token.is_empty() {
            request = request.header("authorization", format!("Bearer {}", client.token));
        }
        if !client.impersonates.is_empty() {
            request = request.header("impersonate-user", &client.impersonates);
        }
        if let Ok(chain) = quorate_tls::certificates_in_pem(client.certificate.as_bytes()) {
            request = request.extension(PeerCertificates(chain.into()));
        }
        let body = if body.is_null() { String::new() } else { body.to_string() };
        abort_on_error(self.api.handle(request.body(Full::<Bytes>::from(body)).unwrap()).await)
    }

    pub(super) async fn send(
        &self,
        client: &Client,
        method: &str,
        path: &str,
        body: &Value,
    ) -> (u16, Value) {
        let response = self.open(client, method, path, body).await;
        let code = response.status().as_u16();
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        let text = || json!(String::from_utf8_lossy(&bytes));
        (code, serde_json::from_slice(&bytes).unwrap_or_else(|_| text()))
    }

    /// The status of a `GET`.
    pub(super) async fn get(&self, client: &Client, path: &str) -> u16 {
        self.open(client, "GET", path, &Value::Null).await.status().as_u16()
    }

    /// Requests the certificate of a node. The error is the status and the message.
    pub(super) async fn certify(
        &self,
        client: &Client,
        node: &str,
        key: &KeyPair,
    ) -> Result<Client, String> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
        params.distinguished_name.push(DnType::CommonName, format!("system:node:{node}"));
        let request = STANDARD.encode(params.serialize_request(key).unwrap().pem().unwrap());
        let spec = json!({ "signerName": "kubernetes.io/kube-apiserver-client-kubelet", "request": request });
        let (code, answer) = self.send(client, "POST", REQUESTS, &json!({ "spec": spec })).await;
        let chain = answer["status"]["certificate"].as_str();
        let chain = chain.ok_or_else(|| format!("{code} {}", answer["message"]))?;
        Ok(Client::certificate(String::from_utf8(STANDARD.decode(chain).unwrap()).unwrap()))
    }

    /// Creates the Node of an agent.
    pub(super) async fn register(&self, client: &Client, name: &str) -> u16 {
        self.send(client, "POST", "/api/v1/nodes", &joined(name)).await.0
    }

    /// A node that has joined with the shared token, and registered.
    pub(super) async fn node(&self, name: &str) -> Client {
        let node = self.certify(&Client::token(SHARED), name, &new_key()).await.unwrap();
        assert_eq!(self.register(&node, name).await, 201);
        node
    }

    /// A token of the service account `default`, which may be bound to an object.
    pub(super) async fn account(&self, bound: Option<(&str, &str)>) -> Client {
        let bound = bound.map(|(kind, name)| json!({ "kind": kind, "name": name }));
        let path = "/api/v1/namespaces/default/serviceaccounts/default/token";
        let request = json!({ "spec": { "boundObjectRef": bound } });
        let (_, answer) = self.send(&self.admin, "POST", path, &request).await;
        Client::token(answer["status"]["token"].as_str().unwrap())
    }
}
