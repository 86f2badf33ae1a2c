use super::*;
use serde_json::json;

/// The paths of a value's errors, below `v`.
fn faults(schema: &Value, value: Value) -> Vec<String> {
    let patterns = Patterns::default();
    let mut validator = SchemaValidator { patterns: &patterns, faults: Vec::new() };
    validator.value(schema, &value, "v");
    validator.faults.into_iter().map(|fault| fault.path).collect()
}

#[test]
fn values_fit_their_schema_or_are_named() {
    let list = json!({ "type": "array", "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"], "items": { "type": "object" } });
    let one = json!({ "type": "object", "oneOf": [{ "required": ["a"] }, { "required": ["b"] }] });
    let cases = [
        (json!({ "type": "string", "nullable": true }), json!(null), vec![]),
        (json!({ "type": "string" }), json!(null), vec!["v"]),
        (json!({ "type": "string", "pattern": "^a+$" }), json!("aaa"), vec![]),
        (json!({ "type": "string", "pattern": "^a+$" }), json!("ab"), vec!["v"]),
        (json!({ "type": "string", "format": "date-time" }), json!("2026-01-01T00:00:00Z"), vec![]),
        (json!({ "type": "string", "format": "date-time" }), json!("soon"), vec!["v"]),
        (json!({ "type": "string", "format": "ipv4" }), json!("10.0.0.256"), vec!["v"]),
        (json!({ "type": "string", "format": "unheard" }), json!("of"), vec![]),
        (json!({ "type": "integer", "minimum": 1, "exclusiveMinimum": true }), json!(1), vec!["v"]),
        (json!({ "type": "integer", "minimum": 1 }), json!(1), vec![]),
        (json!({ "type": "number", "multipleOf": 0.1 }), json!(0.3), vec![]),
        (json!({ "type": "number", "multipleOf": 0.1 }), json!(0.35), vec!["v"]),
        (json!({ "type": "object", "maxProperties": 1 }), json!({ "a": 1, "b": 2 }), vec!["v"]),
        (
            json!({ "type": "array", "x-kubernetes-list-type": "set" }),
            json!([1, 2, 1]),
            vec!["v[2]"],
        ),
        (list.clone(), json!([{ "name": "a" }, { "name": "b" }]), vec![]),
        (list, json!([{ "name": "a" }, { "name": "a", "x": 1 }]), vec!["v[1]"]),
        (one.clone(), json!({ "a": 1 }), vec![]),
        (one.clone(), json!({ "a": 1, "b": 1 }), vec!["v"]),
        (one, json!({}), vec!["v"]),
        (json!({ "not": { "required": ["a"] } }), json!({ "a": 1 }), vec!["v"]),
        (json!({ "anyOf": [{ "type": "integer" }, { "type": "string" }] }), json!(true), vec!["v"]),
        (json!({ "allOf": [{ "minimum": 1 }, { "maximum": 3 }] }), json!(4), vec!["v"]),
    ];
    for (schema, value, expected) in cases {
        assert_eq!(faults(&schema, value.clone()), expected, "{schema} {value}");
    }
}
