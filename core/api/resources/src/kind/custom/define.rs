//! Reads CustomResourceDefinitions.

use super::validate::Limits;
use super::{CustomKind, CustomVersion, PathColumn};
use crate::schema::{METADATA, REFERENCE};
use crate::{FieldError, KindInfo, Object, ScalePaths};
use serde_json::{Map, Value, json};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The kind that a CustomResourceDefinition defines.
///
/// # Errors
/// The first field that is missing or invalid.
pub fn define(definition: &Object) -> Result<KindInfo, FieldError> {
    let text = |pointer: &str| {
        let found = definition.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        if !found.is_empty() {
            return Ok(found.to_owned());
        }
        let path = pointer.trim_start_matches('/').replace('/', ".");
        Err(FieldError::required(path, "must be set"))
    };
    let version = stored_version(definition)?;
    let (group, plural, kind) =
        (text("/spec/group")?, text("/spec/names/plural")?, text("/spec/names/kind")?);
    let schema = schema(version, &group, &kind);
    let is_webhook = definition.pointer("/spec/conversion/strategy") == Some(&json!("Webhook"));
    let conversion = definition.pointer("/spec/conversion/webhook").filter(|_| is_webhook).cloned();
    let mut custom = CustomKind {
        selectable: selectable(version),
        versions: further_versions(definition, &group, &kind),
        conversion,
        is_multiversion: versions(definition).count() > 1,
        deprecations: deprecations(definition, &group, &kind),
        is_defined: true,
        singular: text("/spec/names/singular").ok(),
        list_kind: text("/spec/names/listKind").ok(),
        limits: limits(version),
        ..CustomKind::new(schema, columns(version))
    };
    let info = KindInfo {
        group,
        version: string(version, "name"),
        kind,
        plural,
        short_names: texts(definition, "/spec/names/shortNames"),
        namespaced: text("/spec/scope")? == "Namespaced",
        status: version.pointer("/subresources/status").is_some(),
        categories: texts(definition, "/spec/names/categories"),
        scale: scale(version),
        ..KindInfo::plain()
    };
    for other in custom.versions.iter().filter(|_| !is_webhook) {
        let own = CustomKind {
            is_defined: true,
            limits: custom.limits.clone(),
            ..CustomKind::new(other.schema.clone(), Vec::new())
        };
        let own = KindInfo { custom: Some(Arc::new(own)), ..info.clone() };
        custom.further.insert(format!("{}/{}", info.group, other.name), own);
    }
    Ok(KindInfo { custom: Some(Arc::new(custom)), ..info })
}

fn versions(definition: &Object) -> impl Iterator<Item = &Value> {
    definition.pointer("/spec/versions").and_then(Value::as_array).into_iter().flatten()
}

/// The text in a field; empty if there is none.
fn string(parent: &Value, name: &str) -> String {
    parent[name].as_str().unwrap_or_default().to_owned()
}

fn flag(version: &Value, name: &str) -> bool {
    version.get(name) == Some(&Value::Bool(true))
}

/// The versions in which the kind is served besides the stored one.
fn further_versions(definition: &Object, group: &str, kind: &str) -> Vec<CustomVersion> {
    versions(definition)
        .filter(|version| flag(version, "served") && !flag(version, "storage"))
        .map(|version| CustomVersion {
            name: string(version, "name"),
            schema: schema(version, group, kind),
            selectable: selectable(version),
        })
        .collect()
}

fn deprecations(definition: &Object, group: &str, kind: &str) -> BTreeMap<String, String> {
    let text = |version, name| Some(string(version, name)).filter(|text| !text.is_empty());
    versions(definition)
        .filter(|version| flag(version, "deprecated"))
        .filter_map(|version| {
            let name = text(version, "name")?;
            let usual = || format!("{group}/{name} {kind} is deprecated");
            let warning = text(version, "deprecationWarning").unwrap_or_else(usual);
            Some((name, warning))
        })
        .collect()
}

fn stored_version(definition: &Object) -> Result<&Value, FieldError> {
    let mut stored = versions(definition).filter(|version| flag(version, "storage"));
    match (stored.next(), stored.next()) {
        (Some(version), None) => Ok(version),
        _ => Err(FieldError::invalid(
            "spec.versions",
            "must have exactly one version marked as storage version",
        )),
    }
}

fn texts(definition: &Object, pointer: &str) -> Vec<String> {
    let items = definition.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
    items.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// The schema of a version. Without one everything is allowed.
fn schema(version: &Value, group: &str, kind: &str) -> Value {
    let schema = version.pointer("/schema/openAPIV3Schema").cloned().unwrap_or_else(open);
    complete(schema, group, &string(version, "name"), kind)
}

/// The schema that allows every object.
pub(super) fn open() -> Value {
    json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// Adds the fields that all objects have to a schema.
pub(super) fn complete(mut schema: Value, group: &str, version: &str, kind: &str) -> Value {
    if let Some(fields) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        common(fields);
    }
    if let Some(fields) = schema.as_object_mut() {
        let kind = json!([{ "group": group, "version": version, "kind": kind }]);
        fields.insert("x-kubernetes-group-version-kind".to_owned(), kind);
    }
    schema
}

fn common(fields: &mut Map<String, Value>) {
    let text = json!({ "type": "string" });
    fields.entry("apiVersion").or_insert_with(|| text.clone());
    fields.entry("kind").or_insert(text);
    // A definition can restrict metadata, but not add fields to it.
    fields.insert("metadata".to_owned(), json!({ "$ref": format!("{REFERENCE}{METADATA}") }));
}

fn columns(version: &Value) -> Vec<PathColumn> {
    let own = version.get("additionalPrinterColumns").and_then(Value::as_array);
    let column = |column: &Value| PathColumn {
        name: string(column, "name"),
        kind: string(column, "type"),
        format: string(column, "format"),
        description: string(column, "description"),
        priority: column.get("priority").and_then(Value::as_i64).unwrap_or(0),
        path: string(column, "jsonPath"),
    };
    let mut columns = vec![PathColumn::name()];
    match own {
        Some(own) if !own.is_empty() => columns.extend(own.iter().map(column)),
        _ => columns.push(PathColumn::age()),
    }
    columns
}

fn selectable(version: &Value) -> Vec<String> {
    let fields = version.get("selectableFields").and_then(Value::as_array).into_iter().flatten();
    let paths = fields.filter_map(|field| field.get("jsonPath").and_then(Value::as_str));
    paths.map(|path| path.trim_start_matches('.').to_owned()).collect()
}

fn limits(version: &Value) -> Limits {
    let name = version.pointer("/schema/openAPIV3Schema/properties/metadata/properties/name");
    let scale = &version["subresources"]["scale"];
    let paths = ["specReplicasPath", "statusReplicasPath"].into_iter();
    let replicas =
        paths.filter_map(|name| scale[name].as_str()).filter(|path| path.starts_with('.'));
    Limits { name: name.cloned(), replicas: replicas.map(str::to_owned).collect() }
}

fn scale(version: &Value) -> Option<ScalePaths> {
    let scale = version.pointer("/subresources/scale")?;
    let pointer = |name: &str| Cow::Owned(string(scale, name).replace('.', "/"));
    Some(ScalePaths {
        spec_replicas: pointer("specReplicasPath"),
        status_replicas: pointer("statusReplicasPath"),
        selector: pointer("labelSelectorPath"),
    })
}
