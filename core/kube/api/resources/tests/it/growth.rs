//! Long lists, many errors and values that expand.
//!
//! With lists of this length, a search for each item would not end within the test runner's limit.

use crate::world::{World, widget};
use quorate_resources::ownership::{self, ManagedFields, Manager};
use quorate_resources::patch::{PatchError, json_patch, strategic_patch};
use quorate_resources::schema::Schemas;
use quorate_resources::{KindInfo, Object, custom, manifest, merge, pod};
use serde_json::{Map, Value, json};

const MANY: usize = 60_000;

fn schemas() -> Schemas {
    let list = |item: Value| {
        json!({
            "type": "array", "items": item,
            "x-kubernetes-patch-strategy": "merge", "x-kubernetes-patch-merge-key": "name",
            "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"],
        })
    };
    let parts = list(json!({ "type": "object", "properties": { "parts": list(json!({})) } }));
    let words = json!({ "type": "array", "x-kubernetes-patch-strategy": "merge" });
    let mut schemas = Schemas::new();
    schemas
        .add("Box", json!({ "type": "object", "properties": { "parts": parts, "words": words } }));
    schemas
}

fn named(numbers: impl Iterator<Item = usize>) -> Value {
    numbers.map(|number| json!({ "name": number })).collect()
}

fn by(name: &str) -> Manager {
    let (api_version, now) = ("v1".to_owned(), "2026-01-01T00:00:00Z".to_owned());
    Manager { name: name.to_owned(), api_version, subresource: String::new(), now }
}

#[test]
fn a_strategic_patch_merges_orders_and_deletes_in_long_lists() {
    let schemas = schemas();
    let patch = |document: Value, patch: Value| {
        strategic_patch(&document, &patch, schemas.named("Box")).unwrap()
    };
    let deletions = (0..MANY / 2).map(|number| json!({ "name": number, "$patch": "delete" }));
    let kept = named((MANY / 2..MANY).rev());
    let items: Value = deletions.chain(kept.as_array().unwrap().clone()).collect();
    let patched = patch(json!({ "parts": named(0..MANY) }), json!({ "parts": items }));
    assert!(patched["parts"] == kept);

    let words = |range: std::ops::Range<usize>| range.collect::<Value>();
    let order: Value = (MANY..3 * MANY).rev().collect();
    let directives = json!({
        "words": words(2 * MANY..3 * MANY),
        "$deleteFromPrimitiveList/words": words(0..MANY),
        "$setElementOrder/words": order,
    });
    assert!(patch(json!({ "words": words(0..2 * MANY) }), directives)["words"] == order);

    let fields: Map<_, _> = (0..2 * MANY).map(|number| (number.to_string(), json!(1))).collect();
    let retained: Vec<&String> = fields.keys().skip(1).collect();
    let patched = patch(json!(fields), json!({ "$retainKeys": retained }));
    assert_eq!(patched.as_object().unwrap().len(), 2 * MANY - 1);
}

#[test]
fn a_strategic_patch_may_not_merge_one_list_again_and_again() {
    let parts: Value = (0..100).map(|it| json!({ "name": format!("{it:01000}") })).collect();
    let document = json!({ "parts": [{ "name": "a", "parts": parts }] });
    let again = |times| json!({ "parts": vec![json!({ "name": "a", "parts": [] }); times] });
    let schemas = schemas();
    assert!(strategic_patch(&document, &again(3), schemas.named("Box")).unwrap() == document);
    let error = strategic_patch(&document, &again(1000), schemas.named("Box")).unwrap_err();
    assert!(error.to_string().contains("too often"), "{error}");
}

#[test]
fn a_json_patch_may_not_shift_a_long_list_again_and_again() {
    let document = json!({ "words": vec![0; 100_000] });
    let rotations = |from: &str, path: &str| {
        json!(vec![json!({ "op": "move", "from": from, "path": path }); 5000])
    };
    assert!(json_patch(&document, &rotations("/words/99999", "/words/-")).is_ok());
    let error = json_patch(&document, &rotations("/words/0", "/words/1")).unwrap_err();
    assert!(matches!(error, PatchError::Inapplicable(text) if text.contains("may shift at most")));
}

#[test]
fn the_three_way_merge_handles_long_lists() {
    let list = |range| json!({ "parts": named(range) });
    let (last, new, live) = (list(0..MANY / 2), list(1..MANY / 2), list(0..MANY));
    assert!(merge::three_way(&last, &new, &live, &[("parts", &["name"])]) == list(1..MANY));
}

#[test]
fn server_side_apply_handles_many_managers_and_reports_the_first_conflicts() {
    let managers = MANY / 3;
    let entry = |number: usize| ManagedFields {
        manager: format!("m{number}"),
        operation: "Update".to_owned(),
        fields: json!({ "f:parts": { format!(r#"k:{{"name":{number}}}"#): { "f:size": {} } } }),
        ..ManagedFields::default()
    };
    let entries: Vec<ManagedFields> = (0..managers).map(entry).collect();
    let sized = |size: u8| {
        let parts: Value = (0..managers).map(|it| json!({ "name": it, "size": size })).collect();
        json!({ "parts": parts })
    };
    let (schemas, live, config) = (schemas(), sized(1), sized(2));
    let apply = |force| {
        ownership::apply(entries.clone(), &live, &config, schemas.named("Box"), &by("one"), force)
    };
    let conflicts = apply(false).unwrap_err();
    assert_eq!(conflicts[0].path, ".parts[name=0].size");
    assert!(conflicts.len() < 1000, "{}", conflicts.len());
    let (merged, entries) = apply(true).unwrap();
    assert!(merged == config && entries.len() == 1);
}

#[test]
fn the_requests_of_many_sidecars_are_summed() {
    let sidecar = |number: usize| {
        let requests = json!({ "cpu": "1", format!("example.com/r{number}"): "1" });
        json!({ "restartPolicy": "Always", "resources": { "requests": requests } })
    };
    let spec = json!({ "initContainers": (0..20_000).map(sidecar).collect::<Value>() });
    let requests = pod::requests(&spec, |_| true);
    assert_eq!((requests.len(), requests["cpu"].units()), (20_001, 20_000));
}

#[tokio::test]
async fn a_refusal_lists_the_first_errors_and_counts_the_others() {
    let world = World::new().await;
    let mut many = widget("many", json!({ "size": 1 }));
    many.metadata.labels = (0..100_000).map(|it| (format!("-{it}"), String::new())).collect();
    let error = world.objects.create(many).await.unwrap_err();
    assert_eq!(error.causes().len(), 101);
    assert_eq!(error.causes()[100].to_string(), "and 99900 more errors");

    let long = widget("long", json!({ "size": "x".repeat(1 << 20) }));
    let error = world.objects.create(long).await.unwrap_err().to_string();
    assert!(error.len() < 1000 && error.contains("must be i64"), "{error:.2000}");
}

/// A kind whose `spec` has this schema.
fn defined(spec: &Value) -> KindInfo {
    let schema = json!({ "type": "object", "properties": { "spec": spec } });
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "sites.example.com" },
        "spec": {
            "group": "example.com", "scope": "Cluster", "names": { "plural": "sites", "kind": "Site" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } }],
        },
    });
    custom::define(&Object::from_value(definition).unwrap()).unwrap()
}

fn site(spec: &Value) -> Object {
    let site = json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": { "name": "s" }, "spec": spec });
    Object::from_value(site).unwrap()
}

#[test]
fn many_stored_errors_block_no_update_and_hide_no_new_one() {
    let entry = json!({ "type": "integer", "maximum": 1 });
    let info = defined(&json!({ "type": "object", "additionalProperties": entry }));
    let stored: Value = (0..3000).map(|at: usize| (at.to_string(), json!(2))).collect();
    let with = |at: usize, value: Value| {
        let mut entries = stored.clone();
        entries[at.to_string()] = value;
        info.faults(&site(&entries), Some(&site(&stored)))
    };
    assert_eq!(with(3000, json!(1)), []);
    assert_ne!(with(3000, json!(2)), []);
    assert_ne!(with(2999, json!("text")), []);
}

#[test]
fn long_enums_sets_and_keys_of_custom_objects_are_validated() {
    let numbers: Value = (0..MANY).collect();
    let items = json!({ "type": "number", "enum": numbers });
    let list = json!({ "type": "array", "items": items, "x-kubernetes-list-type": "set" });
    let info = defined(&json!({ "type": "object", "additionalProperties": list }));
    let key = "k".repeat(1 << 20);
    assert_eq!(info.faults(&site(&json!({ &key: numbers, "other": [1.0] })), None), []);
    let faults = info.faults(&site(&json!({ key: [-1] })), None);
    assert!(faults.len() == 1 && faults[0].to_string().len() < 2000);
}

#[test]
fn defaults_that_could_not_be_stored_are_not_set() {
    let text = json!({ "type": "string", "default": "x".repeat(100_000) });
    let items = json!({ "type": "object", "properties": { "text": text } });
    let repeated = (json!({ "type": "array", "items": items }), json!(vec![json!({}); MANY]));
    // Each level of defaults has ten times the items of the one above.
    let nested = (0..12).fold(json!({ "type": "object" }), |items, _| {
        let list = json!({ "type": "array", "items": items, "default": vec![json!({}); 10] });
        json!({ "type": "object", "properties": { "list": list } })
    });
    for (schema, spec) in [repeated, (nested, json!({}))] {
        let (info, mut object) = (defined(&schema), site(&spec));
        info.fill(&mut object);
        assert!(object.body["spec"] == spec);
        assert!(info.faults(&object, None)[0].message.contains("defaults would add more than"));
    }
}

#[test]
fn yaml_aliases_may_not_repeat_a_long_text() {
    let repeated =
        |times| format!("a: &a {}\nb: [{}]\n", "x".repeat(100_000), "*a, ".repeat(times));
    assert!(manifest::value(&repeated(10)).is_ok());
    assert!(manifest::value(&repeated(90)).is_err());
}

#[test]
fn deeply_nested_yaml_and_json_are_refused() {
    for open in ["[", "{\"a\":", "- "] {
        assert!(manifest::value(&open.repeat(100_000)).is_err(), "{open}");
    }
}
