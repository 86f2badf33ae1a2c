//! Creates pods from templates.

use quorate_resources::{Metadata, Object};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The name of a pod is also a host name of at most 63 characters, of which the random suffix takes
/// five.
const MAX_NAME_PREFIX: usize = 58;

/// A pod from the owner's template. Its name gets a random suffix.
pub(crate) fn pod(owner: &Object) -> Object {
    let mut pod = of(owner, owner.pointer("/spec/template").unwrap_or(&Value::Null));
    pod.metadata.generate_name = Some(prefix(&format!("{}-", owner.metadata.name)));
    pod
}

/// Shortens a text, so that a random suffix can follow.
pub(crate) fn prefix(text: &str) -> String {
    text.get(..MAX_NAME_PREFIX).map_or(text, |cut| cut).to_owned()
}

/// A pod from a current or former template of the owner, without a name.
pub(crate) fn of(owner: &Object, template: &Value) -> Object {
    let metadata = |field: &str| template.pointer(&format!("/metadata/{field}")).cloned();
    let map = |field: &str| -> BTreeMap<String, String> {
        metadata(field).and_then(|map| serde_json::from_value(map).ok()).unwrap_or_default()
    };
    let finalizers = metadata("finalizers");
    let spec = template.get("spec").cloned().unwrap_or_else(|| json!({}));
    Object {
        api_version: "v1".to_owned(),
        kind: "Pod".to_owned(),
        metadata: Metadata {
            namespace: owner.metadata.namespace.clone(),
            labels: map("labels"),
            annotations: map("annotations"),
            finalizers: finalizers.and_then(|f| serde_json::from_value(f).ok()).unwrap_or_default(),
            owner_references: vec![owner.owner_reference()],
            ..Metadata::default()
        },
        body: Map::from_iter([("spec".to_owned(), spec)]),
    }
}
