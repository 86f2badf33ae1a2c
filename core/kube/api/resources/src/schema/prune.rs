//! Removes unknown fields, and those without a value.

use super::Schema;
use crate::field::Path;
use serde_json::{Map, Value};

/// The most unknown fields that are reported, as in Kubernetes. All are removed.
const MAX_UNKNOWN: usize = 100;

/// Removes every field that is null, at any depth. Items of lists stay.
pub fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// Removes every field that is not in the schema, and returns the paths of the first hundred. An object whose
/// schema names no fields at all may have any.
pub fn prune(schema: Schema<'_>, value: &mut Value) -> Vec<String> {
    let mut unknown = Vec::new();
    walk(schema, value, &Path::Root(""), false, &mut unknown);
    unknown
}

/// Like [`prune`], by the rule of CustomResourceDefinitions: an object whose schema names no fields has none, unless
/// it preserves unknown ones.
pub fn prune_structural(schema: Schema<'_>, value: &mut Value) -> Vec<String> {
    let mut unknown = Vec::new();
    walk(schema, value, &Path::Root(""), true, &mut unknown);
    unknown
}

/// The metadata of an embedded object has no empty fields, as that of a stored one.
fn drop_empty(metadata: &mut Value) {
    let is_empty = |name: &str, value: &Value| match name {
        _ if value.is_null() => true,
        "annotations" | "labels" => value.as_object().is_some_and(Map::is_empty),
        "finalizers" | "managedFields" | "ownerReferences" => {
            value.as_array().is_some_and(Vec::is_empty)
        }
        _ => value.as_str() == Some(""),
    };
    if let Value::Object(fields) = metadata {
        fields.retain(|name, value| !is_empty(name, value));
    }
}

fn walk(
    schema: Schema<'_>,
    value: &mut Value,
    path: &Path<'_>,
    is_structural: bool,
    unknown: &mut Vec<String>,
) {
    match value {
        Value::Object(fields) => {
            let is_closed = is_structural && schema.type_name() == Some("object");
            let open = if is_closed { schema.preserves_unknown_fields() } else { schema.is_open() };
            fields.retain(|name, value| {
                match schema.field(name) {
                    Some(_) if !value.is_object() && !value.is_array() => {}
                    Some(inner) => {
                        let is_metadata = name == "metadata" && schema.is_resource();
                        if is_metadata && !matches!(path, Path::Root(_)) {
                            drop_empty(value);
                        }
                        let path = Path::Field(path, name);
                        walk(inner, value, &path, is_structural && !is_metadata, unknown);
                    }
                    None if open || schema.declares(name) => {}
                    None => {
                        if unknown.len() < MAX_UNKNOWN {
                            unknown.push(Path::Field(path, name).to_string());
                        }
                        return false;
                    }
                }
                true
            });
        }
        Value::Array(items) => {
            let is_structural = is_structural && !schema.preserves_unknown_fields();
            let Some(schema) = schema.item() else { return };
            for (index, item) in items.iter_mut().enumerate() {
                walk(schema, item, &Path::Item(path, index), is_structural, unknown);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::{METADATA, Schemas};
    use serde_json::json;

    #[test]
    fn a_definition_keeps_only_what_it_names_preserves_or_embeds() {
        let mut schemas = Schemas::new();
        schemas.add(METADATA, json!({ "properties": { "name": {}, "uid": {} } }));
        let fields = json!({ "closed": { "type": "object" },
            "open": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
            "inner": { "type": "object", "x-kubernetes-embedded-resource": true } });
        schemas.add("Box", json!({ "type": "object", "properties": fields }));
        let mut value = json!({ "closed": { "a": 1 }, "open": { "a": 1 },
            "inner": { "kind": "A", "metadata": { "name": "a", "uid": "", "nme": "b" } } });
        let unknown = prune_structural(schemas.named("Box").unwrap(), &mut value);
        assert_eq!(unknown, ["closed.a", "inner.metadata.nme"]);
        let inner = json!({ "kind": "A", "metadata": { "name": "a" } });
        assert_eq!(value, json!({ "closed": {}, "open": { "a": 1 }, "inner": inner }));
    }
}
