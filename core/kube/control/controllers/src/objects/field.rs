//! Reads fields of objects. One that is missing, or has another type, counts as empty.

use quorate_kinds::k8s_openapi::serde::de::DeserializeOwned;
use quorate_resources::Object;
use serde_json::Value;

pub(crate) fn text<'o>(object: &'o Object, pointer: &str) -> &'o str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

pub(crate) fn number(object: &Object, pointer: &str) -> i64 {
    object.pointer(pointer).and_then(Value::as_i64).unwrap_or(0)
}

pub(crate) fn items<'o>(object: &'o Object, pointer: &str) -> std::slice::Iter<'o, Value> {
    object.pointer(pointer).and_then(Value::as_array).map(|list| list.iter()).unwrap_or_default()
}

pub(crate) fn decoded<T: DeserializeOwned + Default>(value: Option<&Value>) -> T {
    value.and_then(|value| T::deserialize(value).ok()).unwrap_or_default()
}

pub(crate) fn status(object: &Object) -> &Value {
    object.body.get("status").unwrap_or(&Value::Null)
}

/// `spec.replicas`, which is 1 by default.
pub(crate) fn replicas(workload: &Object) -> i64 {
    workload.pointer("/spec/replicas").and_then(Value::as_i64).unwrap_or(1)
}
