//! Adds the documents of aggregated servers to OpenAPI.
//!
//! Version 3 has a document for each group, which is served as it came. Version 2 has one for all, and clients reject it
//! as a whole for one fault, so a server's part is checked first.

use super::backend::{Backend, HashedDocument};
use crate::served::openapi::gnostic;
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use serde_json::{Map, Value, json};
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

/// The extension by which clients find the schema of a kind.
const KINDS: &str = "x-kubernetes-group-version-kind";
const TYPES: [&str; 6] = ["array", "boolean", "integer", "number", "object", "string"];

/// Accepts a document of version 3.
pub(super) fn read_v3(bytes: Bytes) -> Option<HashedDocument> {
    serde_json::from_slice::<Value>(&bytes).ok()?.get("openapi")?;
    let mut hasher = DefaultHasher::new();
    hasher.write(&bytes);
    Some(HashedDocument { hash: hasher.finish(), bytes })
}

/// `/openapi/v3`.
pub(super) fn index(local: &[u8], backends: &[Arc<Backend>]) -> Bytes {
    let mut index: Value = serde_json::from_slice(local).unwrap_or_default();
    for backend in backends {
        let Some(own) = backend.documents().ok().and_then(|it| it.v3.clone()) else { continue };
        let root = backend.root();
        let url = format!("/openapi/v3{root}?hash={:016X}", own.hash);
        index["paths"][&root[1..]] = json!({ "serverRelativeURL": url });
    }
    index.to_string().into()
}

/// The definitions of a document of version 2, and its paths below a root; `None` if it is invalid. Its definitions
/// describe only kinds of its own group afterwards.
pub(super) fn read_v2(bytes: &[u8], group: &str, root: &str) -> Option<Value> {
    let mut document: Map<String, Value> = serde_json::from_slice(bytes).ok()?;
    let mut part = |name: &str| match document.remove(name) {
        Some(Value::Object(fields)) => fields,
        _ => Map::new(),
    };
    let (mut definitions, mut paths, shared) =
        (part("definitions"), part("paths"), part("parameters"));
    if !definitions.values().all(|schema| is_valid(schema, &definitions)) {
        return None;
    }
    definitions.values_mut().for_each(|schema| {
        let own = schema.get(KINDS).and_then(Value::as_array).into_iter().flatten();
        schema[KINDS] = own.filter(|kind| kind["group"] == group).cloned().collect();
    });
    paths.retain(|path, _| path.strip_prefix(root).is_some_and(|rest| rest.starts_with('/')));
    paths.values_mut().for_each(|item| confine(item, group, &shared, true));
    Some(json!({ "definitions": definitions, "paths": paths }))
}

/// Whether clients can read a schema.
fn is_valid(schema: &Value, definitions: &Map<String, Value>) -> bool {
    let Value::Object(fields) = schema else { return false };
    let valid = |schema: &Value| is_valid(schema, definitions);
    fields.iter().all(|(name, value)| match name.as_str() {
        "$ref" => {
            let name = value.as_str().and_then(|path| path.strip_prefix("#/definitions/"));
            name.is_some_and(|name| definitions.contains_key(name))
                && !fields.contains_key("properties")
        }
        "type" if value == "array" => fields.contains_key("items"),
        "type" => TYPES.iter().any(|known| value == known),
        "properties" => value.as_object().is_some_and(|all| all.values().all(valid)),
        "items" => valid(value),
        "additionalProperties" => value.is_boolean() || valid(value),
        _ => true,
    })
}

/// Replaces references to shared parameters in a path, or one of its operations, and removes claims to other groups.
fn confine(item: &mut Value, group: &str, shared: &Map<String, Value>, is_path: bool) {
    let Value::Object(fields) = item else { return };
    if fields.get(KINDS).is_some_and(|kind| kind["group"] != group) {
        fields.remove(KINDS);
    }
    for (name, value) in fields {
        match value {
            Value::Array(all) if name == "parameters" => all.retain_mut(|one| {
                let Some(path) = one["$ref"].as_str() else { return true };
                let found = shared.get(path.trim_start_matches("#/parameters/"));
                // Only what identifies it is copied, so that the document cannot grow much.
                let short = |field: &str| found?[field].as_str().filter(|text| text.len() < 64);
                *one = json!({ "name": short("name"), "in": short("in"), "type": short("type") });
                one["type"].is_string()
            }),
            operation if is_path => confine(operation, group, shared, false),
            _ => {}
        }
    }
}

/// The merged document of version 2. It is made anew only when one of its parts has changed.
#[derive(Debug, Default)]
pub(super) struct MergedV2(Mutex<Option<Merged>>);

#[derive(Clone, Debug)]
struct Merged {
    local: Bytes,
    parts: Vec<Arc<Value>>,
    json: Bytes,
    protobuf: Bytes,
}

impl MergedV2 {
    /// `/openapi/v2`. Local definitions take precedence over those of the same name.
    pub(super) fn get(&self, local: Bytes, backends: &[Arc<Backend>], is_protobuf: bool) -> Bytes {
        let parts: Vec<Arc<Value>> =
            backends.iter().filter_map(|it| it.documents().ok()?.v2.clone()).collect();
        let known = self.0.lock().clone().filter(|known| {
            let same = known.parts.iter().map(Arc::as_ptr).eq(parts.iter().map(Arc::as_ptr));
            same && known.local == local
        });
        let merged = known.unwrap_or_else(|| {
            let mut whole: Value = serde_json::from_slice(&local).unwrap_or_default();
            for (part, field) in parts.iter().flat_map(|it| [(it, "definitions"), (it, "paths")]) {
                for (name, value) in part[field].as_object().into_iter().flatten() {
                    if whole[field].get(name).is_none() {
                        whole[field][name] = value.clone();
                    }
                }
            }
            let (json, protobuf) = (whole.to_string().into(), gnostic::encode(&whole).into());
            let merged = Merged { local, parts, json, protobuf };
            *self.0.lock() = Some(merged.clone());
            merged
        });
        if is_protobuf { merged.protobuf } else { merged.json }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(document: &Value) -> Option<Value> {
        read_v2(document.to_string().as_bytes(), "a.example", "/apis/a.example/v1")
    }

    #[test]
    fn a_server_describes_only_its_own_group() {
        let (own, pod) = (json!({ "group": "a.example" }), json!({ "group": "", "kind": "Pod" }));
        let dry_run = json!({ "name": "dryRun", "in": "query", "type": "string" });
        let references = json!([{ "$ref": "#/parameters/dry" }, { "$ref": "#/parameters/none" }]);
        let found = read(&json!({
            "definitions": { "A": { KINDS: [own, pod] } }, "parameters": { "dry": dry_run },
            "paths": { "/api/v1/pods": {}, "/apis/a.example/v10/a": {},
                "/apis/a.example/v1/a": { "patch": { KINDS: pod, "parameters": references } } },
        }));
        let paths = json!({ "/apis/a.example/v1/a": { "patch": { "parameters": [dry_run] } } });
        assert_eq!(
            found,
            Some(json!({ "definitions": { "A": { KINDS: [own] } }, "paths": paths }))
        );
    }

    #[test]
    fn a_document_that_clients_would_reject_is_left_out() {
        for schema in [
            json!(7),
            json!({ "type": "array" }),
            json!({ "type": ["string", "integer"] }),
            json!({ "properties": { "a": { "items": { "$ref": "#/definitions/None" } } } }),
        ] {
            assert_eq!(read(&json!({ "definitions": { "A": schema } })), None, "{schema}");
        }
    }
}
