//! Edits fields of objects, and creates the writes for changed objects.

use quorate_resources::{Change, DeleteOptions, Object, canonical};
use quorate_seams::bug;
use serde_json::{Map, Value};
use std::sync::Arc;

/// Sets a field below a value. Missing objects on the path are created.
pub(crate) fn set(value: &mut Value, path: &[&str], new: Value) {
    let Some((first, rest)) = path.split_first() else {
        *value = new;
        return;
    };
    if !value.is_object() {
        *value = Value::Object(Map::new());
    }
    if let Value::Object(fields) = value {
        set(fields.entry(*first).or_insert(Value::Null), rest, new);
    }
}

/// Sets a field of an object's body.
pub(crate) fn set_field(object: &mut Object, path: &[&str], new: Value) {
    let Some((first, rest)) = path.split_first() else { return };
    set(object.body.entry(*first).or_insert(Value::Null), rest, new);
}

/// Appends an item to the list in a field. The list is created if it is missing.
pub(crate) fn push(value: &mut Value, field: &str, item: Value) {
    match value.get_mut(field) {
        Some(Value::Array(items)) => items.push(item),
        _ => set(value, &[field], Value::Array(vec![item])),
    }
}

/// The fields of a JSON object; empty for other values.
pub(crate) fn fields(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(fields) => fields,
        _ => Map::new(),
    }
}

/// The write of an object's status; `None` if it is unchanged.
pub(crate) fn status(object: &Arc<Object>, status: Value) -> Option<Change> {
    if canonical::has_status(object, &status) {
        return None;
    }
    let mut new = (**object).clone();
    new.body.insert("status".to_owned(), status);
    Some(Change::UpdateStatus { object: new, old: Some(Arc::clone(object)) })
}

/// The write of a changed object; `None` if it is unchanged.
pub(crate) fn update(old: &Arc<Object>, new: Object) -> Option<Change> {
    (!canonical::same(old, &new))
        .then(|| Change::Update { object: new, old: Some(Arc::clone(old)) })
}

/// The graceful deletion of exactly this version of an object.
pub(crate) fn deletion(object: &Arc<Object>) -> Change {
    let grace_seconds = bug("controllers-delete-by-force").then_some(0);
    Change::Delete {
        kind: object.group_kind(),
        key: object.key(),
        options: DeleteOptions {
            uid: object.metadata.uid.clone(),
            grace_seconds,
            ..DeleteOptions::default()
        },
        old: Some(Arc::clone(object)),
    }
}

/// The graceful deletion of an object, even if it has changed since it was read.
pub(crate) fn deletion_of_any_version(object: &Arc<Object>) -> Change {
    let options = DeleteOptions { uid: object.metadata.uid.clone(), ..DeleteOptions::default() };
    Change::Delete { kind: object.group_kind(), key: object.key(), options, old: None }
}

/// The size of an object as JSON, in bytes.
pub(crate) fn size(object: &Object) -> usize {
    serde_json::to_vec(object).map_or(0, |text| text.len())
}
