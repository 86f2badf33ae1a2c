//! Builds the [`KindInfo`] of a derived kind.

use crate::custom::{CustomKind, PathColumn};
use crate::kind::evolution::Conversion;
use crate::{FieldError, Kind, KindInfo, Object};
use serde_json::Value;
use std::sync::Arc;

/// A kind whose schema was derived from its type.
#[derive(Debug)]
#[must_use]
pub struct KindBuilder {
    info: KindInfo,
    schema: Value,
    columns: Vec<PathColumn>,
    conversions: Vec<Conversion>,
}

impl KindBuilder {
    /// A kind with this schema. If that has a status, so has the kind.
    pub fn new(mut info: KindInfo, schema: Value) -> Self {
        info.status = schema["properties"].get("status").is_some();
        Self { info, schema, columns: Vec::new(), conversions: Vec::new() }
    }

    /// Adds a short name.
    pub fn short_name(mut self, name: &str) -> Self {
        self.info.short_names.push(name.to_owned());
        self
    }

    /// Adds a category.
    pub fn category(mut self, name: &str) -> Self {
        self.info.categories.push(name.to_owned());
        self
    }

    /// Sets the validation.
    pub fn validate(mut self, validate: fn(&Object, Option<&Object>) -> Vec<FieldError>) -> Self {
        self.info.validate = validate;
        self
    }

    /// Adds a column, with the type and the description of its field.
    pub fn column(mut self, name: &str, path: &str, is_wide: bool) -> Self {
        let names = path.split('.').filter(|name| !name.is_empty());
        let field = names.fold(&self.schema, |schema, name| &schema["properties"][name]);
        let is_plain = |kind: &&str| matches!(*kind, "integer" | "number" | "boolean");
        let kind = field["type"].as_str().filter(is_plain).unwrap_or("string");
        let description = field["description"].as_str().unwrap_or_default().to_owned();
        let column = PathColumn::new(name, kind, path);
        self.columns.push(PathColumn { description, priority: i64::from(is_wide), ..column });
        self
    }

    /// Adds a version in which the kind `K` is served, and perhaps stored.
    pub fn version<K, Other>(mut self, is_storage: bool) -> Self
    where
        K: Kind + From<Other>,
        Other: Kind + From<K>,
    {
        self.conversions.push(Conversion::new::<K, Other>(is_storage));
        self
    }

    /// The kind.
    #[must_use]
    pub fn build(self) -> KindInfo {
        let Self { info, schema, mut columns, conversions } = self;
        if !columns.is_empty() {
            columns.insert(0, PathColumn::name());
            columns.push(PathColumn::age());
        }
        let custom = CustomKind::derived(&info, schema, columns, conversions);
        KindInfo { custom: Some(Arc::new(custom)), ..info }
    }
}

/// Validates an object as its Rust type.
pub fn validate<K: Kind>(
    object: &Object,
    old: Option<&Object>,
    validate: impl FnOnce(&K, Option<&K>) -> Vec<FieldError>,
) -> Vec<FieldError> {
    match object.decode::<K>() {
        Ok(value) => validate(&value, old.and_then(|old| old.decode().ok()).as_ref()),
        Err(error) => error.causes().to_vec(),
    }
}
