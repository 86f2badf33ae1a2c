//! The set of fields in a value, and how list items are identified.

use super::FieldSet;
use crate::schema::{ListType, Schema};
use serde_json::Value;
use std::collections::BTreeMap;

/// The fields that a configuration applies. As in Kubernetes, an object that the schema declares belongs to nobody
/// unless it is empty, and neither does a list whose items have owners.
pub(super) fn extract(value: &Value, schema: Option<Schema<'_>>) -> FieldSet {
    collect(value, schema, false)
}

/// All fields of a value, with the objects and lists that contain them.
pub(super) fn whole(value: &Value, schema: Option<Schema<'_>>) -> FieldSet {
    collect(value, schema, true)
}

fn collect(value: &Value, schema: Option<Schema<'_>>, containers: bool) -> FieldSet {
    let mut set = FieldSet { here: containers, ..FieldSet::default() };
    match value {
        Value::Object(fields) if granular(schema) => {
            set.here |= fields.is_empty();
            for (name, value) in fields {
                let mut below = collect(value, child(schema, name), containers);
                below.here = below.here || !schema.is_some_and(|schema| schema.declares(name));
                set.add(["f:", name].concat(), below);
            }
        }
        Value::Array(items) => {
            let (list, item) = (list_type(schema), schema.and_then(Schema::item));
            if *list == ListType::Atomic {
                return FieldSet::leaf();
            }
            for value in items {
                let element = element(list, item, value);
                let mut below = match list {
                    // The fields of items with the same keys cannot be told apart.
                    ListType::Map(_) if !set.below.contains_key(&element) => {
                        collect(value, item, containers)
                    }
                    _ => FieldSet::default(),
                };
                below.here = true;
                set.add(element, below);
            }
        }
        _ => set.here = true,
    }
    set
}

/// Whether the fields of an object have separate owners, which is the default.
pub(super) fn granular(schema: Option<Schema<'_>>) -> bool {
    !schema.is_some_and(Schema::is_atomic_map)
}

pub(super) fn child<'s>(schema: Option<Schema<'s>>, name: &str) -> Option<Schema<'s>> {
    schema.and_then(|schema| schema.field(name))
}

pub(super) fn list_type(schema: Option<Schema<'_>>) -> &ListType {
    schema.map_or(&ListType::Atomic, Schema::list)
}

/// The path element of a list item.
pub(super) fn element(list: &ListType, item: Option<Schema<'_>>, value: &Value) -> String {
    let ListType::Map(keys) = list else { return format!("v:{value}") };
    let of = |key: &str| value.get(key).or_else(|| child(item, key)?.default_value());
    let mut found = BTreeMap::new();
    found.extend(keys.iter().filter_map(|key| Some((key, of(key)?))));
    let mut text = Vec::with_capacity(48);
    text.extend_from_slice(b"k:");
    // Writing JSON values to memory cannot fail.
    drop(serde_json::to_writer(&mut text, &found));
    String::from_utf8(text).unwrap_or_default()
}
