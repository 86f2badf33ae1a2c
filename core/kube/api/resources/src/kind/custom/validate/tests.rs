use super::*;
use serde_json::json;

/// The paths of a value's errors, below `v`.
fn faults(schema: &Value, value: Value) -> Vec<String> {
    let faults = super::value(schema, &value, "v", &Patterns::default());
    faults.into_iter().map(|fault| fault.path).collect()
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
        (one, json!({}), vec!["v", "v.a"]),
        (json!({ "not": { "required": ["a"] } }), json!({ "a": 1 }), vec!["v"]),
        (
            json!({ "anyOf": [{ "type": "integer" }, { "type": "string" }] }),
            json!(true),
            vec!["v", "v"],
        ),
        (json!({ "allOf": [{ "minimum": 1 }, { "maximum": 3 }] }), json!(4), vec!["v", "v"]),
        (json!({ "type": "integer" }), json!(2.0), vec![]),
        (
            json!({ "additionalProperties": { "type": "string" } }),
            json!({ "a/b": 1 }),
            vec!["v.a/b"],
        ),
        (
            json!({ "x-kubernetes-embedded-resource": true }),
            json!({ "kind": "Not valid!", "metadata": { "name": "a/b" } }),
            vec!["v.apiVersion", "v.kind", "v.metadata.name"],
        ),
    ];
    for (schema, value, expected) in cases {
        assert_eq!(faults(&schema, value.clone()), expected, "{schema} {value}");
    }
}

#[test]
fn formats_are_those_of_kubernetes() {
    for (format, good, bad) in [
        ("bsonobjectid", "507f1f77bcf86cd799439011", "507f"),
        ("byte", "AAE=", "AAE"),
        ("cidr", "010.0.0.0/8", "10.0.0.0/33"),
        ("creditcard", "4111-1111-1111-1111", "4111-1111-1111-1112"),
        ("duration", "22 hours", "22 months"),
        ("email", "Ada <ada@example.com>", "ada"),
        ("hexcolor", "#fff", "#ffff"),
        ("hostname", "a-1.example.com", "a.example.1"),
        ("isbn10", "0321751043", "0321751044"),
        ("isbn13", "978-0321751041", "978-0321751042"),
        ("mac", "00:00:5e:00:53:01", "00:00:5e:00:53"),
        ("rgbcolor", "rgb(0, 128, 255)", "rgb(0, 128, 256)"),
        ("ssn", "111-11-1111", "111-111-111"),
        ("uri", "https://example.com/a?b", "example.com"),
        ("uuid4", "F47AC10B58CC4372A5670E02B2C3D479", "f47ac10b-58cc-1372-a567-0e02b2c3d479"),
    ] {
        let schema = json!({ "type": "string", "format": format });
        assert_eq!(faults(&schema, json!(good)), [""; 0], "{format}");
        assert_eq!(faults(&schema, json!(bad)), ["v"], "{format}");
    }
}

#[test]
fn values_that_typed_clients_cannot_decode_are_refused_or_respelled() {
    for (kind, format, last, beyond) in [
        ("integer", "int32", json!(i32::MAX), json!(1_i64 << 31)),
        ("integer", "int64", json!(i64::MAX), json!(1_u64 << 63)),
        ("integer", "", json!(u64::MAX), json!(1e30)),
        ("string", "date-time", json!("2026-01-01T00:00:59.5Z"), json!("2026-01-01T00:00:60Z")),
        ("string", "date-time", json!("2026-01-01T00:00:00Z"), json!("2026-01-01 00:00:00z")),
        (
            "string",
            "date-time",
            json!("2026-01-01T00:00:00-23:59"),
            json!("2026-01-01T00:00:00-25:00"),
        ),
    ] {
        let schema = json!({ "type": kind, "format": format });
        assert!(faults(&schema, last).is_empty(), "{schema}");
        assert_eq!(faults(&schema, beyond), ["v"], "{schema}");
    }
    let schema = json!({ "additionalProperties": { "type": "integer" } });
    let mut object = json!({ "a": 2.0, "b": 2.5 });
    default::fill(&schema, object.as_object_mut().unwrap());
    assert_eq!(object.to_string(), r#"{"a":2,"b":2.5}"#);
    let schema = json!({ "additionalProperties": { "type": "string", "format": "date-time" } });
    let mut object = json!({ "a": "2026-01-01t00:00:00z", "b": "soon" });
    default::fill(&schema, object.as_object_mut().unwrap());
    assert_eq!(object, json!({ "a": "2026-01-01T00:00:00Z", "b": "soon" }));
}
