use super::*;
use crate::tests::object;
use serde_json::json;

fn definition() -> Object {
    Object::from_value(json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "sites.example.com" },
        "spec": {
            "group": "example.com", "scope": "Namespaced",
            "names": { "plural": "sites", "kind": "Site", "shortNames": ["si"] },
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "subresources": { "status": {}, "scale": {
                    "specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas" } },
                "additionalPrinterColumns": [
                    { "name": "Domain", "type": "string", "jsonPath": ".spec.domain" },
                    { "name": "Up", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Up\")].status" },
                ],
                "schema": { "openAPIV3Schema": { "type": "object", "required": ["spec"], "properties": {
                    "spec": { "type": "object", "required": ["domain"], "properties": {
                        "domain": { "type": "string", "maxLength": 10 },
                        "replicas": { "type": "integer", "minimum": 1, "default": 2 },
                        "mode": { "type": "string", "enum": ["a", "b"] },
                    } },
                    "status": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
                } } },
            }],
        },
    }))
    .unwrap()
}

/// The schemas of the top-level fields.
fn fields_of(definition: &mut Object) -> &mut Value {
    &mut definition.body["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]
}

fn site(spec: Value) -> Object {
    object("example.com/v1", "Site", json!({ "metadata": { "name": "s" }, "spec": spec }))
}

#[test]
fn a_definition_becomes_a_kind() {
    let info = define(&definition()).unwrap();
    assert_eq!((info.api_version().as_str(), info.plural.as_str()), ("example.com/v1", "sites"));
    assert!(info.namespaced && info.status);
    assert_eq!(info.scale.as_ref().unwrap().spec_replicas, "/spec/replicas");
    let custom = info.custom.as_ref().unwrap();
    let mut object = site(json!({ "domain": "a.b" }));
    custom.fill(&mut object);
    assert_eq!(object.body["spec"]["replicas"], 2);
    object
        .body
        .insert("status".into(), json!({ "conditions": [{ "type": "Up", "status": "True" }] }));
    let cells: Vec<Value> = custom.columns.iter().map(|column| column.cell(&object, 0)).collect();
    assert_eq!(cells, [json!("s"), json!("a.b"), json!("True")]);
}

#[test]
fn every_version_that_is_served_is_known() {
    let mut definition = definition();
    let versions = definition.body["spec"]["versions"].as_array_mut().unwrap();
    for (name, served) in [("v1beta1", true), ("v1alpha1", false)] {
        let mut version = versions[0].clone();
        version["name"] = json!(name);
        version["storage"] = json!(false);
        version["served"] = json!(served);
        versions.push(version);
    }
    let info = define(&definition).unwrap();
    assert_eq!(info.version, "v1");
    assert_eq!(["v1", "v1beta1", "v1alpha1"].map(|it| info.is_served_in(it)), [false, true, false]);
    let further = &info.custom.unwrap().versions[0];
    assert_eq!(further.schema["x-kubernetes-group-version-kind"][0]["version"], "v1beta1");
}

#[test]
fn faults_are_found_by_path() {
    let custom = define(&definition()).unwrap().custom.unwrap();
    let faults = |spec: Value| -> Vec<String> {
        custom.faults(&site(spec), None).into_iter().map(|fault| fault.path).collect()
    };
    assert_eq!(faults(json!({ "domain": "a" })), Vec::<String>::new());
    assert_eq!(faults(json!({})), ["spec.domain"]);
    assert_eq!(
        faults(json!({ "domain": "much too long", "mode": "c", "replicas": 0 })),
        ["spec.domain", "spec.mode", "spec.replicas"]
    );
    assert_eq!(faults(json!({ "domain": "a", "replicas": 1_u64 << 31 })), [".spec.replicas"]);
    assert_eq!(faults(json!({ "domain": 1 })), ["spec.domain"]);
    let mut broken = definition();
    broken.body["spec"]["versions"] = json!([]);
    assert_eq!(define(&broken).unwrap_err().path, "spec.versions");
}

#[test]
fn a_value_that_was_invalid_before_blocks_no_other_change() {
    let custom = define(&definition()).unwrap().custom.unwrap();
    let old = site(json!({ "domain": "a", "mode": "c" }));
    assert_eq!(custom.faults(&site(json!({ "domain": "b", "mode": "c" })), Some(&old)), []);
    let faults = custom.faults(&site(json!({ "domain": "a", "mode": "d" })), Some(&old));
    assert_eq!(faults.iter().map(|fault| fault.path.as_str()).collect::<Vec<_>>(), ["spec.mode"]);
}

#[test]
fn nulls_are_pruned_unless_nullable() {
    let mut definition = definition();
    let fields = &mut fields_of(&mut definition)["spec"]["properties"];
    fields["note"] = json!({ "type": "string", "nullable": true });
    let custom = define(&definition).unwrap().custom.unwrap();
    let mut object = site(json!({ "domain": "a", "replicas": null, "mode": null, "note": null }));
    custom.fill(&mut object);
    assert_eq!(object.body["spec"], json!({ "domain": "a", "replicas": 2, "note": null }));
    assert_eq!(custom.faults(&object, None), []);
}

#[test]
fn invalid_patterns_are_found_in_the_definition() {
    let mut definition = definition();
    assert_eq!(schema_faults(&definition), []);
    fields_of(&mut definition)["spec"]["properties"]["mode"] =
        json!({ "type": "string", "pattern": "(" });
    let faults = schema_faults(&definition);
    let path = "spec.validation.openAPIV3Schema.properties[spec].properties[mode].pattern";
    assert_eq!(faults.iter().map(|fault| fault.path.as_str()).collect::<Vec<_>>(), [path]);
}

#[cfg(feature = "rules")]
#[test]
fn cel_rules_validate_across_fields_and_transitions() {
    let mut definition = definition();
    fields_of(&mut definition)["spec"]["x-kubernetes-validations"] = json!([
        { "rule": "self.mode != 'b' || self.replicas > 2", "message": "mode b needs three replicas" },
        { "rule": "self.domain == oldSelf.domain", "message": "a domain stays" },
    ]);
    assert_eq!(schema_faults(&definition), []);
    let custom = define(&definition).unwrap().custom.unwrap();
    let old = site(json!({ "domain": "a", "mode": "a", "replicas": 2 }));
    let messages = |spec: Value, old: Option<&Object>| -> Vec<(String, String)> {
        let faults = custom.faults(&site(spec), old);
        faults.into_iter().map(|fault| (fault.path, fault.message)).collect()
    };
    let of = |message: &str| [("spec".to_owned(), format!("\"object\": {message}"))];
    let few = json!({ "domain": "a", "mode": "b", "replicas": 2 });
    assert_eq!(messages(few, None), of("mode b needs three replicas"));
    let moved = json!({ "domain": "b", "mode": "a", "replicas": 2 });
    assert_eq!(messages(moved.clone(), None), []);
    assert_eq!(messages(moved, Some(&old)), of("a domain stays"));
    let spec = &mut fields_of(&mut definition)["spec"];
    spec["x-kubernetes-validations"][0]["rule"] = json!("self.mode ==");
    let faults = schema_faults(&definition);
    assert!(faults.len() == 1 && faults[0].path.ends_with("[0].rule"), "{faults:?}");
}

#[cfg(feature = "rules")]
#[test]
fn the_name_can_have_rules() {
    let mut definition = definition();
    let rules = json!([{ "rule": "self == 'default'", "message": "is a singleton" }]);
    let name = json!({ "type": "string", "x-kubernetes-validations": rules });
    fields_of(&mut definition)["metadata"] =
        json!({ "type": "object", "properties": { "name": name } });
    assert_eq!(schema_faults(&definition), []);
    let custom = define(&definition).unwrap().custom.unwrap();
    let faults = custom.faults(&site(json!({ "domain": "a" })), None);
    assert_eq!(faults, [FieldError::invalid("metadata.name", "\"string\": is a singleton")]);
}

#[cfg(feature = "rules")]
#[test]
fn rules_name_fields_as_in_kubernetes() {
    use crate::FieldReason::{self, Forbidden, Invalid};
    let rule = "self.min_size <= self.max__dash__size && self.__namespace__ != 'a'";
    let rules = json!([{ "rule": rule, "reason": "FieldValueForbidden" }]);
    let name = json!({ "type": "string", "x-kubernetes-validations": [{ "rule": "self != 'b'" }] });
    let fields = json!({ "min_size": { "type": "integer" }, "max-size": { "type": "integer" },
        "namespace": name });
    let mut definition = definition();
    let spec = &mut fields_of(&mut definition)["spec"];
    spec["properties"]["room"] =
        json!({ "type": "object", "properties": fields, "x-kubernetes-validations": rules });
    assert_eq!(schema_faults(&definition), []);
    let custom = define(&definition).unwrap().custom.unwrap();
    let faults = |least: i64, namespace: &str| -> Vec<(String, FieldReason)> {
        let room = json!({ "min_size": least, "max-size": 2, "namespace": namespace });
        let faults = custom.faults(&site(json!({ "domain": "a", "room": room })), None);
        faults.into_iter().map(|fault| (fault.path, fault.reason)).collect()
    };
    assert_eq!(faults(1, "c"), []);
    assert_eq!(faults(3, "c"), [("spec.room".to_owned(), Forbidden)]);
    assert_eq!(faults(1, "b"), [("spec.room.namespace".to_owned(), Invalid)]);
}

#[cfg(feature = "rules")]
#[test]
fn a_list_that_is_too_long_for_the_rules_is_refused_at_the_cost_limit() {
    let mut definition = definition();
    let spec = &mut fields_of(&mut definition)["spec"];
    spec["properties"]["names"] = json!({ "type": "array", "items": { "type": "string" } });
    spec["x-kubernetes-validations"] = json!([
        { "rule": "self.names.all(a, self.names.exists_one(b, a == b))", "message": "names are unique" },
    ]);
    let custom = define(&definition).unwrap().custom.unwrap();
    let faults = |names: Vec<String>| -> Vec<String> {
        let faults = custom.faults(&site(json!({ "domain": "a", "names": names })), None);
        faults.into_iter().map(|fault| fault.message).collect()
    };
    assert_eq!(faults(vec!["a".into(), "b".into()]), [""; 0]);
    assert_eq!(faults(vec!["a".into(), "a".into()]), ["\"object\": names are unique"]);
    let refused = faults((0..100_000).map(|number| number.to_string()).collect());
    assert!(refused.len() == 1 && refused[0].contains("cost limit exceeded"), "{refused:?}");
}

#[test]
fn a_cell_has_the_type_of_its_column_or_is_empty() {
    let site = site(json!({ "size": 3, "domain": "a", "since": "1970-01-01T00:00:00Z" }));
    for (kind, path, cell) in [
        ("integer", ".spec.size", json!(3)),
        ("string", ".spec.size", json!("3")),
        ("integer", ".spec.domain", Value::Null),
        ("date", ".spec.domain", json!("<invalid>")),
        ("date", ".spec.since", json!("2m30s")),
        ("string", ".kind", json!("Site")),
    ] {
        assert_eq!(PathColumn::new("A", kind, path).cell(&site, 150), cell, "{kind} {path}");
    }
}
