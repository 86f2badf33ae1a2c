//! Builds the schemas of structs and enums.

use crate::has_schema::{HasSchema, any};
use crate::kind::evolution::{REMOVED, RENAMED_FROM};
use crate::schema::{OPEN, UNION, drop_nulls};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::cell::RefCell;

/// The schema of an enum with data. `tag` is that of `#[serde(tag)]`.
#[must_use]
pub fn union(tag: Option<&str>) -> Value {
    let mut schema = any();
    schema[UNION] = tag.map_or(json!(true), Value::from);
    schema
}

/// The schema of an enum without data.
#[must_use]
pub fn names(names: &[&str]) -> Value {
    json!({ "type": "string", "enum": names })
}

/// Adds a description, unless it is empty.
#[must_use]
pub fn described(mut schema: Value, description: &str) -> Value {
    if !description.is_empty() {
        schema["description"] = json!(description);
    }
    schema
}

/// Builds the schema of a type. A structural schema has no references, so within itself a type is [`any`].
pub fn unless_recursive<T>(build: impl FnOnce() -> Value) -> Value {
    thread_local! {
        static ENCLOSING: RefCell<Vec<&'static str>> = const { RefCell::new(Vec::new()) };
    }
    let name = std::any::type_name::<T>();
    if ENCLOSING.with_borrow(|names| names.contains(&name)) {
        return any();
    }
    ENCLOSING.with_borrow_mut(|names| names.push(name));
    let schema = build();
    ENCLOSING.with_borrow_mut(Vec::pop);
    schema
}

/// A field of a struct.
#[derive(Debug)]
#[must_use]
pub struct Field {
    schema: Value,
    is_required: bool,
    /// Whether null means the same as leaving it out.
    is_none_by_default: bool,
}

impl Field {
    /// A field of this type.
    pub fn of<T: HasSchema>() -> Self {
        Self { schema: T::schema(), is_required: !T::OPTIONAL, is_none_by_default: T::OPTIONAL }
    }

    /// A field that only its Rust type checks.
    pub fn any() -> Self {
        Self { schema: any(), is_required: false, is_none_by_default: false }
    }

    /// Sets a keyword of its schema.
    pub fn keyword(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.schema[name] = value.into();
        self
    }

    /// Sets the name under which it is stored.
    pub fn renamed_from(self, former: &str) -> Self {
        self.keyword(RENAMED_FROM, former)
    }

    /// Allows it to be missing.
    pub fn optional(self) -> Self {
        Self { is_required: false, ..self }
    }

    /// Sets the value that it gets if it is missing.
    pub fn with_default<T: Serialize>(self, value: &T) -> Self {
        let mut value = quorate_codec::json::Tree::of(value).unwrap_or_default().to_value();
        drop_nulls(&mut value);
        if value.is_null() {
            return self.optional();
        }
        Self { is_none_by_default: false, ..self }.optional().keyword("default", value)
    }

    /// The schema of a struct that is serialized as this field.
    #[must_use]
    pub fn build(self) -> Value {
        self.schema
    }
}

/// A struct with named fields.
#[derive(Debug, Default)]
#[must_use]
pub struct Struct {
    properties: Map<String, Value>,
    required: Vec<Value>,
    removed: Vec<Value>,
    is_open: bool,
}

impl Struct {
    /// Adds a field.
    pub fn field(mut self, name: &str, mut field: Field) -> Self {
        if let (true, Value::Object(schema)) = (field.is_none_by_default, &mut field.schema) {
            schema.remove("nullable");
        }
        self.required.extend(field.is_required.then(|| json!(name)));
        self.properties.insert(name.to_owned(), field.schema);
        self
    }

    /// Adds the fields of a field with `#[serde(flatten)]`.
    pub fn flatten(mut self, Field { schema, is_required, .. }: Field) -> Self {
        let list = |keyword: &str| schema[keyword].as_array().cloned().unwrap_or_default();
        let properties = schema["properties"].as_object().cloned();
        self.is_open |= properties.is_none() || schema[OPEN] == true;
        self.properties.extend(properties.unwrap_or_default());
        self.required.extend(list("required").into_iter().filter(|_| is_required));
        self.removed.extend(list(REMOVED));
        self
    }

    /// Adds a field that the struct no longer has.
    pub fn removed(mut self, name: &str) -> Self {
        self.removed.push(json!(name));
        self
    }

    /// The schema.
    #[must_use]
    pub fn build(self) -> Value {
        let mut schema = json!({ "type": "object", "properties": self.properties });
        for (keyword, names) in [("required", self.required), (REMOVED, self.removed)] {
            if !names.is_empty() {
                schema[keyword] = Value::Array(names);
            }
        }
        if self.is_open {
            schema[OPEN] = json!(true);
        }
        schema
    }
}
