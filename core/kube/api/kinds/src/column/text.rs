//! Formats values for columns.

pub(super) use quorate_resources::timestamp::duration;

use quorate_resources::{Object, timestamp};
use serde_json::{Value, json};

/// The text at a JSON pointer; empty if there is none.
pub(super) fn at<'o>(object: &'o Object, pointer: &str) -> &'o str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// The number of entries of the object or list at a JSON pointer.
pub(super) fn count(object: &Object, pointer: &str) -> usize {
    match object.pointer(pointer) {
        Some(Value::Object(fields)) => fields.len(),
        Some(Value::Array(items)) => items.len(),
        _ => 0,
    }
}

/// The items of the list at a JSON pointer.
pub(super) fn items<'o>(object: &'o Object, pointer: &str) -> impl Iterator<Item = &'o Value> {
    object.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}

/// The text in a field of a value.
pub(super) fn field<'v>(value: &'v Value, name: &str) -> &'v str {
    value.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Whether the flag at a JSON pointer is set.
pub(super) fn is_true(object: &Object, pointer: &str) -> bool {
    object.pointer(pointer) == Some(&Value::Bool(true))
}

/// The age of an object.
pub(super) fn age(object: &Object, now: i64) -> Value {
    json!(since(object.metadata.creation_timestamp.as_deref().unwrap_or_default(), now))
}

/// The time since a timestamp.
pub(super) fn since(text: &str, now: i64) -> String {
    timestamp::parse(text).map_or_else(|| "<unknown>".to_owned(), |then| duration(now - then))
}

/// The text, or `<none>` if it is empty.
pub(super) fn or_none(text: &str) -> &str {
    if text.is_empty() { "<none>" } else { text }
}

/// The text, or `<unset>` if it is empty.
pub(super) fn or_unset(text: &str) -> &str {
    if text.is_empty() { "<unset>" } else { text }
}

/// One field of all containers of the pod template at a JSON pointer.
pub(super) fn containers(object: &Object, template: &str, name: &str) -> String {
    let pointer = format!("{template}/spec/containers");
    let names: Vec<&str> = items(object, &pointer).map(|it| field(it, name)).collect();
    or_none(&names.join(",")).to_owned()
}

/// The name of a class, marked if this annotation makes it the default.
pub(super) fn class_name(class: &Object, annotation: &str) -> Value {
    let is_default = class.metadata.annotations.get(annotation).is_some_and(|it| it == "true");
    let name = &class.metadata.name;
    json!(if is_default { format!("{name} (default)") } else { name.clone() })
}

fn pairs(labels: Option<&Value>) -> Vec<String> {
    let labels = labels.and_then(Value::as_object).into_iter().flatten();
    labels.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default())).collect()
}

/// Labels as text.
pub(super) fn labels(object: &Object, pointer: &str) -> String {
    or_none(&pairs(object.pointer(pointer)).join(",")).to_owned()
}

/// A label selector as text.
pub(super) fn selector(object: &Object, pointer: &str) -> String {
    let selector = object.pointer(pointer);
    let mut parts = pairs(selector.and_then(|it| it.get("matchLabels")));
    let expressions = selector.and_then(|it| it.get("matchExpressions")).and_then(Value::as_array);
    parts.extend(expressions.into_iter().flatten().map(expression));
    or_none(&parts.join(",")).to_owned()
}

fn expression(expression: &Value) -> String {
    let key = field(expression, "key");
    let values = expression.get("values").and_then(Value::as_array).into_iter().flatten();
    let values: Vec<&str> = values.filter_map(Value::as_str).collect();
    let values = values.join(",");
    match field(expression, "operator") {
        "In" => format!("{key} in ({values})"),
        "NotIn" => format!("{key} notin ({values})"),
        "Exists" => key.to_owned(),
        _ => format!("!{key}"),
    }
}
