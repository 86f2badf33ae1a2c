//! Sets the defaults of structural schemas in every existing object and list, and removes the nulls
//! that a schema does not allow. Integers and times get the spelling that Go can read.

use crate::canonical::table;
use crate::timestamp;
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::{Map, Value};

type Fields = Map<String, Value>;

/// Sets the defaults of an object's fields, unless they do not [`fit`].
pub(super) fn fill(schema: &Value, object: &mut Fields) {
    if fit(schema, object) {
        fields(schema, object);
    }
}

/// Whether the defaults that an object lacks are small enough to be stored. Those of a list's items are repeated for
/// each item, and can themselves be lists whose items have defaults.
pub(super) fn fit(schema: &Value, object: &Fields) -> bool {
    let mut budget = MAX_OBJECT_BYTES;
    charge_fields(schema, object, &mut budget).is_some()
}

fn charge_fields(schema: &Value, object: &Fields, budget: &mut usize) -> Option<()> {
    let declared = schema.get("properties").and_then(Value::as_object);
    for (name, schema) in declared.into_iter().flatten() {
        if let Some(default) = schema.get("default")
            && !object.contains_key(name)
        {
            *budget = budget.checked_sub(name.len() + 3 + default.to_string().len())?;
            charge(schema, default, budget)?;
        }
    }
    let mut known = object.iter().filter_map(|(name, it)| Some((of_field(schema, name)?, it)));
    known.try_for_each(|(schema, value)| charge(schema, value, budget))
}

fn charge(schema: &Value, value: &Value, budget: &mut usize) -> Option<()> {
    match (value, schema.get("items")) {
        (Value::Object(object), _) => charge_fields(schema, object, budget),
        (Value::Array(items), Some(schema)) => {
            items.iter().try_for_each(|item| charge(schema, item, budget))
        }
        (Value::Null, _) => {
            let Some(default) = default_for_null(schema) else { return Some(()) };
            *budget = budget.checked_sub(default.to_string().len())?;
            charge(schema, default, budget)
        }
        _ => Some(()),
    }
}

fn is_nullable(schema: &Value) -> bool {
    schema.get("nullable") == Some(&Value::Bool(true))
}

fn fields(schema: &Value, object: &mut Fields) {
    let declared = schema.get("properties").and_then(Value::as_object);
    for (name, schema) in declared.into_iter().flatten() {
        if let Some(default) = schema.get("default")
            && !object.contains_key(name)
        {
            let mut default = default.clone();
            any(schema, &mut default, drop_nulls);
            object.insert(name.clone(), default);
        }
    }
    for (name, value) in object.iter_mut() {
        if let Some(schema) = of_field(schema, name) {
            replace_nulls(schema, value);
            any(schema, value, fields);
        }
    }
    // Defaults are checked for unknown fields everywhere but here.
    if let Some(Value::Object(metadata)) = object.get_mut("metadata")
        && schema["x-kubernetes-embedded-resource"] == true
        && let Some(known) = table::of_kind("meta.k8s.io/v1", "ObjectMeta")
    {
        metadata.retain(|name, _| known.member(name).is_some());
    }
}

/// Sets the defaults of entries of maps and items of lists, which can only be missing by being null.
fn replace_nulls(schema: &Value, value: &mut Value) {
    if value.is_null()
        && let Some(default) = default_for_null(schema)
    {
        value.clone_from(default);
    }
    if let (Value::Array(items), Some(schema)) = (value, schema.get("items")) {
        items.iter_mut().for_each(|item| replace_nulls(schema, item));
    }
}

fn default_for_null(schema: &Value) -> Option<&Value> {
    schema.get("default").filter(|default| !default.is_null() && !is_nullable(schema))
}

/// Removes the nulls that the schema does not allow: they count as missing. In fields that it does not
/// describe, null is a value.
pub(super) fn drop_nulls(schema: &Value, object: &mut Fields) {
    if default_for_null(&schema["additionalProperties"]).is_none() {
        object.retain(|name, value| {
            !value.is_null() || of_field(schema, name).is_none_or(is_nullable)
        });
    }
    below(schema, object, drop_nulls);
}

/// The schema of a field, or of any entry of a map.
fn of_field<'s>(schema: &'s Value, name: &str) -> Option<&'s Value> {
    let declared = schema.get("properties").and_then(|fields| fields.get(name));
    declared.or_else(|| schema.get("additionalProperties").filter(|it| it.is_object()))
}

/// Calls a function for the objects in an object's fields, and in their lists.
pub(crate) fn below(schema: &Value, object: &mut Fields, visit: fn(&Value, &mut Fields)) {
    for (name, value) in object.iter_mut() {
        if let Some(schema) = of_field(schema, name) {
            any(schema, value, visit);
        }
    }
}

fn any(schema: &Value, value: &mut Value, visit: fn(&Value, &mut Fields)) {
    match value {
        Value::Object(object) => visit(schema, object),
        Value::Array(items) => {
            if let Some(schema) = schema.get("items") {
                items.iter_mut().for_each(|item| any(schema, item, visit));
            }
        }
        // Go does not read `2.0` as an integer.
        Value::Number(number) if number.is_f64() && schema["type"] == "integer" => {
            if let Some(whole) = number.as_f64().and_then(|it| it.to_string().parse::<i64>().ok()) {
                *number = whole.into();
            }
        }
        // Nor `t` and `z` in a time.
        Value::String(text)
            if schema["format"] == "date-time" && timestamp::parse(text).is_some() =>
        {
            text.make_ascii_uppercase();
        }
        _ => {}
    }
}
