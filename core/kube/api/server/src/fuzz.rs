//! The functions behind the fuzz targets of the API. Ordinary tests also run them on the committed corpora and on
//! similar input.
//!
//! Needs the feature `fuzzing`. Every function accepts any bytes and panics only if an invariant is broken. Nothing
//! here reaches a network: there are no kinds that contain an address, and no runtime that could connect.

#![allow(clippy::missing_panics_doc, reason = "a panic is what a fuzz target reports")]

use crate::Api;
use crate::handlers::streams;
use crate::protocol::protobuf;
use crate::protocol::request::{Query, Selection};
use bytes::Bytes;
use futures::FutureExt;
use http_body_util::{BodyExt, Full};
use hyper::{Method, Request};
use quorate_resources::custom::{define, schema_faults};
use quorate_resources::patch::{json_patch, merge_patch, strategic_patch};
use quorate_resources::schema::Schemas;
use quorate_resources::{GroupKind, Object, Objects, Registry, Selector, manifest};
use quorate_seams::{ManualClock, OsDisk, Seams, SeededRandom};
use quorate_store::{KeyRange, MemoryStore, Op, Txn};
use serde_json::{Value, json};
use std::cell::Cell;
use std::sync::{Arc, LazyLock};

/// The kinds that the API serves here.
const KINDS: [(&str, &str); 4] =
    [("", "Namespace"), ("", "ConfigMap"), ("", "Pod"), ("apps", "Deployment")];
/// After this many requests, the objects are reset.
const MAX_REQUESTS: u32 = 500;

static REGISTRY: LazyLock<Arc<Registry>> = LazyLock::new(|| {
    let (all, mut some) = (quorate_kinds::registry(), Registry::new());
    for (group, kind) in KINDS {
        let info = all.kind(&GroupKind::new(group, kind)).expect("a built-in kind");
        some.register(info.clone()).expect("each kind once");
    }
    some.into()
});
static SCHEMAS: LazyLock<Schemas> = LazyLock::new(quorate_kinds::schemas);

/// A control plane with a few objects.
struct World {
    api: Api,
    objects: Objects,
    requests: u32,
}

impl World {
    fn new() -> Self {
        let clock = ManualClock::new();
        let random = Arc::new(SeededRandom::new(1));
        let seams = Seams { clock: clock.clone(), random, disk: Arc::new(OsDisk) };
        let objects = Objects::new(MemoryStore::new(clock), Arc::clone(&REGISTRY), seams);
        let world = Self { api: Api::new(objects.clone()), objects, requests: 0 };
        world.fill();
        world
    }

    /// Creates the initial objects.
    fn fill(&self) {
        let container = json!({ "name": "a", "image": "a:1" });
        let labels = json!({ "app": "a" });
        let all = [
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "default" } }),
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "data": { "a": "1", "b": "2" },
                "metadata": { "name": "a", "namespace": "default", "labels": labels } }),
            json!({ "apiVersion": "apps/v1", "kind": "Deployment",
                "metadata": { "name": "a", "namespace": "default" },
                "spec": { "selector": { "matchLabels": labels }, "template": {
                    "metadata": { "labels": labels }, "spec": { "containers": [container] } } } }),
        ];
        for object in all {
            let object = Object::from_value(object).expect("an object");
            at_once(self.objects.create(object)).expect("a valid object");
        }
    }

    /// Resets the objects but keeps the server: its schemas and documents take longer than hundreds of requests.
    fn renewed(mut self) -> Self {
        let store = self.objects.store();
        let all = Op::Delete { range: KeyRange::all(), prev_kv: false };
        at_once(store.txn(Txn::ops([all]))).expect("everything can be deleted");
        at_once(store.compact(store.status().revision)).expect("the past can be forgotten");
        self.fill();
        self.requests = 0;
        self
    }
}

/// An in-memory store answers without waiting.
fn at_once<F: Future>(future: F) -> F::Output {
    future.now_or_never().expect("an answer at once")
}

thread_local! {
    static WORLD: Cell<Option<World>> = const { Cell::new(None) };
}

/// Sends a request: a line with method and path, headers, an empty line and the body. A failed request returns a
/// `Status` and writes nothing; neither does a read.
pub fn request(data: &[u8]) {
    answer(data);
}

/// The status code, if the response is ready at once. Other requests would need a runtime.
fn answer(data: &[u8]) -> Option<u16> {
    let request = parsed(data)?;
    let (method, path) = (request.method().clone(), request.uri().path().to_owned());
    let mut world = WORLD.take().unwrap_or_else(World::new);
    if world.requests == MAX_REQUESTS {
        world = world.renewed();
    }
    world.requests += 1;
    let revision = || world.objects.store().status().revision;
    let before = revision();
    let answered = world.api.handle(request).now_or_never();
    let code = answered.as_ref().map(|answer| answer.status().as_u16());
    if let (Some(answer), Some(code)) = (answered, code) {
        let (mut body, mut text) = (answer.into_body(), Vec::new());
        while let Some(Some(Ok(frame))) = body.frame().now_or_never() {
            text.extend(frame.into_data().unwrap_or_default());
        }
        if (400..500).contains(&code) && method != Method::DELETE {
            assert_eq!(revision(), before, "a refused request has written something: {code}");
        }
        let is_api = path.starts_with("/api/") || path.starts_with("/apis/");
        if code >= 400 && is_api && method != Method::HEAD {
            let status: Value = serde_json::from_slice(&text).expect("a failure is JSON");
            assert_eq!((&status["kind"], &status["code"]), (&json!("Status"), &json!(code)));
            // As in Kubernetes, an apply that does not fit the schema has this code, without a reason.
            let is_untyped = method == Method::PATCH && status["reason"].is_null();
            assert!(code != 500 || (is_untyped && revision() == before), "{status}");
        }
    }
    if method == Method::GET {
        assert_eq!(revision(), before, "a read has written something");
    }
    WORLD.set(Some(world));
    code
}

fn parsed(data: &[u8]) -> Option<Request<Full<Bytes>>> {
    let end = data.windows(2).position(|two| two == b"\n\n").unwrap_or(data.len());
    let mut lines = std::str::from_utf8(&data[..end]).ok()?.lines();
    let (method, uri) = lines.next()?.split_once(' ')?;
    let mut request = Request::builder().method(method).uri(uri);
    for line in lines {
        let (name, value) = line.split_once(':')?;
        request = request.header(name, value.trim());
    }
    let body = data.get(end + 2..).unwrap_or_default();
    request.body(Full::new(Bytes::copy_from_slice(body))).ok()
}

/// Parses label and field selectors, directly and in the query of a list.
pub fn selectors(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    for (group, kind) in KINDS {
        let Some(info) = REGISTRY.kind(&GroupKind::new(group, kind)) else { continue };
        if let Ok(selection) = Selection::parse(&Query::parse(text), info) {
            let _ = selection.matches(&Object::default());
        }
    }
    if let Ok(selector) = Selector::parse(text) {
        let all = selector.requirements().is_empty();
        assert!(!all || selector.matches([("a", "b")]), "no requirement is none");
    }
}

/// Two JSON documents, one on each line.
fn pair(data: &[u8]) -> Option<(Value, Value)> {
    let at = data.iter().position(|byte| *byte == b'\n')?;
    let (first, second) = data.split_at(at);
    Some((serde_json::from_slice(first).ok()?, serde_json::from_slice(second).ok()?))
}

/// Applies a patch (second line) of every type to a document (first line). Applying a merge patch again changes
/// nothing.
pub fn patches(data: &[u8]) {
    let Some((document, patch)) = pair(data) else { return };
    let mut merged = document.clone();
    merge_patch(&mut merged, &patch);
    let mut again = merged.clone();
    merge_patch(&mut again, &patch);
    assert_eq!(again, merged);
    // The patch may be refused.
    let _ = json_patch(&document, &patch);
    let _ = strategic_patch(&document, &patch, None);
    let schema = SCHEMAS.of(&GroupKind::new("apps", "Deployment"));
    let _ = strategic_patch(&document, &patch, schema);
}

/// Defines a kind with a schema (first line) and validates an object (second line). Setting defaults again changes
/// nothing.
pub fn schemas(data: &[u8]) {
    let Some((schema, object)) = pair(data) else { return };
    let version = json!({ "name": "v1", "served": true, "storage": true,
        "schema": { "openAPIV3Schema": schema } });
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "tools.example.com" },
        "spec": { "group": "example.com", "scope": "Namespaced",
            "names": { "plural": "tools", "kind": "Tool" }, "versions": [version] },
    });
    let Ok(definition) = Object::from_value(definition) else { return };
    if !schema_faults(&definition).is_empty() {
        return;
    }
    let (Ok(info), Ok(mut object)) = (define(&definition), Object::from_value(object)) else {
        return;
    };
    info.fill(&mut object);
    let filled = object.clone();
    info.fill(&mut object);
    assert_eq!(object, filled);
    let _ = info.faults(&object, Some(&filled));
}

/// Reads a file of manifests. Every object in it survives a round trip through JSON.
pub fn manifests(data: &[u8]) {
    let Ok(text) = manifest::text("file.yaml", data) else { return };
    for document in manifest::parse("file.yaml", &text) {
        match document {
            // A list would be split into its items.
            Ok(document) if document.object.kind.ends_with("List") => {}
            Ok(document) => {
                let text = json!(document.object).to_string();
                let again = manifest::parse("file.json", &text).pop().expect("one object");
                assert_eq!(again.expect("it was read before").object, document.object);
            }
            Err(error) => assert!(!error.to_string().is_empty()),
        }
    }
}

/// Reads an object in Kubernetes' protobuf format.
pub fn protobuf(data: &[u8]) {
    for prefix in [&b""[..], b"k8s\0"] {
        if let Ok(object) = protobuf::object(&[prefix, data].concat()) {
            assert!(object["kind"].is_string() && object["apiVersion"].is_string());
        }
    }
}

/// Decodes SPDY frames: the result does not depend on how the bytes are split.
pub fn spdy(data: &[u8]) {
    streams::fuzz::spdy(data);
}

/// Decodes WebSocket messages of remote commands, in each protocol version.
pub fn websocket(data: &[u8]) {
    streams::fuzz::websocket(data);
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::fuzz::feed;

    /// Pieces of JSON, and of Kubernetes' patches and objects.
    const JSON: &[&str] = &[
        "null",
        "true",
        "-1",
        "1e999",
        "9223372036854775808",
        "\"\"",
        "{}",
        "[]",
        "{\"a\":",
        ",",
        "\"$patch\":\"replace\"",
        "\"$patch\":\"delete\"",
        "\"$retainKeys\":[\"a\"]",
        "\"$setElementOrder/containers\":[{\"name\":\"a\"}]",
        "\"$deleteFromPrimitiveList/finalizers\":[\"a\"]",
        "\"name\":\"a\"",
        "\"metadata\":",
        "\"op\":\"copy\"",
        "\"op\":\"move\"",
        "\"path\":\"/a/-\"",
        "\"from\":\"\"",
        "~1",
        "\\u0000",
        "\\ud800",
    ];

    #[test]
    fn requests_are_answered_without_a_runtime() {
        let maps = "/api/v1/namespaces/default/configmaps";
        let of = |text: String| answer(text.as_bytes());
        assert_eq!(of(format!("GET {maps}?watch=1")), Some(200));
        assert_eq!(of(format!("POST {maps}\n\n{{\"metadata\":{{\"name\":\"b\"}}}}")), Some(201));
        assert_eq!(of(format!("GET {maps}/b")), Some(200));
        assert_eq!(of(format!("DELETE {maps}/none")), Some(404));
    }

    #[test]
    fn fuzzed_requests_keep_the_invariants() {
        let words = [
            JSON,
            &[
                "GET ",
                "PUT ",
                "PATCH ",
                "POST ",
                "DELETE ",
                "HEAD ",
                "/api/v1/namespaces/default/configmaps",
                "/a",
                "/apis/apps/v1/deployments",
                "?watch=1",
                "&limit=1",
                "&continue=",
                "&resourceVersion=1",
                "&dryRun=All",
                "&fieldManager=m&force=true",
                "&sendInitialEvents=true",
                "%00",
                "%2F",
                "/status",
                "/scale",
                "content-type: application/apply-patch+yaml\n",
                "content-type: application/json-patch+json\n",
                "content-type: application/strategic-merge-patch+json\n",
                "accept: application/json;as=Table;v=v1;g=meta.k8s.io\n",
            ],
        ]
        .concat();
        feed("request", 3000, &words, request);
    }

    #[test]
    fn fuzzed_selectors_keep_the_invariants() {
        let words = [
            " in ",
            " notin ",
            "(a,b)",
            "()",
            "!",
            "==",
            "!=",
            "=",
            ",",
            "a/b",
            "labelSelector=",
            "&fieldSelector=",
            "%2C",
        ];
        feed("selector", 20_000, &words, selectors);
    }

    #[test]
    fn fuzzed_patches_keep_the_invariants() {
        feed("patch", 20_000, JSON, patches);
    }

    #[test]
    fn fuzzed_schemas_keep_the_invariants() {
        let words = [
            JSON,
            &[
                "\"type\":\"object\"",
                "\"properties\":",
                "\"items\":",
                "\"default\":",
                "\"pattern\":\"(a|b)*$\"",
                "\"maximum\":1",
                "\"x-kubernetes-validations\":[{\"rule\":\"self.a > 1\"}]",
                "\"additionalProperties\":",
                "\"enum\":[1]",
                "\"x-kubernetes-preserve-unknown-fields\":true",
                "\"nullable\":true",
                "\"format\":\"date-time\"",
            ],
        ]
        .concat();
        feed("schema", 2000, &words, schemas);
    }

    #[test]
    fn fuzzed_manifests_keep_the_invariants() {
        let words = [
            "---\n",
            "...\n",
            "\r\n",
            "\t",
            "&a ",
            "*a",
            "<<: *a",
            "|-\n",
            ">\n",
            "- ",
            "? ",
            ": ",
            "#",
            "'",
            "\"",
            "!!binary ",
            "\u{feff}",
            "\u{a0}",
            "%YAML 1.2\n",
            "{",
            "}",
        ];
        feed("manifest", 5000, &words, manifests);
    }

    #[test]
    fn fuzzed_protobuf_keeps_the_invariants() {
        feed("protobuf", 20_000, &["k8s\0", "\u{1}", "\n\u{2}v1", "\u{12}\u{3}Pod"], protobuf);
    }

    #[test]
    fn fuzzed_stream_frames_keep_the_invariants() {
        feed("spdy", 20_000, &[], spdy);
        feed("websocket", 20_000, &["0", "4", "{\"Width\":1,\"Height\":1}", "="], websocket);
    }
}
