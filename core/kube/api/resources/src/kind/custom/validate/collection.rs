//! Lists and objects: their sizes, their required fields, and what they contain.

use super::wording::counted;
use super::{SchemaValidator, bound, child};
use crate::custom::ratchet::{FormerItems, field_schema};
use crate::{FieldReason, field};
use serde_json::{Map, Value};

impl SchemaValidator<'_> {
    pub(super) fn list(
        &mut self,
        schema: &Value,
        items: &[Value],
        old: Option<&Value>,
        path: &str,
    ) {
        let mut former = FormerItems::new(schema, old);
        for (index, item) in items.iter().enumerate() {
            self.value(&schema["items"], item, former.take(item), &field::item(path, index));
        }
        let bounds = ["minItems", "maxItems"].map(|keyword| bound(schema, keyword));
        self.size(items.len(), bounds, "items", path);
    }

    pub(super) fn fields(
        &mut self,
        schema: &Value,
        fields: &Map<String, Value>,
        old: Option<&Value>,
        path: &str,
    ) {
        let bounds = ["minProperties", "maxProperties"].map(|keyword| bound(schema, keyword));
        self.size(fields.len(), bounds, "properties", path);
        for (name, value) in fields {
            let old = old.and_then(|old| old.get(name));
            self.value(field_schema(schema, name), value, old, &child(path, name));
        }
        self.required(schema, path, |name| fields.contains_key(name));
    }

    pub(super) fn required(&mut self, schema: &Value, path: &str, has: impl Fn(&str) -> bool) {
        let names = field::items(&schema["required"]).iter().filter_map(Value::as_str);
        for name in names.filter(|name| !has(name)) {
            self.fault(&child(path, name), FieldReason::Required, "");
        }
    }

    fn size(&mut self, count: usize, [least, most]: [Option<usize>; 2], what: &str, path: &str) {
        if let Some(least) = least.filter(|least| count < *least) {
            self.should(path, count, &format!("have at least {least} {what}"));
        }
        if let Some(most) = most.filter(|most| count > *most) {
            let message = format!("{count}: must have at most {}", counted(most, "item"));
            self.fault(path, FieldReason::TooMany, message);
        }
    }
}
