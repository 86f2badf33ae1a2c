//! The annotations that named AppArmor profiles before there was a field for them.

use crate::json::{Fields, child_or_new, fill, items_mut};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The start of such an annotation's key. The rest is the name of a container.
pub(crate) const PREFIX: &str = "container.apparmor.security.beta.kubernetes.io/";
/// The field of a security context that replaces it.
pub(crate) const FIELD: &str = "appArmorProfile";

/// The value of the field that means the same as an annotation, if that is valid.
pub(crate) fn profile(annotation: &str) -> Option<Value> {
    match annotation {
        "unconfined" => Some(json!({ "type": "Unconfined" })),
        "runtime/default" => Some(json!({ "type": "RuntimeDefault" })),
        other => {
            let name = other.strip_prefix("localhost/").filter(|name| is_profile_name(name))?;
            Some(json!({ "type": "Localhost", "localhostProfile": name }))
        }
    }
}

/// Whether a text can be the name of a profile on a node.
pub(crate) fn is_profile_name(name: &str) -> bool {
    (1..4096).contains(&name.len()) && name.trim() == name
}

/// Gives each container of a new pod the profile of its annotation, unless it has or inherits it.
pub(crate) fn copy_annotations(spec: &mut Fields, annotations: &BTreeMap<String, String>) {
    if !annotations.keys().any(|key| key.starts_with(PREFIX))
        || spec.get("os").is_some_and(|os| os["name"] == "windows")
    {
        return;
    }
    let inherited = spec.get("securityContext").and_then(|it| it.get(FIELD)).cloned();
    for list in ["initContainers", "containers"] {
        for container in items_mut(spec, list) {
            let name = container.get("name").and_then(Value::as_str).unwrap_or_default();
            let named = annotations.get(&format!("{PREFIX}{name}")).and_then(|it| profile(it));
            if let Some(named) = named.filter(|named| Some(named) != inherited.as_ref())
                && let Some(context) = child_or_new(container, "securityContext")
            {
                fill(context, FIELD, named);
            }
        }
    }
}
