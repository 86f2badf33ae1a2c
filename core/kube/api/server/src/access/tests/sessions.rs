//! Requests that last end with their credentials and permissions. A test whose stream does not end times out.

use super::cluster::{Client, Cluster, NETWORK, binding, named, pod};
use super::revocations::{of, revoke};
use crate::access::{
    Access, AccountTokens, AuthenticateError, Authenticated, Authenticator, Credentials, User,
};
use crate::protocol::response::SentBody;
use crate::{Api, PodCommand, PodConnection, PodSession, PodStreamError, PodStreams, Server};
use futures::{SinkExt, StreamExt};
use http_body_util::BodyExt;
use quorate_macros::async_impl;
use quorate_resources::{Object, ObjectKey};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

const SECRETS: &str = "/api/v1/namespaces/default/secrets?watch=true&timeoutSeconds=3000";
const KEYS: &str =
    "/api/v1/namespaces/default/secrets?watch=true&fieldSelector=metadata.name%3Dkeys";
const ACCOUNT: &str = "system:serviceaccount:default:default";

/// A stream that has sent its first part.
async fn stream(cluster: &Cluster, client: &Client, path: &str) -> SentBody {
    let response = cluster.open(client, "GET", path, &Value::Null).await;
    assert_eq!(response.status(), 200, "{path}");
    let mut body = response.into_body();
    body.frame().await.unwrap().unwrap();
    // What ends it from here on is a change, and not the check with which the first session begins.
    for _ in 0..20 {
        tokio::task::yield_now().await;
        while let Some(frame) = futures::FutureExt::now_or_never(body.frame()) {
            frame.unwrap().unwrap();
        }
    }
    body
}

async fn assert_aborted(body: SentBody) {
    let error = body.collect().await.unwrap_err();
    assert!(error.to_string().contains("access has ended"), "{error}");
}

/// Checks that a watch of Secrets reports a new one.
async fn assert_open(cluster: &Cluster, body: &mut SentBody, name: &str) {
    cluster.create(named("Secret", name)).await;
    loop {
        let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        if String::from_utf8_lossy(&data).contains(name) {
            return;
        }
    }
}

#[tokio::test]
async fn the_streams_of_a_node_end_with_it() {
    let cluster = Cluster::new().await;
    let node = cluster.node("a").await;
    cluster.create(pod("web", "a")).await;
    let streams = [stream(&cluster, &node, NETWORK).await, stream(&cluster, &node, KEYS).await];
    cluster.delete(named("Node", "a")).await;
    for body in streams {
        assert_aborted(body).await;
    }
}

#[tokio::test]
async fn a_node_watches_a_secret_only_while_a_pod_needs_it() {
    let cluster = Cluster::new().await;
    let node = cluster.node("a").await;
    cluster.create(pod("web", "a")).await;
    let body = stream(&cluster, &node, KEYS).await;
    cluster.delete(named("Pod", "web")).await;
    assert_aborted(body).await;
}

#[tokio::test]
async fn a_watch_ends_with_each_object_of_its_token() {
    for (kind, name) in [("Pod", "web"), ("Secret", "keys"), ("ServiceAccount", "default")] {
        let cluster = Cluster::new().await;
        cluster.create(binding(ACCOUNT)).await;
        cluster.create(pod("web", "a")).await;
        let token = cluster.account((kind != "ServiceAccount").then_some((kind, name))).await;
        let body = stream(&cluster, &token, SECRETS).await;
        cluster.delete(named(kind, name)).await;
        assert_aborted(body).await;
    }
}

#[tokio::test]
async fn a_finalizer_does_not_keep_a_token_valid() {
    let cluster = Cluster::new().await;
    cluster.create(binding(ACCOUNT)).await;
    let mut held = named("Secret", "held");
    held["metadata"]["finalizers"] = json!(["a.test/stay"]);
    cluster.create(held.clone()).await;
    let token = cluster.account(Some(("Secret", "held"))).await;
    cluster.delete(held).await;
    let body = stream(&cluster, &token, SECRETS).await;
    cluster.advance(60);
    assert_aborted(body).await;
}

#[tokio::test]
async fn a_watch_ends_when_its_token_is_removed_from_its_secret() {
    let cluster = Cluster::new().await;
    cluster.create(binding(ACCOUNT)).await;
    let mut secret = named("Secret", "ci");
    secret["type"] = json!("kubernetes.io/service-account-token");
    secret["metadata"]["annotations"] = json!({ "kubernetes.io/service-account.name": "default" });
    let secret = cluster.objects.create(Object::from_value(secret).unwrap()).await.unwrap();
    let key = cluster.authority.key();
    let accounts =
        AccountTokens::new(cluster.objects.clone(), key.as_bytes(), "https://cluster.test");
    accounts.unwrap().fill(&secret, "roots").await.unwrap();
    let mut secret = cluster.objects.get(&secret.group_kind(), &secret.key()).await.unwrap();
    let token = secret.body["data"].as_object_mut().unwrap().remove("token").unwrap();
    let token: quorate_kinds::ByteString = serde_json::from_value(token).unwrap();
    let body =
        stream(&cluster, &Client::token(&String::from_utf8(token.0).unwrap()), SECRETS).await;
    cluster.objects.update(secret).await.unwrap();
    assert_aborted(body).await;
}

#[tokio::test]
async fn a_stream_ends_when_its_token_or_certificate_expires() {
    let cluster = Cluster::new().await;
    cluster.create(binding(ACCOUNT)).await;
    let (token, node) = (cluster.account(None).await, cluster.node("a").await);
    let network = stream(&cluster, &node, NETWORK).await;
    cluster.advance(3500);
    let mut watch = stream(&cluster, &token, SECRETS).await;
    cluster.advance(99);
    assert_open(&cluster, &mut watch, "in-time").await;
    cluster.advance(2);
    assert_aborted(watch).await;
    cluster.advance(365 * 86_400);
    assert_aborted(network).await;
}

#[tokio::test]
async fn a_watch_ends_with_its_certificate_and_sends_nothing_later() {
    let cluster = Cluster::new().await;
    let alice = cluster.owner("alice").await;
    let mut body = stream(&cluster, &alice, SECRETS).await;
    let mut other = stream(&cluster, &cluster.user(&User::new("alice")), SECRETS).await;
    assert_eq!(revoke(&cluster, of(&alice)).await.0, 201);
    // The first client does not read meanwhile.
    assert_open(&cluster, &mut other, "later").await;
    tokio::task::yield_now().await;
    assert!(body.frame().await.unwrap().is_err());
}

#[tokio::test]
async fn constrained_impersonation_holds_for_the_granted_users_and_requests_while_it_is_granted() {
    let cluster = Cluster::new().await;
    cluster.create(binding("alice")).await;
    let bob = cluster.user(&User::new("bob"));
    let as_alice = Client { impersonates: "alice".to_owned(), ..bob.clone() };
    let requests = json!([{ "apiGroups": [""], "resources": ["secrets"], "verbs": ["impersonate-on:user-info:watch"] }]);
    cluster.grant("bob", "requests", requests).await;
    assert_eq!(cluster.get(&as_alice, SECRETS).await, 403);
    let users = json!([{ "apiGroups": ["authentication.k8s.io"], "resources": ["users"],
        "resourceNames": ["alice"], "verbs": ["impersonate:user-info"] }]);
    cluster.grant("bob", "users", users).await;
    let body = stream(&cluster, &as_alice, SECRETS).await;
    for path in ["secrets", "secrets/keys", "pods?watch=true"] {
        let path = format!("/api/v1/namespaces/default/{path}");
        assert_eq!(cluster.get(&as_alice, &path).await, 403, "{path}");
    }
    let as_admin = Client { impersonates: "system:admin".to_owned(), ..bob };
    let (_, refusal) = cluster.send(&as_admin, "GET", SECRETS, &Value::Null).await;
    assert!(refusal["message"].as_str().unwrap().contains("cannot impersonate"), "{refusal}");
    let granted = json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
        "metadata": { "name": "requests" } });
    cluster.delete(granted).await;
    assert_aborted(body).await;
}

#[tokio::test]
async fn a_node_that_is_impersonated_under_constraints_has_its_group() {
    let cluster = Cluster::new().await;
    let rules = json!([{ "apiGroups": ["authentication.k8s.io"], "resources": ["nodes", "selfsubjectreviews"],
        "verbs": ["impersonate:arbitrary-node", "impersonate-on:arbitrary-node:create"] }]);
    cluster.grant("bob", "nodes", rules).await;
    cluster.node("a").await;
    let as_node =
        Client { impersonates: "system:node:a".to_owned(), ..cluster.user(&User::new("bob")) };
    let path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
    let review = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview" });
    let (_, answer) = cluster.send(&as_node, "POST", path, &review).await;
    let groups = json!(["system:nodes", "system:authenticated"]);
    assert_eq!(answer["status"]["userInfo"]["groups"], groups, "{answer}");
}

#[tokio::test]
async fn a_watch_ends_with_its_role_and_outlasts_other_changes() {
    let cluster = Cluster::new().await;
    let alice = cluster.owner("alice").await;
    let as_alice = Client { impersonates: "alice".to_owned(), ..cluster.admin.clone() };
    let mut streams =
        [stream(&cluster, &alice, SECRETS).await, stream(&cluster, &as_alice, SECRETS).await];
    let mut other = binding("bob");
    other["metadata"]["name"] = json!("other");
    cluster.create(other).await;
    for (body, name) in streams.iter_mut().zip(["first", "second"]) {
        assert_open(&cluster, body, name).await;
    }
    cluster.delete(binding("alice")).await;
    for body in streams {
        assert_aborted(body).await;
    }
}

/// An application's authenticator, which accepts everybody until it is closed.
#[derive(Debug, Default)]
struct Closing(AtomicBool);

#[async_impl]
impl Authenticator for Closing {
    async fn authenticate(
        &self,
        _: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        Ok((!self.0.load(Ordering::Relaxed)).then(|| User::admin().into()))
    }
}

#[tokio::test]
async fn an_authenticator_of_the_application_is_asked_again() {
    let (mut cluster, closing) = (Cluster::new().await, Arc::new(Closing::default()));
    let access = Access::new().with_authenticator(closing.clone());
    cluster.api = Api::new(cluster.objects.clone()).with_access(access);
    let mut body = stream(&cluster, &Client::token("any"), SECRETS).await;
    cluster.advance(60);
    assert_open(&cluster, &mut body, "still").await;
    closing.0.store(true, Ordering::Relaxed);
    cluster.advance(60);
    assert_aborted(body).await;
}

/// Pods whose commands never end.
#[derive(Debug)]
struct Idle;

#[async_impl]
impl PodStreams for Idle {
    async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        _: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        self.attach(pod, container, false).await
    }

    async fn attach(&self, _: &ObjectKey, _: &str, _: bool) -> Result<PodSession, PodStreamError> {
        Ok(PodSession {
            input: Box::pin(futures::sink::drain().sink_map_err(|never| match never {})),
            resize: Box::pin(futures::sink::drain().sink_map_err(|never| match never {})),
            output: futures::stream::pending().boxed(),
        })
    }

    async fn connect(&self, _: &ObjectKey, _: u16) -> Result<PodConnection, PodStreamError> {
        std::future::pending().await
    }
}

#[tokio::test]
async fn a_reader_of_everything_cannot_enter_a_pod() {
    let cluster = Cluster::new().await;
    cluster.create(pod("web", "a")).await;
    let rules = json!([{ "verbs": ["get"], "apiGroups": ["*"], "resources": ["*"] }]);
    let role = json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
        "metadata": { "name": "reader", "namespace": "default" }, "rules": rules });
    cluster.create(role).await;
    let mut reading = binding(ACCOUNT);
    reading["roleRef"] = json!({ "kind": "Role", "name": "reader" });
    cluster.create(reading).await;
    let reader = cluster.account(None).await;
    let web = "/api/v1/namespaces/default/pods/web";
    assert_eq!(cluster.get(&reader, web).await, 200);
    for part in ["exec?command=sh&stdout=true", "attach?stdout=true", "portforward?ports=80"] {
        assert_eq!(cluster.get(&reader, &format!("{web}/{part}")).await, 403, "{part}");
    }
}

#[tokio::test]
async fn a_command_in_a_pod_ends_with_the_permission_to_create_it() {
    let cluster = Cluster::new().await;
    cluster.create(binding(ACCOUNT)).await;
    let reading = json!([{ "verbs": ["get"], "apiGroups": ["*"], "resources": ["*"] }]);
    cluster.grant(ACCOUNT, "reader", reading).await;
    cluster.create(pod("web", "a")).await;
    let token = cluster.account(None).await.token;
    let server = Server::start(cluster.api.clone().with_streams(Arc::new(Idle)), "127.0.0.1:0");
    let server = server.await.unwrap();
    let path = "api/v1/namespaces/default/pods/web/exec?command=sh&stdout=true";
    let mut request = format!("ws://{}/{path}", server.address()).into_client_request().unwrap();
    let headers = request.headers_mut();
    headers.insert("authorization", format!("Bearer {token}").parse().unwrap());
    headers.insert("sec-websocket-protocol", "v4.channel.k8s.io".parse().unwrap());
    let connection = tokio::net::TcpStream::connect(server.address()).await.unwrap();
    let mut socket = tokio_tungstenite::client_async(request, connection).await.unwrap().0;
    cluster.delete(binding(ACCOUNT)).await;
    while let Some(Ok(_)) = socket.next().await {}
}

#[tokio::test]
async fn upgraded_connections_end_with_their_token() {
    let cluster = Cluster::new().await;
    cluster.create(binding(ACCOUNT)).await;
    cluster.create(pod("web", "a")).await;
    let token = cluster.account(None).await.token;
    let server = Server::start(cluster.api.clone().with_streams(Arc::new(Idle)), "127.0.0.1:0");
    let server = server.await.unwrap();
    let mut sockets = Vec::new();
    for path in [
        "pods/web/exec?command=sh&stdout=true",
        "pods/web/attach?stdout=true",
        "pods/web/portforward?ports=80",
        "secrets?watch=true",
    ] {
        let url = format!("ws://{}/api/v1/namespaces/default/{path}", server.address());
        let mut request = url.into_client_request().unwrap();
        let headers = request.headers_mut();
        headers.insert("authorization", format!("Bearer {token}").parse().unwrap());
        headers.insert("sec-websocket-protocol", "v4.channel.k8s.io".parse().unwrap());
        let connection = tokio::net::TcpStream::connect(server.address()).await.unwrap();
        sockets.push(tokio_tungstenite::client_async(request, connection).await.unwrap().0);
    }
    cluster.delete(named("ServiceAccount", "default")).await;
    for mut socket in sockets {
        while let Some(Ok(_)) = socket.next().await {}
    }
}
