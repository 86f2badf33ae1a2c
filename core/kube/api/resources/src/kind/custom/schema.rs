//! Checks the schemas in CustomResourceDefinitions: that they use only the supported keywords, are
//! structural, and have valid defaults and rules.

mod keywords;
mod structural;

use super::patterns::Patterns;
use super::validate;
use crate::{FieldError, FieldReason, Object};
use serde_json::Value;
use std::collections::BTreeSet;

type Faults = Vec<FieldError>;

/// The keywords that the root of a schema may have if the kind has the subresource `status`.
const WITH_STATUS: &str = "description example exclusiveMaximum exclusiveMinimum externalDocs format \
    items maxItems maxLength maximum minItems minLength minimum multipleOf pattern properties \
    required title type uniqueItems x-kubernetes-preserve-unknown-fields x-kubernetes-validations";

/// What is wrong with a definition's schemas. As in Kubernetes, a schema that all versions share is
/// reported once, as `spec.validation`.
#[must_use]
pub fn schema_faults(definition: &Object) -> Vec<FieldError> {
    let mut faults = Vec::new();
    for (root, has_status) in roots(definition) {
        let found = faults.len();
        check_root(&root, has_status, &mut faults);
        let is_convertible = !root.any(&keywords::is_unsupported);
        if is_convertible {
            structural::check(&root, &mut faults);
        }
        if is_convertible && faults.len() == found {
            defaults(&root, true, &Patterns::default(), &mut faults);
        }
        #[cfg(feature = "rules")]
        if is_convertible && faults.len() == found {
            faults.extend(super::rules::malformed(root.schema, &root.path));
        }
        keywords::check(&root, keywords::Place::Root, &mut faults);
        if !is_convertible && faults.len() == found {
            faults.push(root.fault(FieldReason::Invalid, "`$schema` is not supported"));
        }
    }
    faults
}

/// The formats of strings in a definition's schemas that are not checked, because they are unknown.
#[must_use]
pub fn unknown_formats(definition: &Object) -> Vec<String> {
    let mut found = BTreeSet::new();
    let mut nodes: Vec<Node<'_>> = roots(definition).into_iter().map(|(root, _)| root).collect();
    while let Some(node) = nodes.pop() {
        let format = node.text("format");
        if node.text("type") == "string" && !format.is_empty() && !validate::is_format(format) {
            found.insert(format.to_owned());
        }
        nodes.extend(node.children());
    }
    found.into_iter().collect()
}

/// The distinct schemas, each with whether its objects have the subresource `status`.
fn roots(definition: &Object) -> Vec<(Node<'_>, bool)> {
    let versions = definition.pointer("/spec/versions").and_then(Value::as_array);
    let versions = versions.map(Vec::as_slice).unwrap_or_default();
    let has_status = |version: &Value| version["subresources"]["status"].is_object();
    let is_shared = versions.windows(2).all(|pair| pair[0]["schema"] == pair[1]["schema"]);
    let distinct = versions.iter().enumerate().take(if is_shared { 1 } else { versions.len() });
    let roots = distinct.map(|(index, version)| {
        let (parent, has_status) = match is_shared {
            true => ("spec.validation".to_owned(), versions.iter().any(has_status)),
            false => (format!("spec.versions[{index}].schema"), has_status(version)),
        };
        let schema = &version["schema"]["openAPIV3Schema"];
        (Node { schema, path: format!("{parent}.openAPIV3Schema") }, has_status)
    });
    roots.filter(|(root, _)| root.schema.is_object()).collect()
}

fn check_root(root: &Node<'_>, has_status: bool, faults: &mut Faults) {
    let is_allowed = |keyword: &str| WITH_STATUS.split(' ').any(|allowed| allowed == keyword);
    if has_status && matches!(root.text("type"), "" | "object") {
        faults.extend(root.keywords().find(|keyword| !is_allowed(keyword)).map(|keyword| {
            let message =
                format!("{keyword} is not allowed at the root with the status subresource");
            root.fault(FieldReason::Invalid, message)
        }));
    }
    if root.has("nullable") {
        faults.push(root.forbid("nullable", "nullable cannot be true at the root"));
    }
}

/// Checks that defaults are valid values without unknown fields.
fn defaults(node: &Node<'_>, is_resource: bool, patterns: &Patterns, faults: &mut Faults) {
    let default = node.get("default");
    if node.has("default") {
        if has_unknown_fields(node.schema, default.schema, is_resource) {
            faults.push(default.fault(FieldReason::Invalid, "must not have unknown fields"));
        }
        faults.extend(validate::value(node.schema, default.schema, &default.path, patterns));
    }
    let is_resource = is_resource || node.has("x-kubernetes-embedded-resource");
    let fields = node.properties().filter(|(name, _)| !(is_resource && is_meta(name)));
    for inner in fields.map(|(_, field)| field).chain(node.inner("items")) {
        defaults(&inner, false, patterns, faults);
    }
}

fn has_unknown_fields(schema: &Value, value: &Value, is_resource: bool) -> bool {
    let is_resource = is_resource || schema["x-kubernetes-embedded-resource"] == true;
    let is_open = schema["x-kubernetes-preserve-unknown-fields"] == true;
    match value {
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            match schema["properties"].get(name).or_else(|| schema.get("additionalProperties")) {
                _ if is_resource && is_meta(name) => false,
                Some(field) => field.is_object() && has_unknown_fields(field, value, false),
                None => !is_open,
            }
        }),
        Value::Array(items) => {
            !is_open && items.iter().any(|item| has_unknown_fields(&schema["items"], item, false))
        }
        _ => false,
    }
}

/// Whether a field is one of those that every object has.
pub(super) fn is_meta(name: &str) -> bool {
    matches!(name, "apiVersion" | "kind" | "metadata")
}

/// A schema, or the value of one of its keywords, with its path in the definition.
#[derive(Clone)]
struct Node<'s> {
    schema: &'s Value,
    path: String,
}

impl<'s> Node<'s> {
    fn get(&self, keyword: &str) -> Self {
        Self { schema: &self.schema[keyword], path: format!("{}.{keyword}", self.path) }
    }

    fn text(&self, keyword: &str) -> &'s str {
        self.schema[keyword].as_str().unwrap_or_default()
    }

    /// Whether a keyword is set. For most of them, false and empty values count as missing.
    fn has(&self, keyword: &str) -> bool {
        const ANY_VALUE: &str = "additionalItems additionalProperties default example items not \
            x-kubernetes-list-type x-kubernetes-map-type";
        let is_empty = match &self.schema[keyword] {
            Value::Null => return false,
            Value::Bool(flag) => !flag,
            Value::String(text) => text.is_empty(),
            Value::Array(items) => items.is_empty(),
            Value::Object(fields) => fields.is_empty(),
            Value::Number(_) => false,
        };
        !is_empty || ANY_VALUE.split(' ').any(|name| name == keyword)
    }

    fn keywords(&self) -> impl Iterator<Item = &'s str> {
        let all = self.schema.as_object().into_iter().flatten();
        all.map(|(keyword, _)| keyword.as_str()).filter(move |keyword| self.has(keyword))
    }

    /// The schema under a keyword.
    fn inner(&self, keyword: &str) -> Option<Self> {
        self.schema[keyword].is_object().then(|| self.get(keyword))
    }

    fn property(&self, name: &str) -> Self {
        let path = format!("{}.properties[{name}]", self.path);
        Self { schema: &self.schema["properties"][name], path }
    }

    fn properties(&self) -> impl Iterator<Item = (&'s str, Self)> {
        let all = self.schema["properties"].as_object().into_iter().flatten();
        all.map(move |(name, _)| (name.as_str(), self.property(name)))
    }

    /// The schemas in `allOf`, `anyOf`, `oneOf` and `not`.
    fn junctors(&self) -> Vec<Self> {
        let mut all = Vec::from_iter(self.inner("not"));
        for keyword in ["allOf", "anyOf", "oneOf"] {
            let list = self.schema[keyword].as_array().into_iter().flatten().enumerate();
            all.extend(list.map(|(index, schema)| Self {
                schema,
                path: format!("{}.{keyword}[{index}]", self.path),
            }));
        }
        all
    }

    fn children(&self) -> Vec<Self> {
        let mut all = self.junctors();
        all.extend(self.properties().map(|(_, field)| field));
        all.extend(self.inner("items").into_iter().chain(self.inner("additionalProperties")));
        all
    }

    /// Whether this schema or one within it passes a test.
    fn any(&self, test: &dyn Fn(&Node<'_>) -> bool) -> bool {
        test(self) || self.children().iter().any(|child| child.any(test))
    }

    fn fault(&self, reason: FieldReason, message: impl Into<String>) -> FieldError {
        FieldError::new(&self.path, reason, message)
    }

    fn forbid(&self, keyword: &str, message: &str) -> FieldError {
        self.get(keyword).fault(FieldReason::Forbidden, message)
    }

    /// The error of a keyword that is missing, or has the wrong value.
    fn refuse(&self, keyword: &str, message: &str) -> FieldError {
        let value = self.get(keyword);
        match self.has(keyword) {
            true => value.fault(FieldReason::Invalid, format!("{}: {message}", value.schema)),
            false => value.fault(FieldReason::Required, message),
        }
    }
}
