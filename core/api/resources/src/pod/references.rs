//! The objects in its namespace that a pod needs on its node.

use super::ephemeral_claims;
use crate::{GroupKind, Object, ObjectKey};
use serde_json::Value;
use std::collections::BTreeSet;

/// The ConfigMaps, Secrets and claims that a pod references in its environment, its volumes and its
/// image pull secrets.
#[must_use]
pub fn references(pod: &Object) -> BTreeSet<(GroupKind, ObjectKey)> {
    let Some(spec) = pod.body.get("spec") else { return BTreeSet::new() };
    let ephemeral: Vec<String> = ephemeral_claims(pod).map(|(name, _)| name).collect();
    let mut names = BTreeSet::new();
    names.extend(ephemeral.iter().map(|name| ("PersistentVolumeClaim", name.as_str())));
    collect(spec, &mut names);
    let secrets = spec.get("imagePullSecrets").and_then(Value::as_array).into_iter().flatten();
    names.extend(secrets.filter_map(|secret| Some(("Secret", name(secret)?))));
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let reference =
        |(kind, name)| (GroupKind::new("", kind), ObjectKey::namespaced(namespace, name));
    names.into_iter().map(reference).collect()
}

/// Collects references by the names of their fields, which are the same everywhere in a pod.
fn collect<'s>(value: &'s Value, names: &mut BTreeSet<(&'static str, &'s str)>) {
    match value {
        Value::Object(fields) => {
            for (field, inner) in fields {
                let kind = match field.as_str() {
                    "configMap" | "configMapRef" | "configMapKeyRef" => Some("ConfigMap"),
                    "secret" | "secretRef" | "secretKeyRef" | "nodePublishSecretRef" => {
                        Some("Secret")
                    }
                    "persistentVolumeClaim" => Some("PersistentVolumeClaim"),
                    _ => None,
                };
                names.extend(kind.and_then(|kind| Some((kind, name(inner)?))));
                collect(inner, names);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect(item, names)),
        _ => {}
    }
}

fn name(reference: &Value) -> Option<&str> {
    let name = ["name", "secretName", "claimName"].iter().find_map(|field| reference.get(field));
    name?.as_str().filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn all_objects_that_a_pod_needs_are_found_wherever_they_are_named() {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "web", "namespace": "shop" },
            "spec": {
                "imagePullSecrets": [{ "name": "pull" }],
                "volumes": [
                    { "name": "a", "configMap": { "name": "files" } },
                    { "name": "b", "secret": { "secretName": "keys" } },
                    { "name": "c", "projected": { "sources": [{ "secret": { "name": "more" } }] } },
                    { "name": "d", "emptyDir": {} },
                    { "name": "e", "persistentVolumeClaim": { "claimName": "data" } },
                    { "name": "f", "ephemeral": { "volumeClaimTemplate": {} } },
                ],
                "initContainers": [{ "name": "i", "envFrom": [{ "secretRef": { "name": "env" } }] }],
                "containers": [{ "name": "m", "env": [
                    { "name": "A", "value": "secret" },
                    { "name": "B", "valueFrom": { "configMapKeyRef": { "name": "one", "key": "k" } } },
                ] }],
            },
        });
        let named = references(&Object::from_value(pod).unwrap());
        let names: Vec<String> =
            named.iter().map(|(kind, key)| format!("{} {key}", kind.kind)).collect();
        assert_eq!(
            names,
            [
                "ConfigMap shop/files",
                "ConfigMap shop/one",
                "PersistentVolumeClaim shop/data",
                "PersistentVolumeClaim shop/web-f",
                "Secret shop/env",
                "Secret shop/keys",
                "Secret shop/more",
                "Secret shop/pull",
            ]
        );
    }
}
