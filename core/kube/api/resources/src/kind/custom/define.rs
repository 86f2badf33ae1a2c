//! Reads CustomResourceDefinitions.

use super::validate::Limits;
use super::{CustomKind, CustomVersion, PathColumn, version_rank};
use crate::schema::{METADATA, REFERENCE};
use crate::{FieldError, KindInfo, Object, ScalePaths};
use serde_json::{Map, Value, json};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

const COLUMN_DESCRIPTION: &str = "Custom resource definition column (in JSONPath format)";

/// The kind that a CustomResourceDefinition defines.
///
/// # Errors
/// The first field that is missing or invalid.
pub fn define(definition: &Object) -> Result<KindInfo, FieldError> {
    let (info, mut custom) = define_version(definition, stored_version(definition)?)?;
    for version in versions(definition).filter(|version| !flag(version, "storage")) {
        let (other, own) = define_version(definition, version)?;
        let name = other.version.clone();
        if own.is_served {
            custom.versions.push(CustomVersion {
                name: name.clone(),
                schema: own.schema.clone(),
                selectable: own.selectable.clone(),
            });
        }
        custom.further.insert(name, Arc::new(KindInfo { custom: Some(Arc::new(own)), ..other }));
    }
    custom.deprecations = deprecations(definition, &info.group, &info.kind);
    Ok(KindInfo { custom: Some(Arc::new(custom)), ..info })
}

fn define_version(
    definition: &Object,
    version: &Value,
) -> Result<(KindInfo, CustomKind), FieldError> {
    let text = |pointer: &str| {
        let found = definition.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        if !found.is_empty() {
            return Ok(found.to_owned());
        }
        let path = pointer.trim_start_matches('/').replace('/', ".");
        Err(FieldError::required(path, "must be set"))
    };
    let names = match is_false(definition, "NamesAccepted") {
        true => "/status/acceptedNames",
        false => "/spec/names",
    };
    let name = |field: &str| text(&format!("{names}/{field}"));
    let info = KindInfo {
        group: text("/spec/group")?,
        version: string(version, "name"),
        plural: name("plural")?,
        kind: name("kind")?,
        short_names: texts(definition, &format!("{names}/shortNames")),
        namespaced: text("/spec/scope")? == "Namespaced",
        status: version.pointer("/subresources/status").is_some(),
        categories: texts(definition, "/spec/names/categories"),
        scale: scale(version),
        ..KindInfo::plain()
    };
    let conversion =
        definition.pointer("/spec/conversion").filter(|it| it["strategy"] == "Webhook");
    let custom = CustomKind {
        selectable: selectable(version),
        conversion: conversion.and_then(|it| it.get("webhook")).cloned(),
        is_multiversion: versions(definition).nth(1).is_some(),
        is_defined: true,
        is_served: flag(version, "served"),
        singular: name("singular").ok(),
        list_kind: name("listKind").ok(),
        limits: limits(version),
        ..CustomKind::new(schema(version, &info.group, &info.kind), columns(version))
    };
    Ok((info, custom))
}

/// Whether a definition has this condition with the status `False`.
pub(super) fn is_false(definition: &Object, condition: &str) -> bool {
    let all = definition.pointer("/status/conditions").and_then(Value::as_array);
    all.into_iter().flatten().any(|it| it["type"] == condition && it["status"] == "False")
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

fn deprecations(definition: &Object, group: &str, kind: &str) -> BTreeMap<String, String> {
    let text = |version, name| Some(string(version, name)).filter(|text| !text.is_empty());
    let current = versions(definition).filter(|it| flag(it, "served") && !flag(it, "deprecated"));
    let newest =
        current.map(|version| string(version, "name")).max_by_key(|name| version_rank(name));
    versions(definition)
        .filter(|version| flag(version, "deprecated"))
        .filter_map(|version| {
            let name = text(version, "name")?;
            let usual = || match &newest {
                Some(newest) if version_rank(newest) > version_rank(&name) => {
                    format!("{group}/{name} {kind} is deprecated; use {group}/{newest} {kind}")
                }
                _ => format!("{group}/{name} {kind} is deprecated"),
            };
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
        description: match column["description"].as_str() {
            None | Some("") => format!("{COLUMN_DESCRIPTION}: {}", string(column, "jsonPath")),
            Some(text) => text.to_owned(),
        },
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
    let metadata = &version["schema"]["openAPIV3Schema"]["properties"]["metadata"]["properties"];
    let scale = &version["subresources"]["scale"];
    let paths = ["specReplicasPath", "statusReplicasPath"].into_iter();
    let replicas =
        paths.filter_map(|name| scale[name].as_str()).filter(|path| path.starts_with('.'));
    Limits { metadata: metadata.clone(), replicas: replicas.map(str::to_owned).collect() }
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
