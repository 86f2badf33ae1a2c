//! The OpenAPI schemas of kinds, for code that works with fields by name: patches, field ownership, unknown
//! fields, and OpenAPI documents.
//!
//! The schemas come from `quorate-kinds` for built-in kinds, and from their definitions for others. The extensions are
//! those of Kubernetes: `x-kubernetes-list-type`, `-list-map-keys`, `-map-type`, `-patch-strategy`, `-patch-merge-key`,
//! `-preserve-unknown-fields`.
//!
//! Invariant: what a schema does not describe may have any fields, and is replaced as a whole.

mod lists;
mod node;
mod prune;
mod texts;

#[doc(hidden)]
pub use lists::annotate_lists;
pub use prune::{drop_nulls, prune, prune_structural};
pub use texts::fill_texts;

use crate::GroupKind;
use node::{Compiled, Node};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// The prefix of references between schemas.
pub const REFERENCE: &str = "#/components/schemas/";

/// The name of the schema of all metadata.
pub(crate) const METADATA: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

/// The schemas of kinds, and those that they refer to. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Schemas {
    pub(crate) components: BTreeMap<String, Arc<Value>>,
    roots: BTreeMap<GroupKind, String>,
    compiled: Arc<OnceLock<Compiled>>,
}

impl Schemas {
    /// Without schemas.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a named schema.
    pub fn add(&mut self, name: impl Into<String>, schema: Value) {
        self.compiled = Arc::default();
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
        self.compiled = Arc::default();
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
        Schema::named(self.compiled.get_or_init(|| Compiled::new(&self.components)), name)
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

/// Marks a value that may have any fields.
pub(crate) const OPEN: &str = "x-kubernetes-preserve-unknown-fields";
/// Marks an enum with data. Its value is the name of the field that holds the variant's name, or `true`.
pub(crate) const UNION: &str = "x-quorate-union";

/// How the variants of an enum with data are told apart.
#[derive(Debug)]
pub(crate) enum Union {
    /// By the value of this field.
    Discriminated(String),
    /// By the names of their fields.
    ByFields,
}

/// A part of a schema, with references resolved.
#[derive(Clone, Copy, Debug)]
pub struct Schema<'s> {
    all: &'s Compiled,
    node: &'s Node,
    /// The part before references were resolved, which may have extensions of its own.
    outer: &'s Node,
}

impl<'s> Schema<'s> {
    fn named(all: &'s Compiled, name: &str) -> Option<Self> {
        let node = all.get(all.position(name)?);
        Some(Self { all, node, outer: node })
    }

    fn at(self, outer: &'s Node) -> Self {
        Self { all: self.all, node: outer.reference.map_or(outer, |at| self.all.get(at)), outer }
    }

    /// The schema of a field, or of any entry of a map.
    #[must_use]
    pub fn field(self, name: &str) -> Option<Self> {
        if name == "metadata" && self.is_resource() {
            return Self::named(self.all, METADATA);
        }
        self.node.property(name).or(self.node.entry.as_deref()).map(|node| self.at(node))
    }

    /// Whether the field is declared by its name, rather than an entry of a map.
    #[must_use]
    pub fn declares(self, name: &str) -> bool {
        self.node.property(name).is_some()
            || (matches!(name, "apiVersion" | "kind" | "metadata") && self.is_resource())
    }

    /// Whether the value is a whole object, which has a kind and metadata whatever its schema says.
    fn is_resource(self) -> bool {
        self.node.is_kind || self.extension(|it| it.is_embedded) == Some(true)
    }

    /// The JSON type of the value, if it has only one.
    pub(crate) fn type_name(self) -> Option<&'s str> {
        self.node.type_name.as_deref()
    }

    /// The schema of the items of a list.
    #[must_use]
    pub fn item(self) -> Option<Self> {
        self.node.item.as_deref().map(|node| self.at(node))
    }

    /// Whether undeclared fields are allowed.
    #[must_use]
    pub fn is_open(self) -> bool {
        self.node.properties.is_none() || self.preserves_unknown_fields()
    }

    fn preserves_unknown_fields(self) -> bool {
        self.extension(|it| it.preserves_unknown_fields) == Some(true) || self.node.allows_entries
    }

    /// Names of the declared fields.
    pub fn names(self) -> impl Iterator<Item = &'s str> {
        self.node.properties.iter().flatten().map(|(name, _)| &**name)
    }

    /// Whether the value is a plain string, and not one of a type with rules of its own, such as a quantity.
    #[must_use]
    pub fn is_text(self) -> bool {
        self.outer.type_name.as_deref() == Some("string")
    }

    /// How the items of the list are identified; lists are atomic by default.
    #[must_use]
    pub fn list_type(self) -> ListType {
        self.list().clone()
    }

    pub(crate) fn list(self) -> &'s ListType {
        self.extension(|it| it.list_type.as_ref()).unwrap_or(&ListType::Atomic)
    }

    /// Whether the object is a single value, which is owned and replaced as a whole.
    #[must_use]
    pub fn is_atomic_map(self) -> bool {
        self.extension(|it| it.is_atomic_map) == Some(true)
    }

    pub(crate) fn union(self) -> Option<&'s Union> {
        self.extension(|it| it.union.as_deref())
    }

    /// The default value, for list keys that can be left out.
    #[must_use]
    pub fn default_value(self) -> Option<&'s Value> {
        self.extension(|it| it.default.as_deref())
    }

    /// Whether strategic merge patches use this strategy for the list or object.
    #[must_use]
    pub fn has_strategy(self, strategy: &str) -> bool {
        let text = self.extension(|it| it.patch_strategy.as_deref());
        text.is_some_and(|text| text.split(',').any(|one| one == strategy))
    }

    /// The field by which strategic merge patches identify the items of the list.
    #[must_use]
    pub fn merge_key(self) -> Option<&'s str> {
        self.extension(|it| it.merge_key.as_deref())
    }

    fn extension<T>(self, of: impl Fn(&'s Node) -> Option<T>) -> Option<T> {
        of(self.outer).or_else(|| of(self.node))
    }
}
