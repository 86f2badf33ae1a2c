//! Invalid objects of every kind, generated from the schemas: each value of a wrong type is rejected, and
//! nothing is written.

use crate::client::Client;
use quorate_resources::KindInfo;
use quorate_resources::schema::{REFERENCE, Schemas};
use serde_json::{Value, json};

/// The depth up to which fields are tested.
const DEPTH: usize = 4;

fn resolved<'s>(schemas: &'s Schemas, node: &'s Value) -> &'s Value {
    let reference = node.get("$ref").or_else(|| node.pointer("/allOf/0/$ref"));
    let name = reference.and_then(Value::as_str).and_then(|path| path.strip_prefix(REFERENCE));
    name.and_then(|name| schemas.components().get(name)).map_or(node, |schema| schema)
}

/// A value of another type than the schema's; `None` if any type is allowed.
fn wrong(node: &Value) -> Option<Value> {
    if node.get("x-kubernetes-int-or-string").is_some() {
        return Some(json!([]));
    }
    match node.get("type")?.as_str()? {
        "string" => Some(json!({ "a": 1 })),
        "integer" | "number" | "boolean" | "array" => Some(json!("wrong")),
        "object" => Some(json!(7)),
        _ => None,
    }
}

/// Values in which the field, or one part of it, has a wrong type.
fn mistyped(schemas: &Schemas, node: &Value, depth: usize) -> Vec<Value> {
    let node = resolved(schemas, node);
    let mut found: Vec<Value> = wrong(node).into_iter().collect();
    if depth == 0 {
        return found;
    }
    for (name, field) in node.get("properties").and_then(Value::as_object).into_iter().flatten() {
        // Kubernetes keeps any JSON value there.
        if name == "fieldsV1" {
            continue;
        }
        found.extend(
            mistyped(schemas, field, depth - 1).into_iter().map(|it| json!({ (name): it })),
        );
    }
    if let Some(items) = node.get("items") {
        found.extend(mistyped(schemas, items, depth - 1).into_iter().map(|item| json!([item])));
    }
    found
}

pub(crate) fn path(info: &KindInfo) -> String {
    let group = match info.group.as_str() {
        "" => format!("/api/{}", info.version),
        group => format!("/apis/{group}/{}", info.version),
    };
    let space = if info.namespaced { "/namespaces/default" } else { "" };
    format!("{group}{space}/{}", info.plural)
}

#[tokio::test]
async fn mistyped_fields_are_rejected_for_every_kind() {
    let (_world, mut client) = Client::with_world().await;
    let schemas = quorate_kinds::schemas();
    let (mut count, mut accepted) = (0, Vec::new());
    for info in quorate_kinds::registry().kinds() {
        let root =
            schemas.components().get(schemas.root_name(&info.group_kind()).unwrap()).unwrap();
        let fields = root["properties"].as_object().unwrap().iter();
        // Status is ignored when an object is created, and metadata has a test of its own.
        let own = fields.filter(|(name, _)| {
            !matches!(name.as_str(), "apiVersion" | "kind" | "metadata" | "status")
                // Any JSON value is allowed there.
                && (info.kind.as_str(), name.as_str()) != ("ControllerRevision", "data")
        });
        for (name, field) in own {
            for value in mistyped(&schemas, field, DEPTH) {
                let mut object = json!({ "metadata": { "name": "mistyped" } });
                object[name] = value;
                let text = object.to_string();
                let (code, status) = client.post(&path(info), object).await;
                count += 1;
                if !matches!(code, 400 | 422) || status["kind"] != "Status" {
                    accepted.push(format!("{} {text}: {code}", info.kind));
                }
            }
        }
        let one = format!("{}/mistyped", path(info));
        if client.get(&one).await.0 != 404 {
            accepted.push(format!("{} left a trace", info.kind));
        }
    }
    println!("{count} mistyped objects of {} kinds", quorate_kinds::registry().kinds().count());
    assert!(accepted.is_empty(), "{} accepted:\n{}", accepted.len(), accepted.join("\n"));
    assert!(count > 1000, "{count}");
}

#[tokio::test]
async fn names_labels_and_annotations_are_checked_for_every_kind() {
    let (_world, mut client) = Client::with_world().await;
    let cases = [
        (json!({ "name": "a/b" }), "metadata.name"),
        (json!({ "name": "" }), "metadata.name"),
        (json!({ "name": "a", "labels": { "a b": "c" } }), "metadata.labels"),
        (json!({ "name": "a", "labels": { "a": "b c" } }), "metadata.labels"),
        (json!({ "name": "a", "annotations": { "a b": "c" } }), "metadata.annotations"),
        (json!({ "name": "a", "finalizers": ["no finalizer"] }), "metadata.finalizers"),
    ];
    for info in quorate_kinds::registry().kinds() {
        for (metadata, field) in &cases {
            // As in Kubernetes, the server names such an object.
            if info.kind == "LimitRange" && metadata["name"] == "" {
                continue;
            }
            let object = json!({ "metadata": metadata });
            let (code, status) = client.post(&path(info), object).await;
            assert!(matches!(code, 400 | 422), "{} {metadata}: {code} {status}", info.kind);
            let causes = status["details"]["causes"].as_array().cloned().unwrap_or_default();
            let named = causes.iter().any(|it| it["field"].as_str().unwrap().starts_with(field));
            // A kind that requires more than a name may report that first.
            assert!(named || code == 400, "{} {metadata}: {status}", info.kind);
        }
    }
}
