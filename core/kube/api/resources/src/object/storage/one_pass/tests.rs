use super::*;
use serde_json::{Value, json};

/// A pod with everything that metadata can have.
fn pod() -> Value {
    let owner = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u1",
        "controller": true });
    let managed = json!({ "manager": "kubectl", "operation": "Apply", "apiVersion": "v1",
        "time": "2026-01-02T03:04:05Z", "fieldsType": "FieldsV1", "fieldsV1": { "f:spec": {} } });
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": "web-1", "generateName": "web-", "namespace": "shop", "uid": "u2",
            "generation": 3, "creationTimestamp": "2026-01-02T03:04:05Z",
            "deletionTimestamp": "2026-01-02T03:04:06Z", "deletionGracePeriodSeconds": 30,
            "labels": { "app": "web", "ä\n": "\"" }, "annotations": { "a": "" },
            "ownerReferences": [owner], "finalizers": ["x/y"], "managedFields": [managed],
            "selfLink": "/a", "ne\"w": [1, null],
        },
        "spec": {
            "nodeName": "n1",
            "containers": [{ "name": "main", "ports": [1, -2, 3.5] }, 7],
            "no": null,
        },
        "sta\ttus": { "phase": "Running" },
    })
}

fn read(value: &Value) -> serde_json::Result<Object> {
    parse(&serde_json::to_vec(value).unwrap(), Excerpt::Whole, true)
}

#[test]
fn the_one_pass_decoder_matches_the_general_one() {
    for value in [pod(), json!({ "apiVersion": "v1", "kind": "Node", "metadata": {} })] {
        assert_eq!(read(&value).unwrap(), Object::from_value(value).unwrap());
    }
}

#[test]
fn unusual_input_decodes_alike_or_falls_back() {
    let mut accepted = 0;
    let mut check = |value: Value| {
        if let Ok(object) = read(&value) {
            assert_eq!(object, Object::from_value(value).unwrap());
            accepted += 1;
        }
    };
    let odd = [json!(null), json!(""), json!(7), json!(-1.5), json!({}), json!({ "a": null })];
    for odd in odd {
        for field in ["apiVersion", "kind", "metadata", "spec"] {
            let mut value = pod();
            value[field] = odd.clone();
            check(value);
        }
        let fields = pod()["metadata"].as_object().unwrap().clone();
        for field in fields.keys().map(String::as_str).chain(["resourceVersion"]) {
            let mut value = pod();
            value["metadata"][field] = odd.clone();
            check(value);
        }
    }
    assert!(accepted > 0);
}

#[test]
fn an_excerpt_has_the_requested_fields_and_is_as_strict() {
    const WANTED: Excerpt = Excerpt::Fields(&[(
        "spec",
        Excerpt::Fields(&[
            ("nodeName", Excerpt::Whole),
            ("containers", Excerpt::Fields(&[("ports", Excerpt::Whole)])),
        ]),
    )]);
    let text = serde_json::to_string(&pod()).unwrap();
    let part = parse(text.as_bytes(), WANTED, true).unwrap();
    let whole = Object::from_value(pod()).unwrap();
    assert_eq!(part.metadata, whole.metadata);
    let spec = json!({ "nodeName": "n1", "containers": [{ "ports": [1, -2, 3.5] }, null] });
    assert_eq!(Value::Object(part.body), json!({ "spec": spec }));
    assert!(parse(text.as_bytes(), Excerpt::Nothing, true).unwrap().body.is_empty());
    for damage in ["1e999", "\"\\ud800\"", "[1,]", "\"\u{1}\"", "{\"a\":nul}"] {
        let damaged = text.replace("\"Running\"", damage);
        assert!(damaged != text && serde_json::from_str::<Value>(&damaged).is_err(), "{damage}");
        assert!(parse(damaged.as_bytes(), WANTED, true).is_err(), "{damage}");
    }
    assert!(parse(format!("{text}}}").as_bytes(), WANTED, true).is_err());
}
