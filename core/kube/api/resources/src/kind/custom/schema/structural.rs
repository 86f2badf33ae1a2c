//! Structural schemas: every field has a type, and `allOf`, `anyOf`, `oneOf` and `not` only restrict
//! the values of fields that are declared outside of them.

use super::{Faults, Node};
use crate::FieldReason;
use crate::custom::patterns;
use crate::schema::OPEN;
use serde_json::{Value, json};

const EMBEDDED: &str = "x-kubernetes-embedded-resource";
const INT_OR_STRING: &str = "x-kubernetes-int-or-string";

/// The keywords that describe structure, besides Kubernetes' extensions.
const STRUCTURE: &[&str] =
    &["additionalProperties", "default", "description", "nullable", "title", "type"];

pub(super) fn check(root: &Node<'_>, faults: &mut Faults) {
    if !matches!(root.text("type"), "" | "object") {
        faults.push(root.refuse("type", "must be object at the root"));
    }
    if root.has("additionalProperties") {
        faults.push(root.forbid("additionalProperties", "must not be used at the root"));
    }
    let metadata = root.property("metadata");
    let is_free =
        |keyword| matches!(keyword, "default" | "example" | "externalDocs" | "properties" | "type");
    if !metadata.keywords().all(is_free)
        || metadata.properties().any(|(name, _)| !matches!(name, "name" | "generateName"))
    {
        let message = "must not specify anything other than name and generateName, but metadata is implicitly specified";
        faults.push(metadata.fault(FieldReason::Forbidden, message));
    }
    resource(root, faults);
    field(root, "at the root", faults);
    root.junctors().iter().for_each(|junctor| declared(junctor, root, faults));
}

fn field(node: &Node<'_>, place: &str, faults: &mut Faults) {
    if node.text("type") == "array" && !node.has("items") {
        faults.push(node.refuse("items", "must be specified"));
    }
    if node.has(EMBEDDED) {
        embedded(node, faults);
    } else if !["type", INT_OR_STRING, OPEN].iter().any(|keyword| node.has(keyword)) {
        faults.push(node.refuse("type", &format!("must not be empty {place}")));
    }
    for keyword in [OPEN, EMBEDDED].iter().filter(|it| node.has(it) && node.has(INT_OR_STRING)) {
        faults.push(node.refuse(keyword, "must be false if x-kubernetes-int-or-string is true"));
    }
    values(node, faults);
    for inner in node.properties().map(|(_, it)| it).chain(node.inner("additionalProperties")) {
        field(&inner, "for specified object fields", faults);
    }
    if let Some(items) = node.inner("items") {
        field(&items, "for specified array items", faults);
    }
}

fn embedded(node: &Node<'_>, faults: &mut Faults) {
    if node.text("type") != "object" {
        faults.push(node.refuse("type", &format!("must be object if {EMBEDDED} is true")));
    }
    if node.has("additionalProperties") {
        faults.push(
            node.forbid("additionalProperties", &format!("must not be used if {EMBEDDED} is set")),
        );
    }
    if !node.has(OPEN) && !node.has("properties") {
        let message = format!("must not be empty if {EMBEDDED} is true without {OPEN}");
        faults.push(node.refuse("properties", &message));
    }
    resource(node, faults);
}

/// Checks the types of the fields that every object has.
fn resource(node: &Node<'_>, faults: &mut Faults) {
    for (name, wanted) in [("apiVersion", "string"), ("kind", "string"), ("metadata", "object")] {
        let field = node.property(name);
        if field.schema.is_object() && field.text("type") != wanted {
            faults.push(field.refuse("type", &format!("must be {wanted}")));
        }
    }
}

/// Checks the keywords that restrict values.
fn values(node: &Node<'_>, faults: &mut Faults) {
    if let Some(error) = node.schema["pattern"].as_str().and_then(patterns::fault) {
        faults.push(
            node.refuse(
                "pattern",
                &format!("must be a valid regular expression, but isn't: {error}"),
            ),
        );
    }
    // The one place for types within a junctor.
    let either = |schema: &Value| {
        schema["anyOf"].is_array()
            && schema["anyOf"] == json!([{ "type": "integer" }, { "type": "string" }])
    };
    let skipped = format!("{}.anyOf[", node.path);
    for junctor in node.junctors() {
        if !(either(node.schema) && junctor.path.starts_with(&skipped)) {
            restriction(&junctor, faults);
        }
    }
}

/// Checks a schema within a junctor.
fn restriction(node: &Node<'_>, faults: &mut Faults) {
    for keyword in node.keywords() {
        if STRUCTURE.contains(&keyword) || keyword.starts_with("x-kubernetes-") {
            let unset = match keyword {
                "nullable" | OPEN | EMBEDDED | INT_OR_STRING => "false",
                "additionalProperties"
                | "default"
                | "x-kubernetes-list-type"
                | "x-kubernetes-map-type" => "undefined",
                _ => "empty",
            };
            faults.push(node.forbid(keyword, &format!("must be {unset} to be structural")));
        }
    }
    values(node, faults);
    for (name, field) in node.properties() {
        if name == "metadata" {
            faults.push(
                field.fault(FieldReason::Forbidden, "must not be specified in a nested context"),
            );
        }
        restriction(&field, faults);
    }
    node.inner("items").iter().for_each(|items| restriction(items, faults));
}

/// Checks that the fields in a junctor are also in the structure.
fn declared(junctor: &Node<'_>, structure: &Node<'_>, faults: &mut Faults) {
    if !structure.schema.is_object() {
        let message = format!("because it is defined in {}", junctor.path);
        return faults.push(structure.fault(FieldReason::Required, message));
    }
    junctor.junctors().iter().for_each(|inner| declared(inner, structure, faults));
    junctor.inner("items").iter().for_each(|it| declared(it, &structure.get("items"), faults));
    junctor.properties().for_each(|(name, it)| declared(&it, &structure.property(name), faults));
}
