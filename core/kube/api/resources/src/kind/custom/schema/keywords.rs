//! The keywords of OpenAPI that definitions may use, and Kubernetes' extensions for lists and maps.

use super::{Faults, Node, is_meta};
use crate::FieldReason;
use crate::schema::OPEN;
use serde_json::Value;
use std::collections::BTreeSet;

const LIST_TYPE: &str = "x-kubernetes-list-type";
const LIST_KEYS: &str = "x-kubernetes-list-map-keys";
const MAP_TYPE: &str = "x-kubernetes-map-type";
const EMBEDDED: &str = "x-kubernetes-embedded-resource";

const UNSUPPORTED: &[&str] =
    &["$ref", "additionalItems", "definitions", "dependencies", "id", "patternProperties"];

/// Keywords with their allowed values, and the type that a schema must have for them.
const CHOICES: &[(&str, &[&str], Option<&str>)] = &[
    ("type", &["array", "boolean", "integer", "number", "object", "string"], None),
    (LIST_TYPE, &["atomic", "map", "set"], Some("array")),
    (MAP_TYPE, &["atomic", "granular"], Some("object")),
];

/// What a schema describes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Place {
    Root,
    Field,
    /// A part of `apiVersion`, `kind` or `metadata`, with whether it may have defaults.
    Meta(bool),
}

/// Whether a schema cannot be checked for being structural.
pub(super) fn is_unsupported(node: &Node<'_>) -> bool {
    UNSUPPORTED.iter().chain(&["$schema"]).any(|keyword| node.has(keyword))
        || node.schema["items"].is_array()
        || node.schema[OPEN] == false
}

pub(super) fn check(node: &Node<'_>, place: Place, faults: &mut Faults) {
    let mut forbid = |keyword: &str, is_forbidden: bool, message: &str| {
        faults.extend((is_forbidden && node.has(keyword)).then(|| node.forbid(keyword, message)));
    };
    UNSUPPORTED.iter().for_each(|keyword| forbid(keyword, true, "is not supported"));
    forbid("uniqueItems", true, "takes quadratic time: use x-kubernetes-list-type instead");
    forbid(
        "items",
        node.schema["items"].is_array(),
        "items must be a schema object and not an array",
    );
    forbid("default", place == Place::Meta(false), "must not be set in these metadata");
    forbid(EMBEDDED, matches!(place, Place::Meta(_)), "must not be used inside of resource meta");
    let is_mixed = node.has("properties") && node.schema["additionalProperties"] != true;
    forbid(
        "additionalProperties",
        is_mixed,
        "additionalProperties and properties are mutually exclusive",
    );
    if node.schema[OPEN] == false {
        faults.push(node.get(OPEN).fault(FieldReason::Invalid, "must be true or undefined"));
    }
    choices(node, faults);
    list(node, faults);
    let inner = if place == Place::Root { Place::Field } else { place };
    for (name, field) in node.properties() {
        let place = match place {
            Place::Root if is_meta(name) => Place::Meta(false),
            Place::Field if is_meta(name) && node.has(EMBEDDED) => Place::Meta(true),
            _ => inner,
        };
        check(&field, place, faults);
    }
    if let Some(entry) = node.inner("additionalProperties") {
        check(&entry, if inner == Place::Field { inner } else { Place::Meta(false) }, faults);
    }
    for child in node.junctors().into_iter().chain(node.inner("items")) {
        check(&child, inner, faults);
    }
}

fn choices(node: &Node<'_>, faults: &mut Faults) {
    for (keyword, allowed, wanted) in CHOICES.iter().filter(|(keyword, ..)| node.has(keyword)) {
        let given = node.text(keyword);
        if !allowed.contains(&given) {
            let message = format!("{given:?}: supported values: {}", allowed.join(", "));
            faults.push(node.get(keyword).fault(FieldReason::NotSupported, message));
        }
        if let Some(wanted) = wanted.filter(|wanted| node.text("type") != *wanted) {
            faults
                .push(node.refuse("type", &format!("must be {wanted} if {keyword} is specified")));
        }
    }
}

fn list(node: &Node<'_>, faults: &mut Faults) {
    let (kind, items) = (node.text(LIST_TYPE), node.get("items"));
    if node.has(LIST_KEYS) && kind != "map" {
        faults
            .push(node.refuse(LIST_TYPE, "must be map if x-kubernetes-list-map-keys is non-empty"));
    }
    if matches!(kind, "map" | "set") && items.has("nullable") {
        faults.push(items.forbid("nullable", "items of a set or map cannot be nullable"));
    }
    let atomic = "must be atomic as item of a list with x-kubernetes-list-type=set";
    match (kind, items.text("type")) {
        ("set", _) if node.text("type") != "array" => {}
        ("set", "array") if items.has(LIST_TYPE) && items.text(LIST_TYPE) != "atomic" => {
            faults.push(items.refuse(LIST_TYPE, atomic));
        }
        ("set", "object") if items.text(MAP_TYPE) != "atomic" => {
            faults.push(items.refuse(MAP_TYPE, atomic));
        }
        ("map", _) => list_map(node, &items, faults),
        _ => {}
    }
}

fn list_map(node: &Node<'_>, items: &Node<'_>, faults: &mut Faults) {
    if !node.has(LIST_KEYS) {
        faults.push(node.refuse(LIST_KEYS, "must not be empty if x-kubernetes-list-type is map"));
    }
    let is_object = items.text("type") == "object";
    if !items.schema.is_object() {
        faults.push(node.refuse("items", "must have a schema if x-kubernetes-list-type is map"));
    } else if !is_object {
        faults.push(items.refuse("type", "must be object if x-kubernetes-list-type is map"));
    }
    let required = items.schema["required"].as_array().into_iter().flatten();
    let required: BTreeSet<&str> = required.filter_map(Value::as_str).collect();
    let mut seen = BTreeSet::new();
    for name in node.schema[LIST_KEYS].as_array().into_iter().flatten().filter_map(Value::as_str) {
        let key = items.property(name);
        if is_object && (key.schema.is_null() || !seen.insert(name)) {
            let message = format!("{name:?}: entries must be distinct names of item properties");
            faults.push(node.get(LIST_KEYS).fault(FieldReason::Invalid, message));
        }
        if is_object && matches!(key.text("type"), "array" | "object") {
            faults.push(key.refuse("type", "a key of a list must have a scalar type"));
        }
        if key.schema.is_object() && !key.has("default") && !required.contains(name) {
            faults
                .push(key.refuse("default", "a key of a list must have a default or be required"));
        }
        if key.has("nullable") {
            faults.push(key.forbid("nullable", "a key of a list cannot be nullable"));
        }
    }
}
