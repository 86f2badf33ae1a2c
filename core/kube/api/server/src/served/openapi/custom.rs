//! The published schemas of kinds that are not built in.

use quorate_resources::schema::Schemas;
use quorate_resources::{KindInfo, Registry};
use serde_json::{Value, json};

/// The schemas of the built-in kinds, and of those that are Rust types.
pub(crate) fn of_types(registry: &Registry) -> Schemas {
    let mut schemas = quorate_kinds::schemas();
    for info in registry.kinds().filter(|info| !info.is_defined()) {
        let Some(custom) = &info.custom else { continue };
        schemas.add(name(info, &info.version), described(&custom.schema, &schemas));
        schemas.root(info.group_kind(), name(info, &info.version));
        for version in &custom.versions {
            schemas.add(name(info, &version.name), described(&version.schema, &schemas));
        }
    }
    schemas
}

/// The name and the schema of a kind, if it is a version of a CustomResourceDefinition.
pub(super) fn of_definition(info: &KindInfo, built_in: &Schemas) -> Option<(String, Value)> {
    if !info.is_defined() {
        return None;
    }
    let custom = info.custom.as_ref()?;
    let mut schema = described(&custom.schema, built_in);
    if !custom.selectable.is_empty() {
        let fields = custom.selectable.iter().map(|path| json!({ "fieldPath": path }));
        schema["x-kubernetes-selectable-fields"] = fields.collect();
    }
    Some((name(info, &info.version), schema))
}

fn name(info: &KindInfo, version: &str) -> String {
    let parts: Vec<&str> = info.group.rsplit('.').chain([version, info.kind.as_str()]).collect();
    parts.join(".")
}

/// A schema whose `apiVersion`, `kind` and `metadata` are described like those of the built-in kinds.
fn described(schema: &Value, built_in: &Schemas) -> Value {
    let mut schema = schema.clone();
    let pod = built_in.components().get("io.k8s.api.core.v1.Pod");
    if let (Some(Value::Object(fields)), Some(pod)) = (schema.get_mut("properties"), pod) {
        for name in ["apiVersion", "kind", "metadata"] {
            fields.insert(name.to_owned(), pod["properties"][name].clone());
        }
    }
    schema
}
