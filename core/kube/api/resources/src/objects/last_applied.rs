//! The annotations in which client-side apply remembers the last manifest.
//!
//! Users share kubectl's annotation, so that both can manage one object. Each reconciler has its own, or it would remove what
//! others have applied. That has the fields without their values: tools hide only kubectl's annotation of a Secret.

use crate::ownership::{LAST_APPLIED, MAX_ANNOTATION_BYTES};
use crate::{MergeKeys, Object};
use quorate_types::{fnv, name};
use serde_json::{Value, json};

fn annotation(reconciler: Option<&str>) -> String {
    match reconciler {
        None => LAST_APPLIED.to_owned(),
        Some(name) if name::check_dns_label(name).is_ok() => {
            format!("last-applied.quorate.dev/{name}")
        }
        Some(name) => format!("last-applied.quorate.dev/{:x}", fnv::hash128(name.bytes())),
    }
}

/// Annotates a manifest with itself, unless it is too long for that.
pub(super) fn remember(manifest: &mut Object, reconciler: Option<&str>, keys: MergeKeys) {
    let name = annotation(reconciler);
    manifest.metadata.annotations.retain(|other, _| *other != name && other != LAST_APPLIED);
    let text = match reconciler {
        Some(_) => outline(&json!(manifest), &[], keys).to_string(),
        None => serde_json::to_string(manifest).unwrap_or_default(),
    };
    let annotations = &mut manifest.metadata.annotations;
    let others: usize = annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
    if others + name.len() + text.len() <= MAX_ANNOTATION_BYTES {
        annotations.insert(name, text);
    }
}

/// Takes the writer's last manifest out of the live object. One that is missing or invalid is null, which removes nothing.
pub(super) fn take(live: &mut Object, manifest: &Object, reconciler: Option<&str>) -> Value {
    let (annotations, name) = (&mut live.metadata.annotations, annotation(reconciler));
    let text = annotations.remove(&name).or_else(|| {
        // A stored object may have the reconciler's last state in kubectl's annotation.
        let last: Object = serde_json::from_str(annotations.get(LAST_APPLIED)?).ok()?;
        let owner = manifest.metadata.controller();
        let is_own = owner.is_some() && owner == last.metadata.controller();
        is_own.then(|| annotations.remove(LAST_APPLIED))?
    });
    text.and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// The names of all fields, with only the values that identify items of lists.
fn outline(value: &Value, identifying: &[&str], keys: MergeKeys) -> Value {
    let Value::Object(fields) = value else { return json!(0) };
    let field =
        |name: &str, value: &Value| match (value, keys.iter().find(|(list, _)| *list == name)) {
            _ if identifying.contains(&name) => value.clone(),
            (Value::Array(items), Some((_, by))) => {
                items.iter().map(|it| outline(it, by, keys)).collect()
            }
            _ => outline(value, &[], keys),
        };
    let mut outline: serde_json::Map<_, _> =
        fields.iter().map(|(name, it)| (name.clone(), field(name, it))).collect();
    outline.sort_keys();
    outline.into()
}
