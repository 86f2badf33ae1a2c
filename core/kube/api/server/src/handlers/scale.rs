//! The `Scale` that clients and admission see of an object.

use quorate_resources::schema::drop_nulls;
use quorate_resources::{Object, ScalePaths, canonical};
use serde_json::{Value, json};

/// The `Scale` object for an object.
pub(crate) fn scale_of(object: &Object, paths: &ScalePaths) -> Value {
    let metadata = &object.metadata;
    let number = |pointer: &str| object.pointer(pointer).and_then(Value::as_i64).unwrap_or(0);
    let mut scale = json!({
        "kind": "Scale", "apiVersion": "autoscaling/v1",
        "metadata": {
            "name": metadata.name, "namespace": metadata.namespace, "uid": metadata.uid,
            "resourceVersion": metadata.resource_version.map(|version| version.to_string()),
            "creationTimestamp": metadata.creation_timestamp,
        },
        "spec": { "replicas": number(&paths.spec_replicas) },
        "status": {
            "replicas": number(&paths.status_replicas),
            "selector": selector(object.pointer(&paths.selector)),
        },
    });
    canonical::canonicalize_value(&mut scale);
    drop_nulls(&mut scale);
    scale
}

/// A label selector as text: it may be a text already, a selector, or only labels.
fn selector(selector: Option<&Value>) -> String {
    let Some(selector) = selector else { return String::new() };
    if let Some(text) = selector.as_str() {
        return text.to_owned();
    }
    let expressions = selector.get("matchExpressions").and_then(Value::as_array);
    let labels = match (selector.get("matchLabels"), expressions) {
        (None, None) => Some(selector),
        (labels, _) => labels,
    };
    let pair =
        |(key, value): (&String, &Value)| format!("{key}={}", value.as_str().unwrap_or_default());
    let labels = labels.and_then(Value::as_object).into_iter().flatten().map(pair);
    labels.chain(expressions.into_iter().flatten().map(expression)).collect::<Vec<_>>().join(",")
}

fn expression(expression: &Value) -> String {
    let key = expression["key"].as_str().unwrap_or_default();
    let values = expression["values"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let values = values.collect::<Vec<_>>().join(",");
    match expression["operator"].as_str() {
        Some("In") => format!("{key} in ({values})"),
        Some("NotIn") => format!("{key} notin ({values})"),
        Some("DoesNotExist") => format!("!{key}"),
        _ => key.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_selector_has_a_text() {
        let full = json!({ "matchLabels": { "app": "web" }, "matchExpressions": [
            { "key": "tier", "operator": "In", "values": ["a", "b"] },
            { "key": "canary", "operator": "DoesNotExist" }] });
        assert_eq!(selector(Some(&full)), "app=web,tier in (a,b),!canary");
        assert_eq!(selector(Some(&json!({ "app": "web" }))), "app=web");
        assert_eq!(selector(Some(&json!("app=web"))), "app=web");
        assert_eq!(selector(None), "");
    }
}
