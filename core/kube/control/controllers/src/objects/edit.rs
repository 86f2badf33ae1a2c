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

/// Adds counts to a status. As in Kubernetes, those of zero are left out.
pub(crate) fn set_counts<N: Default + PartialOrd + Into<Value>>(
    status: &mut Value,
    counts: impl IntoIterator<Item = (&'static str, N)>,
    generation: Option<i64>,
) {
    for (field, count) in counts.into_iter().filter(|(_, count)| *count > N::default()) {
        status[field] = count.into();
    }
    if let Some(generation) = generation {
        status["observedGeneration"] = generation.into();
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

/// The same for a controller that sets no conditions: those of others stay.
pub(crate) fn status_keeping_conditions(object: &Arc<Object>, mut new: Value) -> Option<Change> {
    if let Some(conditions) = object.pointer("/status/conditions") {
        new["conditions"] = conditions.clone();
    }
    status(object, new)
}

/// The write of a changed object; `None` if it is unchanged.
pub(crate) fn update(old: &Arc<Object>, new: Object) -> Option<Change> {
    (!canonical::same(old, &new))
        .then(|| Change::Update { object: new, old: Some(Arc::clone(old)) })
}

/// The same for the result of a function.
pub(crate) fn update_with(old: &Arc<Object>, change: impl FnOnce(&mut Object)) -> Option<Change> {
    let mut object = Object::clone(old);
    change(&mut object);
    update(old, object)
}

/// The write of a change to exactly this version of an object.
pub(crate) fn changed(old: &Arc<Object>, change: impl FnOnce(&mut Object)) -> Change {
    let mut object = Object::clone(old);
    change(&mut object);
    Change::Update { object, old: Some(Arc::clone(old)) }
}

/// The graceful deletion of exactly this version of an object.
pub(crate) fn deletion(object: &Arc<Object>) -> Change {
    let grace_seconds = bug("controllers-delete-by-force").then_some(0);
    deletion_with(object, DeleteOptions { grace_seconds, ..DeleteOptions::default() })
}

/// The same with options.
pub(crate) fn deletion_with(object: &Arc<Object>, options: DeleteOptions) -> Change {
    let options = DeleteOptions { uid: object.metadata.uid.clone(), ..options };
    let old = Some(Arc::clone(object));
    Change::Delete { kind: object.group_kind(), key: object.key(), options, old }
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
