use super::*;
use quorate_resources::schema::{ListType, Schema, fill_texts, prune};

#[test]
fn every_built_in_kind_has_a_schema_without_dangling_references() {
    let schemas = schemas();
    for info in crate::registry().kinds() {
        assert!(schemas.of(&info.group_kind()).is_some(), "{}", info.kind);
    }
    let text = serde_json::to_string(schemas.components()).unwrap();
    for reference in text.split("\"$ref\":\"").skip(1) {
        let name = reference.split('"').next().unwrap().strip_prefix(REFERENCE).unwrap();
        assert!(schemas.components().contains_key(name), "{name}");
    }
}

#[test]
fn writers_in_the_process_merge_as_the_api_server_does() {
    fn compare(published: Schema<'_>, own: Schema<'_>, path: &str) {
        let rules = |it: Schema<'_>| {
            let strategies = ["merge", "retainKeys", "replace"].map(|name| it.has_strategy(name));
            format!(
                "{:?}",
                (
                    it.list_type(),
                    it.is_atomic_map(),
                    it.merge_key(),
                    it.default_value(),
                    strategies
                )
            )
        };
        assert_eq!(rules(own), rules(published), "{path}");
        // The schema of schemas is recursive, and is within an atomic list. The type of an object has no owner.
        for name in published
            .names()
            .filter(|name| !["openAPIV3Schema", "apiVersion", "kind"].contains(name))
        {
            // Some fields of releases after 1.34 are missing, and are merged by the default rules.
            if let Some(own) = own.field(name) {
                compare(published.field(name).unwrap(), own, &format!("{path}.{name}"));
            } else {
                assert_eq!(
                    published.field(name).unwrap().list_type(),
                    ListType::Atomic,
                    "{path}.{name}"
                );
            }
        }
        if let Some(item) = published.item() {
            compare(item, own.item().expect(path), path);
        }
    }
    let schemas = schemas();
    for info in crate::registry().kinds().filter(|info| info.kind != NodeUsage::KIND) {
        compare(schemas.of(&info.group_kind()).unwrap(), info.merge_schema().unwrap(), &info.kind);
    }
}

#[test]
fn lists_have_merge_strategies() {
    let schemas = schemas();
    let kind = GroupKind::new("apps", "Deployment");
    let field = |path: &str| {
        path.split('.').fold(schemas.of(&kind).unwrap(), |at, name| {
            at.field(name).unwrap_or_else(|| panic!("{path}: {name}"))
        })
    };
    let containers = field("spec.template.spec.containers");
    assert_eq!(containers.merge_key(), Some("name"));
    assert_eq!(containers.list_type(), ListType::Map(vec!["name".to_owned()]));
    assert_eq!(containers.item().unwrap().field("env").unwrap().merge_key(), Some("name"));
    assert!(field("spec.strategy").has_strategy("retainKeys"));
    assert!(field("spec.selector").is_atomic_map());
    assert_eq!(field("metadata.finalizers").list_type(), ListType::Set);
    assert!(field("metadata.labels").field("anything").is_some());
}

#[test]
fn an_entry_without_a_value_is_an_empty_text() {
    let schemas = schemas();
    let schema = schemas.of(&GroupKind::new("", "Pod")).unwrap();
    let mut pod = json!({ "metadata": { "labels": { "canary": null } }, "spec": {
        "nodeSelector": { "gpu": null }, "hostname": null,
        "containers": [{ "resources": { "limits": { "cpu": null } } }] } });
    fill_texts(schema, &mut pod);
    assert_eq!(pod["metadata"]["labels"]["canary"], "");
    assert_eq!(pod["spec"]["nodeSelector"]["gpu"], "");
    assert_eq!(pod["spec"]["hostname"], Value::Null);
    assert_eq!(pod["spec"]["containers"][0]["resources"]["limits"]["cpu"], Value::Null);
}

#[test]
fn a_gap_in_a_list_is_the_empty_value_of_its_type() {
    let schemas = schemas();
    let schema = schemas.of(&GroupKind::new("", "Pod")).unwrap();
    let mut pod = json!({ "spec": { "imagePullSecrets": [null], "containers": [
        { "args": ["--verbose", null], "env": [null], "ports": null }] } });
    fill_texts(schema, &mut pod);
    assert_eq!(
        pod,
        json!({ "spec": { "imagePullSecrets": [{}], "containers": [
            { "args": ["--verbose", ""], "env": [{}], "ports": null }] } })
    );
}

#[test]
fn unknown_fields_are_found_by_path_and_removed() {
    let schemas = schemas();
    let schema = schemas.of(&GroupKind::new("", "Pod")).unwrap();
    let mut pod = json!({ "spec": { "containers": [{ "name": "a", "imagee": "x" }], "foo": 1 } });
    assert_eq!(prune(schema, &mut pod), ["spec.containers[0].imagee", "spec.foo"]);
    assert_eq!(pod, json!({ "spec": { "containers": [{ "name": "a" }] } }));
}
