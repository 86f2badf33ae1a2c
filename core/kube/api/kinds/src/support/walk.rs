//! Finds the fields of an object that do not do what their documentation says.

use super::table::{Effect, TYPES, short};
use crate::warning_list::Warnings;
use quorate_resources::Object;
use quorate_resources::field::Path;
use quorate_resources::schema::{REFERENCE, Schemas};
use serde_json::{Map, Value};

/// A warning for every field of an object that has no effect, or that its node will reject.
pub(crate) fn warnings(schemas: &Schemas, object: &Object) -> Vec<String> {
    let mut walk = Walk { schemas, found: Warnings::default() };
    if let Some(root) = schemas.root_name(&object.group_kind()) {
        walk.fields(root, &object.body, &Path::Root(""));
    }
    walk.found.into_vec()
}

struct Walk<'s> {
    schemas: &'s Schemas,
    found: Warnings,
}

impl Walk<'_> {
    fn fields(&mut self, schema: &str, fields: &Map<String, Value>, path: &Path<'_>) {
        let schemas = self.schemas;
        let node = schemas.components().get(schema);
        let (Some(known), Some(node)) = (TYPES.get(short(schema)), node) else { return };
        for (name, value) in fields {
            let path = Path::Field(path, name);
            let remark = known.remarks.get(name.as_str());
            if let Some(remark) = remark.filter(|remark| remark.warns_of(value)) {
                let what = if remark.effect == Effect::Refused {
                    "not supported"
                } else {
                    "accepted without effect"
                };
                self.found.push(format!("{path}: {what}: {}", remark.instead));
            } else if (value.is_object() || value.is_array())
                && let Some(node) = node["properties"].get(name)
                && (known.done.contains(name.as_str()) || remark.is_some())
            {
                self.value(node, value, &path);
            }
        }
    }

    fn value(&mut self, node: &Value, value: &Value, path: &Path<'_>) {
        match (reference(node), value) {
            (Some(schema), Value::Object(fields)) => self.fields(schema, fields, path),
            (None, Value::Object(fields)) => {
                let Some(entry) = node.get("additionalProperties") else { return };
                for (name, value) in fields {
                    self.value(entry, value, &Path::Field(path, name));
                }
            }
            (_, Value::Array(items)) => {
                let Some(item) = node.get("items") else { return };
                for (index, value) in items.iter().enumerate() {
                    self.value(item, value, &Path::Item(path, index));
                }
            }
            _ => {}
        }
    }
}

/// The schema that a part of another one refers to.
pub(super) fn reference(node: &Value) -> Option<&str> {
    let path = node.get("$ref").or_else(|| node.get("allOf")?.get(0)?.get("$ref"))?;
    path.as_str()?.strip_prefix(REFERENCE)
}
