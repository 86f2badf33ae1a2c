//! The most deeply nested input that the API accepts fits into half of a default stack.
//!
//! This workspace optimizes some crates even in debug builds. `.ci/release-check stacks` runs these tests without that, as an
//! application compiles them.

use crate::client::{APPLY, Client, DEFINITIONS, JSON, MAPS, assert_refused};
use crate::definitions::sites;
use crate::world::World;
use http_body_util::BodyExt;
use quorate_test_support::with_small_stacks;
use serde_json::{Value, json};

const DEFINITION: &str =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/sites.example.com";
const SITES: &str = "/apis/example.com/v1/sites";
const SITE: &str = "/apis/example.com/v1/sites/a";
const APPLIED_SITE: &str = "/apis/example.com/v1/sites/a?fieldManager=test&force=true";
const TOO_DEEP: &str = "must not be nested more than 80";

type Wrap = fn(Value) -> Value;

fn nest(levels: usize, innermost: Value, wrap: Wrap) -> Value {
    (0..levels).fold(innermost, |inner, _| wrap(inner))
}

fn nest_text(levels: usize, open: &str, innermost: &str, close: &str) -> String {
    format!("{}{innermost}{}", open.repeat(levels), close.repeat(levels))
}

fn in_map(inner: Value) -> Value {
    json!({ "a": inner })
}

fn in_list(inner: Value) -> Value {
    json!([inner])
}

fn map_of(schema: Value) -> Value {
    json!({ "type": "object", "additionalProperties": schema })
}

fn definition(spec: Value) -> Value {
    sites(json!({ "type": "object", "properties": { "spec": spec } }))
}

fn site(spec: Value) -> Value {
    json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": { "name": "a" }, "spec": spec })
}

#[track_caller]
fn assert_accepted((code, answer): (u16, Value)) {
    assert!((200..300).contains(&code), "{answer}");
}

/// A server with a kind whose `spec` has this schema.
async fn define(spec: Value) -> (World, Client) {
    let (world, mut client) = Client::with_world().await;
    client.create(DEFINITIONS, definition(spec)).await;
    (world, client)
}

/// Creates an object, changes it in each way, and reads it and its schema.
async fn write_and_read(client: &mut Client, spec: impl Fn(&str) -> Value) {
    client.create(SITES, site(spec("a"))).await;
    assert_accepted(client.patch(SITE, site(spec("aa"))).await);
    let applied = site(spec("aaa")).to_string();
    assert_accepted(client.ask("PATCH", APPLIED_SITE, &[APPLY], applied).await);
    let patch = json!([{ "op": "replace", "path": "/spec", "value": spec("a") }]);
    let json_patch = ("content-type", "application/json-patch+json");
    assert_accepted(client.ask("PATCH", SITE, &[json_patch], patch.to_string()).await);
    let label = json!({ "metadata": { "labels": { "a": "b" } } });
    assert_accepted(client.patch(DEFINITION, label).await);
    for path in [SITES, DEFINITIONS, "/openapi/v3/apis/example.com/v1"] {
        assert_accepted(client.get(path).await);
    }
    assert_accepted(client.delete(SITE).await);
}

#[test]
fn the_deepest_schemas() {
    let cases: [(usize, Wrap, Wrap); 3] = [
        (73, map_of, in_map),
        (73, |inner| json!({ "type": "array", "items": inner }), in_list),
        (36, |inner| json!({ "type": "object", "properties": { "a": inner } }), in_map),
    ];
    with_small_stacks(async {
        for (levels, wrap_schema, wrap_value) in cases {
            let schema = nest(levels, json!({ "type": "string" }), wrap_schema);
            let (_world, mut client) = define(schema.clone()).await;
            write_and_read(&mut client, |text| nest(levels, json!(text), wrap_value)).await;
            let deeper = definition(wrap_schema(schema));
            assert_refused(client.patch(DEFINITION, deeper).await, 422, TOO_DEEP);
        }
    });
}

/// JSON is parsed up to 127 levels, which is more than is stored.
#[test]
fn the_deepest_json() {
    with_small_stacks(async {
        let (_world, mut client) =
            define(json!({ "x-kubernetes-preserve-unknown-fields": true })).await;
        for wrap in [in_map, in_list] {
            write_and_read(&mut client, |text| nest(80, json!(text), wrap)).await;
            for levels in [81, 126] {
                let deeper = site(nest(levels, json!("a"), wrap));
                assert_refused(client.post(SITES, deeper).await, 422, TOO_DEEP);
            }
        }
        let deeper = definition(nest(119, json!({ "type": "string" }), map_of));
        assert_refused(client.post(DEFINITIONS, deeper).await, 422, TOO_DEEP);
        assert_eq!(client.ask("POST", MAPS, &[JSON], "[".repeat(100_000)).await.0, 400);
    });
}

#[test]
fn the_deepest_yaml() {
    with_small_stacks(async {
        let (_world, mut client) =
            define(json!({ "x-kubernetes-preserve-unknown-fields": true })).await;
        for (open, close) in [("{a: ", "}"), ("[", "]")] {
            let yaml = |levels| {
                let spec = nest_text(levels, open, "a", close);
                format!(
                    "apiVersion: example.com/v1\nkind: Site\nmetadata:\n  name: a\nspec: {spec}"
                )
            };
            assert_accepted(client.ask("PATCH", APPLIED_SITE, &[APPLY], yaml(63)).await);
            assert_eq!(client.ask("PATCH", APPLIED_SITE, &[APPLY], yaml(64)).await.0, 400);
        }
        // Each alias nests the one before it.
        let aliases = (1..100).map(|at| {
            format!("\na{at}: &a{at} {}", nest_text(60, "[", &format!("*a{}", at - 1), "]"))
        });
        let yaml = format!("a0: &a0 a{}", aliases.collect::<String>());
        assert_eq!(client.ask("PATCH", APPLIED_SITE, &[APPLY], yaml).await.0, 400);
    });
}

#[test]
fn the_deepest_patterns_and_rules_in_a_deep_schema() {
    let pattern = nest_text(125, "(", "a", ")+");
    let matches = format!("self.matches('{pattern}')");
    let rules = [("[1].all(x, ", ")"), ("!(", ")"), ("false ? false : ", "")]
        .map(|(open, close)| json!({ "rule": nest_text(246, open, &matches, close) }));
    let text = json!({ "type": "string", "maxLength": 3, "pattern": pattern, "x-kubernetes-validations": rules });
    let list_of_one = |inner| json!({ "type": "array", "maxItems": 1, "items": inner });
    with_small_stacks(async {
        let (_world, mut client) = define(nest(71, text, list_of_one)).await;
        let spec = |text: &str| nest(71, json!(text), in_list);
        assert_eq!(client.post(SITES, site(spec("b"))).await.0, 422);
        write_and_read(&mut client, spec).await;
    });
}

#[test]
fn the_deepest_protobuf() {
    const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";
    with_small_stacks(async {
        // Each level is two messages. All of them are encoded, but only 64 are decoded.
        for (levels, expected) in [(29, 200), (30, 400), (73, 400)] {
            let schema = nest(levels, json!({ "type": "string" }), map_of);
            let (_world, mut client) = define(schema).await;
            let response = client.send("GET", DEFINITION, &[("accept", PROTOBUF)], "").await;
            assert_eq!(response.headers()["content-type"], PROTOBUF);
            let encoded = response.collect().await.unwrap().to_bytes();
            let headers = [("content-type", PROTOBUF)];
            let (code, answer) = client.ask("PUT", DEFINITION, &headers, encoded).await;
            assert_eq!(code, expected, "{levels}: {answer}");
        }
    });
}
