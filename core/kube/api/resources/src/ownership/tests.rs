use super::*;
use crate::GroupKind;
use crate::schema::{Schema, Schemas};
use serde_json::{Value, json};
use std::sync::LazyLock;

fn schemas() -> Schemas {
    let mut schemas = Schemas::new();
    let text = json!({ "type": "string" });
    let handler = json!({ "type": "object", "properties": { "port": text, "path": text } });
    let item = json!({ "type": "object", "properties": { "name": text, "image": text } });
    let parts = json!({
        "type": "array", "items": item,
        "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"],
    });
    let spec = json!({ "type": "object", "properties": {
        "size": { "type": "integer" }, "parts": parts,
        "words": { "type": "array", "items": text },
        "tags": { "type": "array", "items": text, "x-kubernetes-list-type": "set" },
        "probe": { "type": "object", "properties": { "http": handler, "tcp": handler } },
    } });
    schemas.add("Box", json!({ "type": "object", "properties": { "spec": spec } }));
    schemas.root(GroupKind::new("", "Box"), "Box");
    schemas
}

pub(super) fn by(name: &str) -> Manager {
    Manager {
        name: name.into(),
        api_version: "v1".into(),
        subresource: String::new(),
        now: "2026-01-01T00:00:00Z".into(),
    }
}

pub(super) fn schema() -> Option<Schema<'static>> {
    static SCHEMAS: LazyLock<Schemas> = LazyLock::new(schemas);
    SCHEMAS.of(&GroupKind::new("", "Box"))
}

fn created_by_one(config: &Value) -> (Value, Vec<ManagedFields>) {
    apply(Vec::new(), &Value::Null, config, schema(), &by("one"), false).unwrap()
}

#[test]
fn omitted_fields_are_removed_unless_co_owned() {
    let first =
        json!({ "spec": { "size": 1, "parts": [{ "name": "a", "image": "x" }, { "name": "b" }] } });
    let (live, entries) = created_by_one(&first);
    let other = json!({ "spec": { "parts": [{ "name": "b" }] } });
    let (live, entries) = apply(entries, &live, &other, schema(), &by("two"), false).unwrap();
    let next = json!({ "spec": { "parts": [{ "name": "a" }] } });
    let (live, entries) = apply(entries, &live, &next, schema(), &by("one"), false).unwrap();
    assert_eq!(live, json!({ "spec": { "parts": [{ "name": "a" }, { "name": "b" }] } }));
    assert_eq!(entries.len(), 2);
}

#[test]
fn a_changed_field_of_another_is_a_conflict_and_force_takes_it() {
    let config = |size: i64| json!({ "spec": { "size": size, "words": ["a"] } });
    let (live, entries) = created_by_one(&config(1));
    let same = apply(entries.clone(), &live, &config(1), schema(), &by("two"), false);
    assert!(same.is_ok(), "the same value is shared");
    let conflicts =
        apply(entries.clone(), &live, &config(2), schema(), &by("two"), false).unwrap_err();
    assert_eq!(conflicts.len(), 1);
    assert_eq!((conflicts[0].manager.as_str(), conflicts[0].path.as_str()), ("one", ".spec.size"));
    let (live, entries) = apply(entries, &live, &config(2), schema(), &by("two"), true).unwrap();
    assert_eq!(live["spec"]["size"], 2);
    assert_eq!(entries[0].set().paths(), [".spec.words"], "the first owner lost what was forced");
}

#[test]
fn lists_have_the_order_of_the_configuration() {
    let tags = |text: &str| json!({ "spec": { "tags": text.split(' ').collect::<Vec<_>>() } });
    for (live, config, expected) in [
        ("a b", "a x b", "a x b"),
        ("a b c d", "a d c b", "a d c b"),
        ("a b c", "d e f", "a b c d e f"),
        ("a b c x y", "d e x y", "a b c d e x y"),
        ("a b c d", "d e f a", "b c d e f a"),
        ("c d e f g h i j", "2 h 3 e 4 k", "c d f g 2 h i j 3 e 4 k"),
    ] {
        let (live, config) = (tags(live), tags(config));
        let applied = apply(Vec::new(), &live, &config, schema(), &by("one"), false).unwrap();
        assert_eq!(applied.0, tags(expected), "{live} {config}");
    }
    let parts = |images: [(&str, &str); 2]| {
        let part = |(name, image)| json!({ "name": name, "image": image });
        json!({ "spec": { "parts": images.map(part) } })
    };
    let (live, config) = (parts([("a", "1"), ("b", "1")]), parts([("b", "2"), ("a", "1")]));
    let applied = apply(Vec::new(), &live, &config, schema(), &by("one"), false).unwrap();
    assert_eq!(applied.0, config);
}

#[test]
fn defaults_go_with_the_field_that_they_belong_to() {
    let config = |handler: &str| json!({ "spec": { "probe": { handler: { "port": "80" } } } });
    let (mut live, entries) = created_by_one(&config("http"));
    live["spec"]["probe"]["http"]["path"] = json!("/");
    live["spec"]["size"] = json!(1);
    live["metadata"] = json!({ "name": "a" });
    let next = apply(entries, &live, &config("tcp"), schema(), &by("one"), false).unwrap();
    let (live, entries) = next;
    let expected = json!({ "spec": { "probe": { "tcp": { "port": "80" } }, "size": 1 },
        "metadata": { "name": "a" } });
    assert_eq!(live, expected, "defaults elsewhere stay");
    let (live, _) = apply(entries, &live, &json!({}), schema(), &by("one"), false).unwrap();
    assert_eq!(live, json!({ "metadata": { "name": "a" } }));
}

#[test]
fn updates_take_changed_fields_and_release_removed_ones() {
    let old = json!({ "spec": { "size": 1, "tags": ["a", "b"] } });
    let entries = write(Vec::new(), &Value::Null, &old, schema(), &by("one"));
    assert_eq!(
        entries[0].set().paths(),
        [".spec", ".spec.size", ".spec.tags", ".spec.tags[=\"a\"]", ".spec.tags[=\"b\"]"]
    );
    let new = json!({ "spec": { "size": 2, "tags": ["b"] } });
    let entries = write(entries, &old, &new, schema(), &by("two"));
    assert_eq!(entries[0].set().paths(), [".spec", ".spec.tags", ".spec.tags[=\"b\"]"]);
    assert_eq!(entries[1].set().paths(), [".spec.size"]);
    let again = write(entries.clone(), &new, &new, schema(), &by("two"));
    assert_eq!(again, entries, "a write that changes nothing changes no entry");
}

#[test]
fn the_stored_form_reads_back() {
    let json = json!({ "f:spec": {
        "f:size": {}, "f:parts": { "k:{\"name\":\"a\"}": { ".": {}, "f:image": {} } },
    } });
    assert_eq!(FieldSet::from_json(&json).to_json(), json);
}

#[test]
fn an_apply_owns_undeclared_objects_and_nulls_but_no_empty_list() {
    let config = json!({ "spec": { "size": null, "tags": [], "probe": { "own": { "a": 1 } } } });
    let (_, entries) = created_by_one(&config);
    assert_eq!(entries[0].set().paths(), [".spec.probe.own", ".spec.probe.own.a", ".spec.size"]);
}

#[test]
fn a_configuration_is_checked_for_duplicates_and_types() {
    let parts = json!([{ "name": "a" }, { "name": "a", "image": 1 }]);
    assert_eq!(
        check(&json!({ "spec": { "parts": parts, "words": ["a", "a"] } }), schema().unwrap(), true),
        [
            r#".spec.parts[name="a"].image: expected string, got number"#,
            r#".spec.parts: duplicate entries for key [name="a"]"#
        ]
    );
}

#[test]
fn kubectl_takes_over_what_it_has_applied_on_the_client() {
    let config = json!({ "spec": { "size": 3 } });
    let applied = |size: i32, owner: &str, manager: &str| {
        let metadata = json!({ "annotations": { LAST_APPLIED: r#"{"spec":{"size":1}}"# } });
        let live = json!({ "metadata": metadata, "spec": { "size": size } });
        let entries = write(Vec::new(), &json!({}), &live, schema(), &by(owner));
        apply(entries, &live, &config, schema(), &by(manager), false)
    };
    let (live, _) = applied(1, "kubectl-client-side-apply", "kubectl").unwrap();
    assert_eq!(live["metadata"]["annotations"][LAST_APPLIED], format!("{config}\n"));
    assert!(applied(1, "kubectl-client-side-apply", "helm").is_err());
    assert!(applied(2, "kubectl-patch", "kubectl").is_err());
    assert!(applied(2, IN_PROCESS, "helm").is_ok());
}

#[test]
fn an_omitted_item_is_removed_although_another_has_updated_a_field_of_it() {
    let with =
        |image| json!({ "spec": { "parts": [{ "name": "a", "image": image }, { "name": "b" }] } });
    let (live, entries) = created_by_one(&with("x"));
    let entries = write(entries, &live, &with("y"), schema(), &by("kubectl-set"));
    let next = json!({ "spec": { "parts": [{ "name": "b" }] } });
    let (live, entries) = apply(entries, &with("y"), &next, schema(), &by("one"), false).unwrap();
    assert_eq!((live, entries.len()), (next, 1));
}
