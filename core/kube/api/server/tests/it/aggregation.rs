//! API aggregation, with a TLS server on this machine that accepts only the front proxy's certificate.

use crate::client::{Client, Events, MAPS, assert_refused, respond};
use crate::extension::server_tls;
use crate::script::Kubectl;
use crate::world::{World, create, namespace};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::SinkExt;
use futures::stream::{self, StreamExt};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_seams::{SystemClock, Task, spawn, spawn_detached};
use quorate_server::access::{Access, Tokens, User};
use quorate_server::pki::Authority;
use quorate_server::{Api, Server};
use quorate_test_support::eventually;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::{WebSocketStream, client_async};

const GROUP: &str = "wardle.example.com";
const ROOT: &str = "/apis/wardle.example.com/v1";
const FLUNDERS: &str = "/apis/wardle.example.com/v1/namespaces/default/flunders";
const SERVICES: &str = "/apis/apiregistration.k8s.io/v1/apiservices";
const AGGREGATED: (&str, &str) =
    ("accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList");

type Body = UnsyncBoxBody<Bytes, Infallible>;

/// What the aggregated server does.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Behaviour {
    Works,
    Hangs,
    AnswersNonsense,
    AnswersWithoutEnd,
}

#[derive(Debug)]
struct State {
    behaviour: Behaviour,
    /// Method and path of each request.
    seen: Vec<String>,
}

struct Fixture {
    world: World,
    api: Api,
    server: Server,
    client: Client,
    state: Arc<Mutex<State>>,
    bundle: String,
    _tasks: [Task<()>; 2],
}

impl Fixture {
    /// An API server, and an aggregated server behind the Service `default/api`.
    async fn start(behaviour: Behaviour) -> Self {
        let (world, now) = (World::start().await, SystemClock::shared().wall());
        let front = Authority::create("front", now).unwrap();
        let (tls, bundle) = server_tls("api.default.svc", Some(&front));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let metadata = json!({ "name": "api", "namespace": "default", "labels": { "kubernetes.io/service-name": "api" } });
        let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata,
            "spec": { "ports": [{ "name": "https", "port": 443 }] } });
        let slice = json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
            "addressType": "IPv4", "endpoints": [{ "addresses": ["127.0.0.1"] }],
            "ports": [{ "name": "https", "port": listener.local_addr().unwrap().port() }] });
        create(&world.objects, service).await;
        create(&world.objects, slice).await;
        let state = Arc::new(Mutex::new(State { behaviour, seen: Vec::new() }));
        let serving = spawn(serve(listener, tls.into(), Arc::clone(&state)));

        let api = Api::new(world.objects.clone());
        let certificate = front.client(&User::new("front-proxy-client"), now).unwrap();
        api.aggregator().set_certificate(&certificate).unwrap();
        let running = api.clone();
        let running = spawn(async move { running.run_aggregator().await });
        let (server, client) = Client::with_server(api.clone()).await;
        Self { world, api, server, client, state, bundle, _tasks: [serving, running] }
    }

    async fn available() -> Self {
        let mut fixture = Self::start(Behaviour::Works).await;
        fixture.register(GROUP, "v1", json!({})).await;
        fixture.wait_for(ROOT, |code, _| code == 200).await;
        fixture
    }

    /// Creates an APIService, with some fields of its `spec` replaced; returns its path.
    async fn register(&mut self, group: &str, version: &str, more: Value) -> String {
        let mut spec = json!({ "group": group, "version": version, "groupPriorityMinimum": 2000,
            "versionPriority": 200, "caBundle": self.bundle, "service": { "namespace": "default", "name": "api" } });
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let service = json!({ "metadata": { "name": format!("{version}.{group}") }, "spec": spec });
        self.client.create(SERVICES, service).await;
        format!("{SERVICES}/{version}.{group}")
    }

    async fn wait_for(&mut self, path: &str, is_right: impl Fn(u16, &Value) -> bool) -> Value {
        let attempt = async || {
            let (code, body) = self.client.get(path).await;
            if is_right(code, &body) { Ok(body) } else { Err(body) }
        };
        eventually(path, attempt).await
    }

    /// Waits until the condition of an APIService has a reason; returns its message.
    async fn condition(&mut self, path: &str, reason: &str) -> String {
        let service =
            self.wait_for(path, |_, it| it["status"]["conditions"][0]["reason"] == reason).await;
        let condition = &service["status"]["conditions"][0];
        assert_eq!(condition["status"] == "True", matches!(reason, "Passed" | "Local"));
        condition["message"].as_str().unwrap().to_owned()
    }

    async fn wait_for_request(&self, line: &str) {
        eventually(line, async || self.state.lock().unwrap().seen.iter().any(|it| it == line))
            .await;
    }

    fn behave(&self, behaviour: Behaviour) {
        self.state.lock().unwrap().behaviour = behaviour;
    }

    /// The last group in aggregated discovery.
    async fn last_group(&mut self) -> Value {
        let (_, list) = self.client.ask("GET", "/apis", &[AGGREGATED], "").await;
        list["items"].as_array().unwrap().last().unwrap().clone()
    }
}

async fn serve(listener: TcpListener, tls: TlsAcceptor, state: Arc<Mutex<State>>) {
    while let Ok((stream, _)) = listener.accept().await {
        let (tls, state) = (tls.clone(), Arc::clone(&state));
        drop(spawn_detached(async move {
            let Ok(stream) = tls.accept(stream).await else { return };
            let service = service_fn(move |request| answer(request, Arc::clone(&state)));
            let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            let _ = connection.with_upgrades().await;
        }));
    }
}

async fn answer(
    mut request: Request<Incoming>,
    state: Arc<Mutex<State>>,
) -> Result<Response<Body>, hyper::http::Error> {
    let whole = |text: String| Full::from(text).boxed_unsync();
    let (method, uri) = (request.method().to_string(), request.uri().to_string());
    let behaviour = {
        let mut state = state.lock().unwrap();
        state.seen.push(format!("{method} {uri}"));
        state.behaviour
    };
    let ok = Response::builder().header("content-type", "application/json");
    match behaviour {
        Behaviour::Works => {}
        Behaviour::Hangs => std::future::pending().await,
        Behaviour::AnswersNonsense => return ok.body(whole("<html>".to_owned())),
        Behaviour::AnswersWithoutEnd => {
            let pieces =
                stream::repeat_with(|| Ok(Frame::data(Bytes::from_static(&[b' '; 1 << 16]))));
            return ok.body(StreamBody::new(pieces.take(1000)).boxed_unsync());
        }
    }
    if let Some(key) = request.headers().get("sec-websocket-key") {
        let (accept, upgraded) =
            (derive_accept_key(key.as_bytes()), hyper::upgrade::on(&mut request));
        drop(spawn_detached(async move {
            let io = TokioIo::new(upgraded.await.unwrap());
            let (to, from) = WebSocketStream::from_raw_socket(io, Role::Server, None).await.split();
            let _ = from.forward(to).await;
        }));
        let switched = Response::builder().status(101).header("sec-websocket-accept", accept);
        let switched = switched.header("connection", "upgrade").header("upgrade", "websocket");
        return switched.body(whole(String::new()));
    }
    if uri.ends_with("watch=true") {
        let event = json!({ "type": "ADDED", "object": { "metadata": { "name": "a" } } });
        let events = stream::iter([Ok(Frame::data(Bytes::from(format!("{event}\n"))))]);
        return ok.body(StreamBody::new(events.chain(stream::pending())).boxed_unsync());
    }
    if uri.ends_with("/moved") {
        return ok.status(302).header("location", "/api/v1/secrets").body(whole(String::new()));
    }
    if let Some(document) = document(&uri) {
        return ok.body(whole(document.to_string()));
    }
    let headers =
        request.headers().iter().map(|(name, it)| format!("{name}: {}", it.to_str().unwrap()));
    let mut headers: Vec<String> = headers.collect();
    headers.sort();
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let said = json!({ "method": method, "uri": uri, "headers": headers, "body": String::from_utf8_lossy(&body) });
    ok.status(202).body(whole(said.to_string()))
}

fn document(uri: &str) -> Option<Value> {
    let kind = json!({ "group": GROUP, "version": "v1", "kind": "Flunder" });
    let schema = json!({ "type": "object", "description": "A flat fish.", "x-kubernetes-group-version-kind": [kind] });
    Some(match uri.split('?').next()? {
        "/openapi/v2" => {
            json!({ "swagger": "2.0", "definitions": { "Flunder": schema, "io.k8s.api.core.v1.Pod": {} } })
        }
        "/openapi/v3/apis/wardle.example.com/v1" => {
            json!({ "openapi": "3.0.0", "components": { "schemas": { "Flunder": schema } } })
        }
        "/apis/wardle.example.com/v1/flunders" => {
            json!({ "kind": "FlunderList", "apiVersion": "wardle.example.com/v1",
            "items": [{ "kind": "Flunder", "apiVersion": "wardle.example.com/v1", "metadata": { "name": "plaice" } }] })
        }
        root if root.matches('/').count() == 3 => {
            json!({ "kind": "APIResourceList", "groupVersion": "apps/v1",
            "resources": [{ "name": "flunders", "kind": "Flunder", "namespaced": true, "verbs": ["list", "deletecollection"] }] })
        }
        _ => return None,
    })
}

#[tokio::test]
async fn requests_arrive_with_their_user_and_without_credentials() {
    let fixture = Fixture::available().await;
    let tokens = Tokens::parse("bob-token,bob,7,system:masters\neve-token,eve,8\n").unwrap();
    let api = fixture.api.clone().with_access(Access::new().with_authenticator(Arc::new(tokens)));
    let (_server, mut client) = Client::with_server(api).await;
    let headers = [
        ("authorization", "Bearer bob-token"),
        ("accept", "application/vnd.example"),
        ("cookie", "a=b"),
        ("x-remote-user", "admin"),
        ("x-remote-extra-scope", "all"),
        ("connection", "x-remote-user, x-hop"),
        ("x-hop", "1"),
    ];
    let expected = [
        "accept: application/vnd.example",
        "content-length: 2",
        "host: api.default.svc",
        "x-remote-group: system:authenticated",
        "x-remote-group: system:masters",
        "x-remote-uid: 7",
        "x-remote-user: bob",
    ];
    let uri = format!("{FLUNDERS}/a%2Fb?dryRun=All");
    for method in ["POST", "PUT", "PATCH", "DELETE"] {
        let said = json!({ "method": method, "uri": uri, "headers": expected, "body": "{}" });
        assert_eq!(client.ask(method, &uri, &headers, "{}").await, (202, said));
    }
    let eve = [("authorization", "Bearer eve-token")];
    let answer = client.ask("GET", FLUNDERS, &eve, "").await;
    assert_refused(answer, 403, "cannot list resource \"flunders\"");
    let moved = client.send("GET", &format!("{FLUNDERS}/moved"), &headers[..1], "").await;
    assert!(moved.status() == 502 && !moved.headers().contains_key("location"));
}

#[tokio::test]
async fn watches_and_upgrades_are_passed_on() {
    let fixture = Fixture::available().await;
    let (address, watch) = (fixture.server.address(), format!("{FLUNDERS}?watch=true"));
    Events::at(address, &watch).await.expect("ADDED", "a").await;
    for path in [watch, format!("{FLUNDERS}/a/console")] {
        let stream = TcpStream::connect(address).await.unwrap();
        let (mut socket, _) = client_async(format!("ws://{address}{path}"), stream).await.unwrap();
        socket.send(Message::text("echo")).await.unwrap();
        assert_eq!(socket.next().await.unwrap().unwrap(), Message::text("echo"));
    }
}

#[tokio::test]
async fn a_user_with_its_share_of_watches_is_refused_and_others_are_not() {
    let fixture = Fixture::available().await;
    let path = format!("{FLUNDERS}?watch=true");
    let watch = async |user: &str| respond(&fixture.api.on_behalf(User::new(user)), &path).await;
    let mut open = vec![watch("eve").await];
    while open.len() <= 512 && open.last().unwrap().status() == 200 {
        open.push(watch("eve").await);
    }
    assert_eq!(open.last().unwrap().status(), 429);
    assert_eq!(watch("bob").await.status(), 200);
}

#[tokio::test]
async fn a_group_is_in_discovery_and_openapi_for_as_long_as_it_is_registered() {
    let mut fixture = Fixture::available().await;
    let service = format!("{SERVICES}/v1.{GROUP}");
    assert_eq!(fixture.condition(&service, "Passed").await, "all checks passed");
    let version = json!({ "groupVersion": "wardle.example.com/v1", "version": "v1" });
    let group = json!({ "name": GROUP, "versions": [version], "preferredVersion": version });
    assert_eq!(
        fixture.client.get("/apis").await.1["groups"].as_array().unwrap().last(),
        Some(&group)
    );
    assert_eq!(fixture.client.get(&format!("/apis/{GROUP}")).await.1["preferredVersion"], version);
    assert_eq!(
        fixture.client.get(ROOT).await.1["groupVersion"],
        version["groupVersion"],
        "not what it claims"
    );
    let version = &fixture.last_group().await["versions"][0];
    assert_eq!(version["freshness"], "Current");
    assert_eq!(version["resources"][0]["resource"], "flunders");

    let index = fixture.wait_for("/openapi/v3", |_, it| it["paths"][&ROOT[1..]].is_object()).await;
    let url = index["paths"][&ROOT[1..]]["serverRelativeURL"].as_str().unwrap();
    assert_eq!(Some(fixture.client.get(url).await.1), document(url));
    let (_, v2) = fixture.client.get("/openapi/v2").await;
    assert_eq!(v2["definitions"]["Flunder"]["description"], "A flat fish.");
    assert!(
        v2["definitions"]["io.k8s.api.core.v1.Pod"]["properties"].is_object(),
        "it is not replaced"
    );

    let patch = json!({ "spec": { "versionPriority": 400 } });
    assert_eq!(fixture.client.patch(&service, patch).await.0, 200);
    assert_eq!(fixture.client.get(FLUNDERS).await.0, 202, "a change does not interrupt it");
    assert_eq!(fixture.client.delete(&service).await.0, 200);
    fixture.wait_for(FLUNDERS, |code, _| code == 404).await;
    assert_ne!(fixture.last_group().await["metadata"]["name"], GROUP);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kubectl_lists_and_explains_an_aggregated_kind() {
    let Some(kubectl) = Kubectl::New.find() else { return };
    let (mut fixture, home) = (Fixture::available().await, tempfile::tempdir().unwrap());
    fixture.wait_for("/openapi/v3", |_, it| it["paths"][&ROOT[1..]].is_object()).await;
    for (arguments, expected) in [
        ("get flunders -A -o name", "flunder.wardle.example.com/plaice"),
        ("explain flunders --output=plaintext-openapiv2", "A flat fish."),
    ] {
        let mut command = tokio::process::Command::new(&kubectl);
        command.env_clear().env("HOME", home.path()).args(arguments.split(' '));
        let output = command.arg(format!("--server=http://{}", fixture.server.address())).output();
        let output = output.await.unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
    }
}

#[tokio::test]
async fn the_condition_says_what_is_wrong() {
    let mut fixture = Fixture::start(Behaviour::Works).await;
    let other = Authority::create("other", SystemClock::shared().wall()).unwrap();
    let service = |name: &str, port: u16| json!({ "service": { "namespace": "default", "name": name, "port": port } });
    let empty = json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "empty", "namespace": "default" },
        "spec": { "ports": [{ "port": 443 }] } });
    create(&fixture.world.objects, empty).await;
    for (group, spec, reason, words) in [
        ("a.example", service("none", 443), "ServiceNotFound", "\"none\" not found"),
        ("b.example", service("api", 1), "ServicePortError", "no service port 1"),
        ("c.example", service("empty", 443), "MissingEndpoints", "no endpoints"),
        (
            "d.example",
            json!({ "caBundle": STANDARD.encode(other.certificate()) }),
            "FailedDiscoveryCheck",
            "certificate",
        ),
        (
            "e.example",
            json!({ "caBundle": null, "insecureSkipTLSVerify": true }),
            "Passed",
            "all checks",
        ),
        ("apps", json!({}), "BuiltInGroup", "not passed on"),
    ] {
        let path = fixture.register(group, "v1", spec).await;
        let message = fixture.condition(&path, reason).await;
        assert!(message.contains(words), "{message}");
    }
    assert_eq!(fixture.client.get("/apis/apps/v1/deployments").await.1["kind"], "DeploymentList");
    assert_refused(fixture.client.get("/apis/c.example/v1/things").await, 503, "no endpoints");
}

#[tokio::test]
async fn a_server_that_lies_is_unavailable_until_it_stops() {
    for (behaviour, words) in [
        (Behaviour::AnswersNonsense, "no APIResourceList"),
        (Behaviour::AnswersWithoutEnd, "more than"),
    ] {
        let mut fixture = Fixture::start(behaviour).await;
        let path = fixture.register(GROUP, "v1", json!({})).await;
        let message = fixture.condition(&path, "FailedDiscoveryCheck").await;
        assert!(message.contains(words), "{message}");
        assert_eq!(fixture.client.get(ROOT).await.0, 503);
        assert_eq!(
            fixture.last_group().await["versions"],
            json!([{ "version": "v1", "freshness": "Stale" }])
        );
        fixture.behave(Behaviour::Works);
        fixture.condition(&path, "Passed").await;
    }
}

#[tokio::test]
async fn a_server_that_hangs_delays_only_its_own_requests() {
    let mut fixture = Fixture::available().await;
    fixture.wait_for("/openapi/v3", |_, it| it["paths"][&ROOT[1..]].is_object()).await;
    fixture.behave(Behaviour::Hangs);
    let mut other = Client::to(fixture.server.address()).await;
    let waiting = spawn(async move { other.get(FLUNDERS).await });
    fixture.wait_for_request(&format!("GET {FLUNDERS}")).await;
    for path in ["/apis", ROOT, "/openapi/v2", "/openapi/v3", &format!("/openapi/v3{ROOT}"), MAPS] {
        assert_eq!(fixture.client.get(path).await.0, 200, "{path}");
    }
    create(&fixture.world.objects, namespace("shop")).await;
    assert_eq!(fixture.client.delete("/api/v1/namespaces/shop").await.0, 200);
    fixture.wait_for("/api/v1/namespaces/shop", |code, _| code == 404).await;
    fixture.wait_for_request(&format!("DELETE {ROOT}/namespaces/shop/flunders")).await;
    assert!(!waiting.is_finished());
}

#[tokio::test]
async fn metrics_server_takes_over_while_it_is_available() {
    let mut fixture = Fixture::start(Behaviour::AnswersNonsense).await;
    let path = fixture.register("metrics.k8s.io", "v1beta1", json!({})).await;
    let nodes = "/apis/metrics.k8s.io/v1beta1/nodes";
    fixture.condition(&path, "FailedDiscoveryCheck").await;
    assert_eq!(fixture.client.get(nodes).await.1["kind"], "NodeMetricsList");
    fixture.behave(Behaviour::Works);
    fixture.wait_for(nodes, |_, said| said["uri"] == nodes).await;

    let aggregator = fixture.api.aggregator();
    let said: Value = serde_json::from_slice(&aggregator.get(nodes).await.unwrap()).unwrap();
    assert!(
        said["headers"].to_string().contains("x-remote-user: system:kube-aggregator"),
        "{said}"
    );
    let error = aggregator.get("/apis/external.metrics.k8s.io/v1beta1/namespaces/a/b").await;
    assert_eq!(
        error.unwrap_err().to_string(),
        "no APIService serves external.metrics.k8s.io/v1beta1"
    );
}
