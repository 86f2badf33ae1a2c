//! The OpenAPI schemas of kinds, for code that works with fields by name: patches, field ownership, unknown
//! fields, and OpenAPI documents.
//!
//! Place: the schemas come from `quorate-kinds` for built-in kinds, and from their definitions for others.
//! The extensions are those of Kubernetes: `x-kubernetes-list-type`, `-list-map-keys`, `-map-type`,
//! `-patch-strategy`, `-patch-merge-key`, `-preserve-unknown-fields`.
//!
//! Invariant: what a schema does not describe may have any fields, and is replaced as a whole.

mod prune;
mod texts;

pub use prune::{drop_nulls, prune, prune_structural};
pub use texts::fill_texts;

use crate::GroupKind;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The prefix of references between schemas.
pub const REFERENCE: &str = "#/components/schemas/";

/// The name of the schema of all metadata.
const METADATA: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

/// The schemas of kinds, and those that they refer to. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Schemas {
    components: BTreeMap<String, Arc<Value>>,
    roots: BTreeMap<GroupKind, String>,
}

impl Schemas {
    /// Without schemas.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a named schema.
    pub fn add(&mut self, name: impl Into<String>, schema: Value) {
        self.components.insert(name.into(), Arc::new(schema));
    }

    /// Sets the schema of a kind.
    pub fn root(&mut self, kind: GroupKind, name: impl Into<String>) {
        self.roots.insert(kind, name.into());
    }

    /// All named schemas.
    #[must_use]
    pub fn components(&self) -> &BTreeMap<String, Arc<Value>> {
        &self.components
    }

    /// A named schema for modification.
    pub fn component_mut(&mut self, name: &str) -> Option<&mut Value> {
        self.components.get_mut(name).map(Arc::make_mut)
    }

    /// The name of a kind's schema.
    #[must_use]
    pub fn root_name(&self, kind: &GroupKind) -> Option<&str> {
        self.roots.get(kind).map(String::as_str)
    }

    /// The name of the schema with the extension for this group, version and kind.
    #[must_use]
    pub fn versioned(&self, group: &str, version: &str, kind: &str) -> Option<&str> {
        let is = |schema: &Value| {
            let own = schema.get("x-kubernetes-group-version-kind").and_then(Value::as_array);
            own.into_iter().flatten().any(|own| {
                own["group"] == group && own["version"] == version && own["kind"] == kind
            })
        };
        self.components.iter().find(|(_, schema)| is(schema)).map(|(name, _)| name.as_str())
    }

    /// The kind's schema.
    #[must_use]
    pub fn of(&self, kind: &GroupKind) -> Option<Schema<'_>> {
        self.named(self.root_name(kind)?)
    }

    /// The schema with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<Schema<'_>> {
        let node = self.components.get(name)?;
        Some(Schema { all: self, node, outer: node })
    }
}

/// How the items of a list are identified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListType {
    /// The list is a single value.
    Atomic,
    /// Items are identified by their value.
    Set,
    /// Items are identified by these fields.
    Map(Vec<String>),
}

/// A part of a schema, with references resolved.
#[derive(Clone, Copy, Debug)]
pub struct Schema<'s> {
    all: &'s Schemas,
    node: &'s Value,
    /// The part before references were resolved, which may have extensions of its own.
    outer: &'s Value,
}

impl<'s> Schema<'s> {
    fn at(self, outer: &'s Value) -> Self {
        let reference = outer
            .get("$ref")
            .or_else(|| outer.get("allOf")?.get(0)?.get("$ref"))
            .and_then(Value::as_str)
            .and_then(|path| path.strip_prefix(REFERENCE));
        let found = reference.and_then(|name| self.all.components.get(name));
        let node = found.map_or(outer, |found| &**found);
        Self { all: self.all, node, outer }
    }

    /// The schema of a field, or of any entry of a map.
    #[must_use]
    pub fn field(self, name: &str) -> Option<Self> {
        if name == "metadata" && self.is_resource() {
            return self.all.named(METADATA);
        }
        let declared = self.node.get("properties").and_then(|fields| fields.get(name));
        let entry = || self.node.get("additionalProperties").filter(|node| node.is_object());
        declared.or_else(entry).map(|node| self.at(node))
    }

    /// Whether the field is declared by its name, rather than an entry of a map.
    #[must_use]
    pub fn declares(self, name: &str) -> bool {
        self.node.get("properties").is_some_and(|fields| fields.get(name).is_some())
            || (matches!(name, "apiVersion" | "kind" | "metadata") && self.is_resource())
    }

    /// Whether the value is a whole object, which has a kind and metadata whatever its schema says.
    fn is_resource(self) -> bool {
        self.node.get("x-kubernetes-group-version-kind").is_some()
            || self.extension("x-kubernetes-embedded-resource") == Some(&Value::Bool(true))
    }

    /// The JSON type of the value, if it has only one.
    pub(crate) fn type_name(self) -> Option<&'s str> {
        self.node.get("type").and_then(Value::as_str)
    }

    /// The schema of the items of a list.
    #[must_use]
    pub fn item(self) -> Option<Self> {
        self.node.get("items").map(|node| self.at(node))
    }

    /// Whether undeclared fields are allowed.
    #[must_use]
    pub fn is_open(self) -> bool {
        self.node.get("properties").is_none() || self.preserves_unknown_fields()
    }

    fn preserves_unknown_fields(self) -> bool {
        self.extension("x-kubernetes-preserve-unknown-fields") == Some(&Value::Bool(true))
            || self.node.get("additionalProperties") == Some(&Value::Bool(true))
    }

    /// Names of the declared fields.
    pub fn names(self) -> impl Iterator<Item = &'s str> {
        let fields = self.node.get("properties").and_then(Value::as_object);
        fields.into_iter().flatten().map(|(name, _)| name.as_str())
    }

    /// Whether the value is a plain string, and not one of a type with rules of its own, such as a quantity.
    #[must_use]
    pub fn is_text(self) -> bool {
        self.outer.get("type").and_then(Value::as_str) == Some("string")
    }

    /// How the items of the list are identified; lists are atomic by default.
    #[must_use]
    pub fn list_type(self) -> ListType {
        match self.extension("x-kubernetes-list-type").and_then(Value::as_str) {
            Some("set") => ListType::Set,
            Some("map") => ListType::Map(self.list_keys()),
            _ => ListType::Atomic,
        }
    }

    fn list_keys(self) -> Vec<String> {
        let keys = self.extension("x-kubernetes-list-map-keys").and_then(Value::as_array);
        keys.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    /// Whether the object is a single value, which is owned and replaced as a whole.
    #[must_use]
    pub fn is_atomic_map(self) -> bool {
        self.extension("x-kubernetes-map-type").and_then(Value::as_str) == Some("atomic")
    }

    /// The default value, for list keys that can be left out.
    #[must_use]
    pub fn default_value(self) -> Option<&'s Value> {
        self.extension("default")
    }

    /// Whether strategic merge patches use this strategy for the list or object.
    #[must_use]
    pub fn has_strategy(self, strategy: &str) -> bool {
        let text = self.extension("x-kubernetes-patch-strategy").and_then(Value::as_str);
        text.is_some_and(|text| text.split(',').any(|one| one == strategy))
    }

    /// The field by which strategic merge patches identify the items of the list.
    #[must_use]
    pub fn merge_key(self) -> Option<&'s str> {
        self.extension("x-kubernetes-patch-merge-key").and_then(Value::as_str)
    }

    fn extension(self, name: &str) -> Option<&'s Value> {
        self.outer.get(name).or_else(|| self.node.get(name))
    }
}
