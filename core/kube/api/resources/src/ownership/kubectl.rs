//! Lets an object move between `kubectl apply` and `kubectl apply --server-side`, as in Kubernetes.

use super::compare::compare;
use super::extract::extract;
use super::{FieldSet, Manager};
use crate::schema::Schema;
use serde_json::{Map, Value};

/// The annotation with the manifest of the last client-side apply.
pub(crate) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// The limit of Kubernetes for the sum of all annotations, in bytes.
pub(crate) const MAX_ANNOTATION_BYTES: usize = 256 * 1024;

fn annotation<'v>(object: &'v Value, manager: &Manager) -> Option<&'v str> {
    let is_kubectl = manager.name == "kubectl" && manager.subresource.is_empty();
    object["metadata"]["annotations"][LAST_APPLIED]
        .as_str()
        .filter(|text| is_kubectl && !text.is_empty())
}

/// The fields that kubectl may change without a conflict: it has applied them on the client, and they still have that value.
pub(super) fn last_applied(
    live: &Value,
    schema: Option<Schema<'_>>,
    manager: &Manager,
) -> Option<FieldSet> {
    let last: Value = annotation(live, manager)?.parse().ok()?;
    let since = compare(&last, live, schema);
    let unchanged = extract(&last, schema).difference(&since.set.union(&since.removed));
    (last["apiVersion"] == live["apiVersion"]).then_some(unchanged)
}

/// Keeps an existing annotation up to date for the next client-side apply, or removes it if it would be too long.
pub(super) fn update_last_applied(object: &mut Value, config: &Value, manager: &Manager) {
    if annotation(object, manager).is_none() {
        return;
    }
    let mut config = config.clone();
    without_last_applied(&mut config);
    config.get_mut("metadata").into_iter().for_each(crate::schema::drop_nulls);
    let Some(annotations) = without_last_applied(object) else { return };
    let text = format!("{config}\n");
    let others = annotations.iter().map(|(name, it)| name.len() + it.as_str().map_or(0, str::len));
    if others.sum::<usize>() + LAST_APPLIED.len() + text.len() <= MAX_ANNOTATION_BYTES {
        annotations.insert(LAST_APPLIED.to_owned(), text.into());
    }
}

/// Removes the annotation, and returns the others.
fn without_last_applied(object: &mut Value) -> Option<&mut Map<String, Value>> {
    let annotations = object.pointer_mut("/metadata/annotations")?.as_object_mut()?;
    annotations.remove(LAST_APPLIED);
    Some(annotations)
}
