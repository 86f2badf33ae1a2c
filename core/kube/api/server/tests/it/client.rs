//! An HTTP client for tests, with full control of requests and responses.

use crate::world::{World, create, listen};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_server::{Api, ResponseBody, Server};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::fmt::Debug;
use std::net::SocketAddr;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

pub(crate) struct Client(http1::SendRequest<Full<Bytes>>);

impl Client {
    /// Starts a world without authentication, and connects to it.
    pub(crate) async fn with_world() -> (World, Self) {
        let world = World::start().await;
        let client = Self::new(&world).await;
        (world, client)
    }

    /// Serves an API, and connects to it.
    pub(crate) async fn with_server(api: Api) -> (Server, Self) {
        let server = listen(api).await;
        let client = Self::to(server.address()).await;
        (server, client)
    }

    pub(crate) async fn new(world: &World) -> Self {
        Self::to(world.server.address()).await
    }

    pub(crate) async fn to(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
        drop(quorate_seams::spawn_detached(connection));
        Self(sender)
    }

    pub(crate) async fn send(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Response<Incoming> {
        let mut request = Request::builder().method(method).uri(path).header("host", "test");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.0.ready().await.unwrap();
        self.0.send_request(request.body(Full::new(body.into())).unwrap()).await.unwrap()
    }

    /// Sends a request and reads the whole response.
    pub(crate) async fn ask(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> (u16, Value) {
        read(self.send(method, path, headers, body).await).await
    }

    /// Sends JSON and reads JSON.
    pub(crate) async fn json(&mut self, method: &str, path: &str, body: Value) -> (u16, Value) {
        let request = request(method, path, &[("host", "test")], &body);
        self.0.ready().await.unwrap();
        read(self.0.send_request(request).await.unwrap()).await
    }

    pub(crate) async fn post(&mut self, path: &str, body: Value) -> (u16, Value) {
        self.json("POST", path, body).await
    }

    /// A `POST` that must succeed.
    pub(crate) async fn create(&mut self, path: &str, body: Value) -> Value {
        let (code, created) = self.post(path, body).await;
        assert_eq!(code, 201, "{path}: {created}");
        created
    }

    pub(crate) async fn patch(&mut self, path: &str, body: Value) -> (u16, Value) {
        self.json("PATCH", path, body).await
    }

    pub(crate) async fn delete(&mut self, path: &str) -> (u16, Value) {
        self.json("DELETE", path, Value::Null).await
    }

    pub(crate) async fn get(&mut self, path: &str) -> (u16, Value) {
        self.json("GET", path, Value::Null).await
    }
}

/// A request with JSON, or without a body for null. A patch is a merge patch unless a header says otherwise.
pub(crate) fn request(
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &Value,
) -> Request<Full<Bytes>> {
    let mut request = Request::builder().method(method).uri(path);
    let is_untyped = headers.iter().all(|(name, _)| *name != "content-type");
    let media_type = is_untyped.then_some(if method == "PATCH" { MERGE } else { JSON });
    for (name, value) in headers.iter().chain(&media_type) {
        request = request.header(*name, *value);
    }
    request.body(if body.is_null() { Full::default() } else { body.to_string().into() }).unwrap()
}

/// Sends JSON and reads JSON, without a socket.
pub(crate) async fn send(api: &Api, method: &str, path: &str, body: &Value) -> (u16, Value) {
    read(api.handle(request(method, path, &[], body)).await).await
}

/// The response to a `GET`, without a socket.
pub(crate) async fn respond(api: &Api, path: &str) -> Response<ResponseBody> {
    api.handle(Request::get(path).body(Full::<Bytes>::default()).unwrap()).await
}

/// A connection on which a `GET` has been sent.
pub(crate) async fn raw_get(server: &Server, path: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(server.address()).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: test\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    BufReader::new(stream)
}

pub(crate) async fn read(response: Response<impl Body<Error: Debug>>) -> (u16, Value) {
    let code = response.status().as_u16();
    let bytes = response.into_body().collect().await.unwrap().to_bytes();
    let text = |_| json!(String::from_utf8_lossy(&bytes));
    (code, serde_json::from_slice(&bytes).unwrap_or_else(text))
}

/// Expects a failure with this code, and these words in its message.
#[track_caller]
pub(crate) fn assert_refused((found, status): (u16, Value), code: u16, words: &str) {
    let has_words = status["message"].as_str().is_some_and(|message| message.contains(words));
    assert!(found == code && has_words, "expected {code} {words:?}: {found} {status}");
}

/// The events in whole lines of a watch.
pub(crate) fn events(text: &[u8]) -> impl Iterator<Item = Value> {
    let lines = text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    lines.map(|line| serde_json::from_slice(line).unwrap())
}

/// The events of a watch, one by one.
pub(crate) struct Events {
    body: Incoming,
    /// The beginning of a line.
    rest: Vec<u8>,
    ready: VecDeque<Value>,
}

impl Events {
    pub(crate) async fn open(world: &World, query: &str) -> Self {
        Self::at(world.server.address(), &format!("{MAPS}?watch=true&{query}")).await
    }

    pub(crate) async fn at(address: SocketAddr, path: &str) -> Self {
        let response = Client::to(address).await.send("GET", path, &[], "").await;
        assert_eq!(response.status(), 200);
        Self { body: response.into_body(), rest: Vec::new(), ready: VecDeque::new() }
    }

    async fn next(&mut self) -> Option<Value> {
        while self.ready.is_empty() {
            self.rest.extend_from_slice(&self.body.frame().await?.unwrap().into_data().unwrap());
            let Some(end) = self.rest.iter().rposition(|byte| *byte == b'\n') else { continue };
            self.ready.extend(events(self.rest.drain(..=end).as_slice()));
        }
        self.ready.pop_front()
    }

    pub(crate) async fn expect(&mut self, kind: &str, name: &str) -> Value {
        let event = self.next().await.expect("the watch goes on");
        assert_eq!(event["type"], kind, "{event}");
        assert_eq!(event["object"]["metadata"]["name"], name, "{event}");
        event
    }
}

pub(crate) const MAPS: &str = "/api/v1/namespaces/default/configmaps";
pub(crate) const PODS: &str = "/api/v1/namespaces/default/pods";
pub(crate) const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
pub(crate) const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

pub(crate) type Header = (&'static str, &'static str);
pub(crate) const JSON: Header = ("content-type", "application/json");
pub(crate) const APPLY: Header = ("content-type", "application/apply-patch+yaml");
pub(crate) const MERGE: Header = ("content-type", "application/merge-patch+json");

pub(crate) fn map(name: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name, "labels": { "n": name } }, "data": { "a": "1" } })
}

#[tokio::test]
async fn failures_are_statuses_with_code_reason_and_details() {
    let (_world, mut client) = Client::with_world().await;
    let (code, status) = client.get(&format!("{MAPS}/none")).await;
    assert_eq!((code, &status["reason"]), (404, &json!("NotFound")));
    assert_eq!(status["message"], "configmaps \"none\" not found");
    assert_eq!(status["details"], json!({ "name": "none", "kind": "configmaps" }));
    client.create(MAPS, map("a")).await;
    let (code, status) = client.post(MAPS, map("a")).await;
    assert_eq!((code, &status["reason"]), (409, &json!("AlreadyExists")));
    let (code, status) = client.post(MAPS, map("A_b")).await;
    assert_eq!((code, &status["reason"]), (422, &json!("Invalid")));
    assert_eq!(status["details"]["causes"][0]["field"], "metadata.name");
    assert_eq!(status["details"]["causes"][0]["reason"], "FieldValueInvalid");
    let (code, status) = client.post("/api/v1/namespaces/gone/configmaps", map("a")).await;
    assert_eq!((code, status["message"].as_str().unwrap()), (404, "namespaces \"gone\" not found"));
    for (path, code) in
        [("/nothing", 404), ("/api/v1/things", 404), ("/apis/none/v1", 404), ("/apis/apps/v2", 404)]
    {
        let (got, status) = client.get(path).await;
        assert_eq!((got, &status["kind"]), (code, &json!("Status")), "{path}");
    }
    assert_eq!(client.json("PUT", MAPS, map("a")).await.0, 405);
    assert_eq!(client.post("/version", json!({})).await.0, 405);
    assert_eq!(client.ask("POST", MAPS, &[JSON], "{").await.0, 400);
    assert_eq!(client.ask("POST", MAPS, &[("content-type", "text/html")], "x").await.0, 415);
    assert_eq!(client.ask("GET", MAPS, &[("accept", "text/html")], "").await.0, 406);
    assert_eq!(client.ask("POST", MAPS, &[], vec![b' '; 4 << 20]).await.0, 413);
}

#[tokio::test]
async fn writes_respect_versions_names_and_kinds() {
    let (_world, mut client) = Client::with_world().await;
    let (_, created) = client.post(MAPS, map("a")).await;
    let one = format!("{MAPS}/a");
    let mut next = created.clone();
    next["data"]["a"] = json!("2");
    let (code, updated) = client.json("PUT", &one, next.clone()).await;
    assert_eq!((code, &updated["data"]["a"]), (200, &json!("2")));
    let (code, status) = client.json("PUT", &one, next).await;
    assert_eq!((code, &status["reason"]), (409, &json!("Conflict")), "the version has passed");
    assert_eq!(client.json("PUT", &one, map("b")).await.0, 400, "another name");
    let mut other = map("a");
    other["metadata"]["namespace"] = json!("kube-system");
    assert_eq!(client.json("PUT", &one, other).await.0, 400, "another namespace");
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "a" } });
    assert_eq!(client.json("PUT", &one, secret).await.0, 400, "another kind");
    let stale = json!({ "metadata": { "resourceVersion": "1" }, "data": { "a": "3" } });
    assert_eq!(client.patch(&one, stale).await.0, 409);
    let (code, patched) = client.patch(&one, json!({ "data": { "a": null, "b": "1" } })).await;
    assert_eq!((code, &patched["data"]), (200, &json!({ "b": "1" })));
    let wrong = json!({ "preconditions": { "uid": "no" } });
    assert_eq!(client.json("DELETE", &one, wrong).await.0, 409);
    let (code, status) = client.delete(&one).await;
    assert_eq!((code, &status["status"]), (200, &json!("Success")));
    assert_eq!(status["details"]["uid"], created["metadata"]["uid"]);
}

#[tokio::test]
async fn dry_runs_answer_as_if_and_write_nothing() {
    let (_world, mut client) = Client::with_world().await;
    let (code, created) = client.post(&format!("{MAPS}?dryRun=All"), map("a")).await;
    assert_eq!((code, &created["data"]["a"]), (201, &json!("1")));
    assert_eq!(client.get(&format!("{MAPS}/a")).await.0, 404);
    let (_, created) = client.post(MAPS, map("a")).await;
    let one = format!("{MAPS}/a?dryRun=All");
    assert_eq!(client.post(&format!("{MAPS}?dryRun=All"), map("a")).await.0, 409);
    let (code, patched) = client.patch(&one, json!({ "data": { "a": "2" } })).await;
    assert_eq!((code, &patched["data"]["a"]), (200, &json!("2")));
    assert_eq!(client.delete(&one).await.0, 200);
    assert_eq!(client.patch(&format!("{MAPS}/a?dryRun=Some"), json!({})).await.0, 422);
    assert_eq!(client.get(&format!("{MAPS}/a")).await.1, created);
}

#[tokio::test]
async fn unknown_fields_are_ignored_warned_of_or_refused() {
    let (_world, mut client) = Client::with_world().await;
    let with = |name: &str| {
        let mut map = map(name);
        map["dataa"] = json!({ "a": "1" });
        map.to_string()
    };
    for (name, mode, code, warned) in [
        ("a", "", 201, true),
        ("b", "Warn", 201, true),
        ("c", "Ignore", 201, false),
        ("d", "Strict", 400, false),
    ] {
        let response =
            client.send("POST", &format!("{MAPS}?fieldValidation={mode}"), &[], with(name)).await;
        let warning = response.headers().get("warning").map(|it| it.to_str().unwrap().to_owned());
        assert_eq!(response.status(), code, "{mode}");
        assert_eq!(
            warning.is_some_and(|it| it.contains("unknown field \\\"dataa\\\"")),
            warned,
            "{mode}"
        );
        let (_, body) = read(response).await;
        assert!(body.get("dataa").is_none());
        if code == 400 {
            assert!(
                body["message"].as_str().unwrap().contains("strict decoding error: unknown field"),
                "{body}"
            );
        }
    }
    let mistyped = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "x" }, "spec": { "replicas": "two" } });
    let answer = client.post(DEPLOYMENTS, mistyped).await;
    assert_refused(answer, 400, "spec.replicas");
}

#[tokio::test]
async fn lists_come_in_pages_of_one_revision() {
    let (world, mut client) = Client::with_world().await;
    for name in ["a", "b", "c", "d", "e"] {
        client.post(MAPS, map(name)).await;
    }
    let (_, first) = client.get(&format!("{MAPS}?limit=2")).await;
    assert_eq!(first["items"].as_array().unwrap().len(), 2);
    assert_eq!(first["metadata"]["remainingItemCount"], 3);
    client.delete(&format!("{MAPS}/c")).await;
    let token = first["metadata"]["continue"].as_str().unwrap();
    let (_, second) = client.get(&format!("{MAPS}?limit=2&continue={token}")).await;
    let items = second["items"].as_array().unwrap();
    let names: Vec<_> = items.iter().map(|it| it["metadata"]["name"].clone()).collect();
    assert_eq!(names, ["c", "d"], "the page is of the first page's revision");
    assert_eq!(second["metadata"]["resourceVersion"], first["metadata"]["resourceVersion"]);
    let token = second["metadata"]["continue"].as_str().unwrap();
    let current = world.objects.store().status().revision;
    world.objects.store().compact(current).await.unwrap();
    let (code, status) = client.get(&format!("{MAPS}?limit=2&continue={token}")).await;
    assert_eq!((code, &status["reason"]), (410, &json!("Expired")));
    let fresh = status["metadata"]["continue"].as_str().unwrap();
    let (code, rest) = client.get(&format!("{MAPS}?limit=2&continue={fresh}")).await;
    assert_eq!((code, &rest["items"][0]["metadata"]["name"]), (200, &json!("e")));
    assert_eq!(client.get(&format!("{MAPS}?continue=bogus")).await.0, 400);
    let (_, chosen) = client.get(&format!("{MAPS}?labelSelector=n%20in%20(a,b,e)&limit=2")).await;
    assert_eq!(chosen["items"].as_array().unwrap().len(), 2);
    let token = chosen["metadata"]["continue"].as_str().unwrap();
    let (_, chosen) = client
        .get(&format!("{MAPS}?labelSelector=n%20in%20(a,b,e)&limit=2&continue={token}"))
        .await;
    assert_eq!(chosen["items"][0]["metadata"]["name"], "e");
    assert_eq!(chosen["metadata"].get("continue"), None);
    let (_, one) = client
        .get("/api/v1/configmaps?fieldSelector=metadata.name%3Da,metadata.namespace%3Ddefault")
        .await;
    assert_eq!(one["items"].as_array().unwrap().len(), 1);
    assert_eq!(client.get(&format!("{MAPS}?fieldSelector=data.a%3D1")).await.0, 400);
    let (code, status) = client.get(&format!("{MAPS}?resourceVersion=999999")).await;
    assert_eq!((code, &status["details"]["retryAfterSeconds"]), (504, &json!(1)));
}

#[tokio::test]
async fn watches_miss_nothing_and_follow_selectors() {
    let (world, mut client) = Client::with_world().await;
    let (_, a) = client.post(MAPS, map("a")).await;
    let version = a["metadata"]["resourceVersion"].as_str().unwrap().to_owned();
    let mut all = Events::open(&world, "").await;
    all.expect("ADDED", "a").await;
    let mut later = Events::open(&world, &format!("resourceVersion={version}")).await;
    let mut chosen = Events::open(&world, "labelSelector=n%3Db&allowWatchBookmarks=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan").await;
    let mark = chosen.next().await.unwrap();
    assert_eq!(mark["type"], "BOOKMARK");
    assert_eq!(mark["object"]["metadata"]["annotations"]["k8s.io/initial-events-end"], "true");
    client.post(MAPS, map("b")).await;
    client.patch(&format!("{MAPS}/b"), json!({ "data": { "a": "2" } })).await;
    client.patch(&format!("{MAPS}/b"), json!({ "metadata": { "labels": { "n": "x" } } })).await;
    client.delete(&format!("{MAPS}/b")).await;
    for watch in [&mut all, &mut later] {
        watch.expect("ADDED", "b").await;
        watch.expect("MODIFIED", "b").await;
        watch.expect("MODIFIED", "b").await;
        let gone = watch.expect("DELETED", "b").await;
        assert_eq!(
            gone["object"]["metadata"]["resourceVersion"],
            world.objects.store().status().revision.to_string()
        );
    }
    chosen.expect("ADDED", "b").await;
    chosen.expect("MODIFIED", "b").await;
    chosen.expect("DELETED", "b").await;
    let mut short = Events::open(&world, "timeoutSeconds=1").await;
    short.expect("ADDED", "a").await;
    assert!(short.next().await.is_none(), "the watch ends in time");
}

#[tokio::test]
async fn a_watch_from_a_revision_that_is_gone_says_so_in_an_event() {
    let (world, mut client) = Client::with_world().await;
    client.post(MAPS, map("a")).await;
    client.post(MAPS, map("b")).await;
    let now = world.objects.store().status().revision;
    world.objects.store().compact(now).await.unwrap();
    // The second one is from the time before a backup was restored.
    for gone in [2, 99_999] {
        let (code, event) = client.get(&format!("{MAPS}?watch=1&resourceVersion={gone}")).await;
        assert_eq!((code, &event["type"]), (200, &json!("ERROR")), "{event}");
        let status = &event["object"];
        assert_eq!((&status["code"], &status["reason"]), (&json!(410), &json!("Expired")));
    }
    assert_eq!(client.get(&format!("{MAPS}?watch=1&resourceVersion=x")).await.0, 400);
    assert_eq!(client.get(&format!("{MAPS}?watch=1&sendInitialEvents=true")).await.0, 422);
}

#[tokio::test]
async fn objects_come_as_tables_and_as_metadata() {
    let (_world, mut client) = Client::with_world().await;
    client.post(MAPS, map("a")).await;
    let form = |kind: &str| format!("application/json;as={kind};v=v1;g=meta.k8s.io");
    let (_, table) = client.ask("GET", MAPS, &[("accept", &form("Table"))], "").await;
    assert_eq!(table["kind"], "Table");
    assert_eq!(table["columnDefinitions"][1]["name"], "Data");
    let cells = table["rows"][0]["cells"].as_array().unwrap();
    assert_eq!(cells[..2], [json!("a"), json!(1)]);
    assert_eq!(table["rows"][0]["object"]["kind"], "PartialObjectMetadata");
    let (_, list) =
        client.ask("GET", MAPS, &[("accept", &form("PartialObjectMetadataList"))], "").await;
    assert_eq!(list["kind"], "PartialObjectMetadataList");
    assert_eq!(list["items"][0].get("data"), None);
    let response = client.send("GET", MAPS, &[("accept", "application/yaml")], "").await;
    assert_eq!(response.headers()["content-type"], "application/yaml");
}

#[tokio::test]
async fn finalizers_hold_objects_and_propagation_adds_them() {
    let (_world, mut client) = Client::with_world().await;
    let mut held = map("a");
    held["metadata"]["finalizers"] = json!(["example.com/hold"]);
    client.post(MAPS, held).await;
    let one = format!("{MAPS}/a");
    let (code, marked) = client.delete(&one).await;
    assert_eq!(code, 200);
    assert!(marked["metadata"]["deletionTimestamp"].is_string(), "{marked}");
    assert_eq!(client.patch(&one, json!({ "metadata": { "finalizers": null } })).await.0, 200);
    assert_eq!(client.get(&one).await.0, 404, "the last finalizer was what kept it");
    for name in ["x", "y"] {
        client.post(MAPS, map(name)).await;
    }
    let (code, gone) = client.delete(&format!("{MAPS}?labelSelector=n%3Dx")).await;
    assert_eq!((code, gone["items"].as_array().unwrap().len()), (200, 1));
    assert_eq!(client.get(&format!("{MAPS}/y")).await.0, 200);
    let options =
        json!({ "kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": "Sideways" });
    assert_eq!(client.json("DELETE", &format!("{MAPS}/y"), options).await.0, 422);
}

#[tokio::test]
async fn apply_owns_fields_and_reports_conflicts() {
    let (_world, mut client) = Client::with_world().await;
    let mut apply = async |manager: &str, force: bool, data: Value| {
        let body = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" }, "data": data });
        let path = format!("{MAPS}/a?fieldManager={manager}&force={force}");
        client.ask("PATCH", &path, &[APPLY], body.to_string()).await
    };
    let (code, created) = apply("one", false, json!({ "a": "1", "b": "1" })).await;
    assert_eq!(code, 201, "{created}");
    assert_eq!(created["metadata"]["managedFields"][0]["manager"], "one");
    let (code, status) = apply("two", false, json!({ "a": "2" })).await;
    assert_eq!((code, &status["reason"]), (409, &json!("Conflict")));
    assert_eq!(status["details"]["causes"][0]["reason"], "FieldManagerConflict");
    assert_eq!(status["details"]["causes"][0]["field"], ".data.a");
    let (code, _) = apply("two", true, json!({ "a": "2", "c": "3" })).await;
    assert_eq!(code, 200);
    let (_, now) = apply("one", false, json!({})).await;
    assert_eq!(
        now["data"],
        json!({ "a": "2", "c": "3" }),
        "what one no longer says goes, two's stays"
    );
    let same = apply("one", false, json!({})).await.1;
    assert_eq!(same["metadata"]["resourceVersion"], now["metadata"]["resourceVersion"]);
}

#[tokio::test]
async fn pods_are_bound_and_evicted_and_workloads_scaled() {
    let (world, mut client) = Client::with_world().await;
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "generateName": "p-" }, "spec": { "containers": [{ "name": "c", "image": "i:1" }] } });
    let created = client.create(PODS, pod).await;
    let name = created["metadata"]["name"].as_str().unwrap();
    assert!(name.starts_with("p-") && name.len() == 7, "{name}");
    let none = json!({ "target": {} });
    assert_eq!(client.post(&format!("{PODS}/{name}/binding"), none).await.0, 422);
    let eviction =
        json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": name } });
    client.create(&format!("{PODS}/{name}/eviction"), eviction).await;
    create(&world.objects, json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": { "name": "r", "namespace": "default" },
        "spec": { "replicas": 0, "selector": { "matchLabels": { "a": "b" } }, "template": {
            "metadata": { "labels": { "a": "b" } }, "spec": { "containers": [{ "name": "c", "image": "i:1" }] } } },
    })).await;
    let scale = "/apis/apps/v1/namespaces/default/replicasets/r/scale";
    let (_, before) = client.get(scale).await;
    assert_eq!((&before["kind"], &before["spec"]["replicas"]), (&json!("Scale"), &Value::Null));
    assert_eq!(before["status"]["selector"], "a=b");
    let (code, after) = client.patch(scale, json!({ "spec": { "replicas": 2 } })).await;
    assert_eq!((code, &after["spec"]["replicas"]), (200, &json!(2)));
    let (code, _) = client.patch(scale, json!({ "spec": { "replicas": -1 } })).await;
    assert_eq!(code, 422);
    let mut stale = before.clone();
    stale["spec"]["replicas"] = json!(5);
    assert_eq!(client.json("PUT", scale, stale).await.0, 409);
}

#[tokio::test]
async fn health_version_and_documents_are_served() {
    let (_world, mut client) = Client::with_world().await;
    for path in ["/healthz", "/livez", "/readyz", "/livez/ping"] {
        assert_eq!(client.get(path).await, (200, json!("ok")), "{path}");
    }
    let (_, text) = client.get("/readyz?verbose").await;
    assert!(text.as_str().unwrap().contains("readyz check passed"), "{text}");
    assert_eq!(client.get("/version").await.1["major"], "1");
    let (_, index) = client.get("/openapi/v3").await;
    let url = index["paths"]["apis/apps/v1"]["serverRelativeURL"].as_str().unwrap().to_owned();
    let (_, document) = client.get(&url).await;
    let path = "/apis/apps/v1/namespaces/{namespace}/deployments/{name}";
    assert!(document["paths"][path]["patch"]["requestBody"]["content"]["application/strategic-merge-patch+json"].is_object());
    assert!(document["components"]["schemas"]["io.k8s.api.core.v1.Container"].is_object());
}

#[tokio::test]
async fn the_api_is_a_service_without_a_socket() {
    let world = World::start().await;
    let mut api = Api::new(world.objects.clone());
    let request = request("GET", "/api/v1/nodes/node-1", &[], &Value::Null);
    let (code, node) = read(tower_service::Service::call(&mut api, request).await.unwrap()).await;
    assert_eq!(code, 200);
    assert_eq!(node["metadata"]["name"], "node-1");
}
