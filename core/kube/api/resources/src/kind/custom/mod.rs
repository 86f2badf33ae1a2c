//! Kinds with a structural schema: those of CustomResourceDefinitions, and Rust types with a schema
//! ([`crate::KindInfo::with_schema`]).
//!
//! A definition becomes a [`KindInfo`] like that of any other kind. Its schema determines fields, types,
//! bounds, defaults and columns.
//!
//! Regular expressions and CEL rules are compiled when they are first needed.
//!
//! Each version of a definition is a [`KindInfo`] of its own, and objects are stored in one of them. A conversion changes
//! only `apiVersion` and prunes, unless the definition names a webhook, which API servers call, or the versions are Rust
//! types.

mod column;
mod default;
mod define;
mod extend;
mod patterns;
mod ratchet;
#[cfg(feature = "rules")]
mod rules;
mod schema;
mod validate;
mod version;

pub use column::PathColumn;
pub(crate) use default::below;
pub use define::define;
#[doc(hidden)]
pub use extend::is_accepted;
pub use extend::{CLEANUP, definition_kind, extended, served_kind};
pub use schema::{schema_faults, unknown_formats};
#[doc(hidden)]
pub use version::version_rank;

use crate::kind::codec::has_field;
use crate::kind::evolution::Conversion;
use crate::schema::{OPEN, Schemas};
use crate::{FieldError, KindInfo, Object};
use patterns::Patterns;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// The schema of a kind, with everything derived from it.
#[derive(Clone, Debug)]
pub struct CustomKind {
    /// The structural schema of its objects.
    pub schema: Value,
    /// The columns of its table; empty for those of the kind itself.
    pub columns: Vec<PathColumn>,
    /// Fields for field selectors, in addition to those of the kind itself: `spec.domain`.
    pub selectable: Vec<String>,
    /// Further versions in which the kind is served.
    pub versions: Vec<CustomVersion>,
    /// The webhook that converts objects between versions, as the definition names it.
    pub conversion: Option<Value>,
    /// Whether there are several versions, in any of which objects may once have been stored.
    pub is_multiversion: bool,
    /// Whether the schema has defaults, some of which may be newer than a stored object.
    pub has_defaults: bool,
    /// The deprecation warnings for users of a version, by version.
    pub deprecations: BTreeMap<String, String>,
    /// Whether the schema is that of a CustomResourceDefinition, and not of a Rust type.
    pub(crate) is_defined: bool,
    /// The names that a definition has chosen instead of those that follow from the kind.
    pub(crate) singular: Option<String>,
    pub(crate) list_kind: Option<String>,
    /// Whether the schema was derived from a Rust type.
    pub(crate) is_derived: bool,
    /// Whether a derived schema leaves the fields of some parts open, such as those of enums.
    pub(crate) has_untyped_parts: bool,
    /// The versions that are other Rust types.
    pub(crate) conversions: Vec<Conversion>,
    /// The kind in each version of its definition but the stored one, served or not, by the version's name.
    further: BTreeMap<String, Arc<KindInfo>>,
    /// Whether the API serves this version.
    is_served: bool,
    limits: validate::Limits,
    compiled: Arc<Compiled>,
}

/// A version in which a kind is served, but not stored.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct CustomVersion {
    /// Its name: `v1beta1`.
    pub name: String,
    /// The structural schema of its objects, for OpenAPI documents.
    pub schema: Value,
    /// Its fields for field selectors.
    pub selectable: Vec<String>,
}

impl CustomVersion {
    /// Sets the defaults of this version in the JSON of an object. Null counts as missing, unless the schema
    /// allows it.
    pub fn fill(&self, object: &mut Value) {
        if let Value::Object(fields) = object {
            default::drop_nulls(&self.schema, fields);
            default::fill(&self.schema, fields);
        }
    }
}

/// What a write can change, and is therefore checked against the schema. Rules always see the whole object.
#[derive(Clone, Copy)]
pub(crate) enum Scope {
    Object,
    Status,
}

/// The compiled expressions and rules of a schema, shared by all clones.
#[derive(Debug, Default)]
struct Compiled {
    patterns: Patterns,
    merge_schemas: OnceLock<Schemas>,
    #[cfg(feature = "rules")]
    rules: rules::Rules,
}

impl CustomKind {
    /// The schema of a kind that is not from a CustomResourceDefinition.
    pub(crate) fn of(info: &KindInfo, schema: Value) -> Self {
        let schema = define::complete(schema, &info.group, &info.version, &info.kind);
        Self::new(schema, Vec::new())
    }

    /// The schema of a kind with `#[derive(Kind)]`.
    pub(crate) fn derived(
        info: &KindInfo,
        schema: Value,
        columns: Vec<PathColumn>,
        conversions: Vec<Conversion>,
    ) -> Self {
        let version = |Conversion { info: other, .. }: &Conversion| {
            let schema = other.custom.as_ref().map_or_else(define::open, |it| it.schema.clone());
            let schema = define::complete(schema, &info.group, &other.version, &info.kind);
            CustomVersion { name: other.version.clone(), schema, selectable: Vec::new() }
        };
        Self {
            columns,
            versions: conversions.iter().map(version).collect(),
            is_multiversion: !conversions.is_empty(),
            is_derived: true,
            has_untyped_parts: has_field(&schema, OPEN),
            conversions,
            ..Self::of(info, schema)
        }
    }

    fn new(schema: Value, columns: Vec<PathColumn>) -> Self {
        let (selectable, versions) = (Vec::new(), Vec::new());
        let (deprecations, has_defaults) = (BTreeMap::new(), has_field(&schema, "default"));
        Self {
            schema,
            columns,
            selectable,
            versions,
            conversion: None,
            is_multiversion: false,
            has_defaults,
            deprecations,
            is_defined: false,
            singular: None,
            list_kind: None,
            is_derived: false,
            has_untyped_parts: false,
            conversions: Vec::new(),
            further: BTreeMap::new(),
            is_served: true,
            limits: validate::Limits::default(),
            compiled: Arc::default(),
        }
    }

    /// Sets the defaults of the schema. Null counts as missing, unless the schema allows it. If the defaults alone
    /// are too large to be stored, none is set, and [`CustomKind::faults`] says so.
    pub fn fill(&self, object: &mut Object) {
        self.drop_nulls(object);
        default::fill(&self.schema, &mut object.body);
    }

    pub(crate) fn merge_schemas(&self) -> &OnceLock<Schemas> {
        &self.compiled.merge_schemas
    }

    /// Removes the nulls that the schema does not allow.
    pub fn drop_nulls(&self, object: &mut Object) {
        default::drop_nulls(&self.schema, &mut object.body);
    }

    /// All differences between an object and the schema, and the violated CEL rules, some of which
    /// compare the object with its former state.
    #[must_use]
    pub fn faults(&self, object: &Object, old: Option<&Object>) -> Vec<FieldError> {
        self.faults_in(Scope::Object, object, old)
    }

    pub(crate) fn faults_in(
        &self,
        scope: Scope,
        object: &Object,
        old: Option<&Object>,
    ) -> Vec<FieldError> {
        let faults = match validate::object(self, object, old, scope) {
            Ok(faults) => faults,
            Err(undecodable) => return vec![undecodable],
        };
        #[cfg(feature = "rules")]
        let faults = self.compiled.rules.complete(faults, self, object, old);
        faults
    }
}

#[cfg(test)]
mod tests;
