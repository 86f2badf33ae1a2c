//! Adds the aggregated groups to the documents of discovery. They follow the local ones, so that they never take over
//! a name such as `pods`. Pure.

use super::backend::{Backend, Documents};
use bytes::Bytes;
use quorate_kinds::k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResource;
use quorate_types::ContextError;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Reads the resources in a server's `APIResourceList`.
pub(super) fn read(body: &[u8]) -> Result<Vec<APIResource>, ContextError> {
    let invalid = |reason: &str| {
        ContextError::new(format!("the response is no APIResourceList: {reason:.200}"))
    };
    let malformed = |error: serde_json::Error| invalid(&error.to_string()).with_source(error);
    let list: Value = serde_json::from_slice(body).map_err(malformed)?;
    match list.get("resources") {
        Some(Value::Null) => Ok(Vec::new()),
        Some(all) => serde_json::from_value(all.clone()).map_err(malformed),
        None => Err(invalid("it has no resources")),
    }
}

/// `/apis/<group>/<version>`.
pub(super) fn resources(backend: &Backend, documents: &Documents) -> Value {
    json!({
        "kind": "APIResourceList", "apiVersion": "v1",
        "groupVersion": format!("{}/{}", backend.group, backend.version),
        "resources": documents.resources,
    })
}

/// `/apis` as an `APIGroupList`.
pub(super) fn groups(local: &[u8], backends: &[Arc<Backend>]) -> Bytes {
    let mut list: Value = serde_json::from_slice(local).unwrap_or_default();
    for backend in backends {
        let new = json!({ "name": backend.group });
        add_version(entry(&mut list["groups"], "/name", new), backend);
    }
    list.to_string().into()
}

/// `/apis/<group>`; the local document is empty if there is none.
pub(super) fn group(local: &[u8], name: &str, backends: &[Arc<Backend>]) -> Bytes {
    let new = |_| json!({ "kind": "APIGroup", "apiVersion": "v1", "name": name });
    let mut group = serde_json::from_slice(local).unwrap_or_else(new);
    for backend in backends.iter().filter(|backend| backend.group == name) {
        add_version(&mut group, backend);
    }
    group.to_string().into()
}

fn add_version(group: &mut Value, backend: &Backend) {
    let (name, version) = (&backend.group, &backend.version);
    let new = json!({ "groupVersion": format!("{name}/{version}"), "version": version });
    entry(&mut group["versions"], "/version", new);
    group["preferredVersion"] = group["versions"][0].clone();
}

/// `/apis` as an `APIGroupDiscoveryList`. The versions of servers that are not available are marked as stale.
pub(super) fn aggregated(local: &[u8], backends: &[Arc<Backend>]) -> Bytes {
    let mut list: Value = serde_json::from_slice(local).unwrap_or_default();
    for backend in backends {
        let new = json!({ "metadata": { "name": backend.group } });
        let group = entry(&mut list["items"], "/metadata/name", new);
        let version = &backend.version;
        *entry(&mut group["versions"], "/version", json!({ "version": version })) =
            match backend.documents() {
                Ok(documents) => {
                    let resources = nested(&backend.group, version, &documents.resources);
                    json!({ "version": version, "resources": resources, "freshness": "Current" })
                }
                Err(_) => json!({ "version": version, "freshness": "Stale" }),
            };
    }
    list.to_string().into()
}

/// The item of a list that has the same key as the new one, which is appended if there is none.
fn entry<'v>(list: &'v mut Value, key: &str, new: Value) -> &'v mut Value {
    let mut items = match list.take() {
        Value::Array(items) => items,
        _ => Vec::new(),
    };
    let found = items.iter().position(|item| item.pointer(key) == new.pointer(key));
    let at = found.unwrap_or(items.len());
    if found.is_none() {
        items.push(new);
    }
    *list = Value::Array(items);
    &mut list[at]
}

/// Resources with their subresources within them. A subresource may be there without its resource, as metrics are.
fn nested(group: &str, version: &str, resources: &[APIResource]) -> Vec<Value> {
    let mut all: BTreeMap<&str, (Value, Vec<Value>)> = BTreeMap::new();
    for one in resources {
        let kind = json!({
            "group": one.group.as_deref().unwrap_or(group),
            "version": one.version.as_deref().unwrap_or(version), "kind": one.kind,
        });
        let (name, part) = one.name.split_once('/').unwrap_or((&one.name, ""));
        let (resource, parts) = all.entry(name).or_insert_with(|| {
            let scope = if one.namespaced { "Namespaced" } else { "Cluster" };
            let none = json!({ "group": "", "version": "", "kind": "" });
            let new = json!({ "resource": name, "scope": scope, "responseKind": none, "singularResource": "", "verbs": [] });
            (new, Vec::new())
        });
        if !part.is_empty() {
            parts.push(json!({ "subresource": part, "responseKind": kind, "verbs": one.verbs }));
            continue;
        }
        resource["responseKind"] = kind;
        resource["singularResource"] = json!(one.singular_name);
        resource["verbs"] = json!(one.verbs);
        for (field, names) in [("shortNames", &one.short_names), ("categories", &one.categories)] {
            if let Some(names) = names {
                resource[field] = json!(names);
            }
        }
    }
    let whole = |(mut resource, parts): (Value, Vec<Value>)| {
        if !parts.is_empty() {
            resource["subresources"] = Value::Array(parts);
        }
        resource
    };
    all.into_values().map(whole).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subresources_are_nested_with_or_without_their_resource() {
        let one = |name| json!({ "name": name, "kind": "K", "namespaced": true, "verbs": ["get"] });
        let list = json!({ "resources": [one("a/status"), one("a"), one("pods/rate")] });
        let all = nested("g", "v1", &read(list.to_string().as_bytes()).unwrap());
        let summary = |it: &Value| {
            json!([
                it["resource"],
                it["responseKind"]["kind"],
                it["subresources"][0]["subresource"]
            ])
        };
        let summaries: Value = all.iter().map(summary).collect();
        assert_eq!(summaries, json!([["a", "K", "status"], ["pods", "", "rate"]]));
    }

    #[test]
    fn other_answers_are_refused() {
        for body in ["", "<html>", "[]", "{}", r#"{"resources":[{"name":7}]}"#] {
            assert!(
                read(body.as_bytes()).unwrap_err().message().contains("no APIResourceList"),
                "{body}"
            );
        }
    }
}
