//! Kubernetes' extensions of OpenAPI: embedded objects, and lists whose items are unique.
//!
//! Their errors follow the others, and have the keys of maps in brackets.

use super::wording::printed;
use super::{child, embedded};
use crate::custom::CustomKind;
use crate::custom::ratchet::{FormerItems, field_schema, is_map, keys_of};
use crate::field::{self, Causes, excerpt};
use crate::{FieldError, FieldReason, Object};
use serde_json::{Map, Value};
use std::collections::HashMap;

type Fields = Map<String, Value>;

#[derive(Default)]
pub(super) struct Extensions {
    /// What follows the value in the error of a duplicate.
    explanation: &'static str,
    embedded: Causes,
    lists: Causes,
    undecodable: Option<FieldError>,
}

impl Extensions {
    /// The errors in what has changed. As in Kubernetes, an object that had duplicates may have any.
    ///
    /// # Errors
    /// An embedded object cannot be decoded.
    pub(super) fn of_object(
        kind: &CustomKind,
        object: &Object,
        old: Option<&Object>,
    ) -> Result<Causes, FieldError> {
        let check = |object: &Object, old: Option<&Object>| {
            let explanation = if kind.is_defined { "" } else { " occurs more than once" };
            let mut found = Self { explanation, ..Self::default() };
            found.fields(&kind.schema, &object.body, old.map(|old| &old.body), "");
            found
        };
        let Self { embedded: mut faults, lists, undecodable, .. } = check(object, old);
        if !lists.is_empty() && old.is_none_or(|old| check(old, None).lists.is_empty()) {
            faults.extend(lists);
        }
        undecodable.map_or(Ok(faults), Err)
    }

    pub(super) fn of_value(schema: &Value, value: &Value, path: &str) -> Causes {
        let mut found = Self::default();
        found.value(schema, value, None, path);
        let undecodable = found.undecodable.map(|it| FieldError::invalid(it.path, it.message));
        undecodable.into_iter().chain(found.embedded).chain(found.lists).collect()
    }

    fn value(&mut self, schema: &Value, value: &Value, old: Option<&Value>, path: &str) {
        if !schema.is_object() || old == Some(value) {
            return;
        }
        match value {
            Value::Object(fields) => {
                if schema["x-kubernetes-embedded-resource"] == true {
                    match embedded::faults(value, path) {
                        Ok(faults) => self.embedded.extend(faults),
                        Err(fault) => self.undecodable = Some(fault),
                    }
                }
                self.fields(schema, fields, old.and_then(Value::as_object), path);
            }
            Value::Array(items) => {
                self.distinct(schema, items, path);
                let mut former = FormerItems::new(schema, old);
                for (index, item) in items.iter().enumerate().filter(|(_, it)| is_nested(it)) {
                    self.value(
                        &schema["items"],
                        item,
                        former.take(item),
                        &field::item(path, index),
                    );
                }
            }
            _ => {}
        }
    }

    fn fields(&mut self, schema: &Value, fields: &Fields, old: Option<&Fields>, path: &str) {
        for (name, value) in fields.iter().filter(|(_, value)| is_nested(value)) {
            let path = match schema["properties"].get(name) {
                Some(_) => child(path, name),
                None => format!("{path}[{}]", excerpt(name)),
            };
            self.value(field_schema(schema, name), value, old.and_then(|it| it.get(name)), &path);
        }
    }

    /// Reports the first repetition of each item of a set, or of each key of a map.
    fn distinct(&mut self, schema: &Value, items: &[Value], path: &str) {
        let has_keys = is_map(schema);
        if !has_keys && schema["x-kubernetes-list-type"] != "set" {
            return;
        }
        let mut counts: HashMap<String, usize> = HashMap::new();
        for (index, item) in items.iter().enumerate() {
            if has_keys && !item.is_object() && !item.is_null() {
                let message = printed(item) + ": must be an object for an array of list-type map";
                return self.lists.push(FieldError::invalid(field::item(path, index), message));
            }
            let identity = if has_keys { printed(&keys_of(schema, item)) } else { printed(item) };
            let count = counts.entry(identity.clone()).or_default();
            *count += 1;
            if *count == 2 {
                let path = field::item(path, index);
                let message = identity + self.explanation;
                self.lists.push(FieldError::new(path, FieldReason::Duplicate, message));
            }
        }
    }
}

fn is_nested(value: &Value) -> bool {
    value.is_object() || value.is_array()
}
