//! Keeps the stored JSON where a write only spells it differently, so that it makes no new generation.

use super::{Codec, Fields};
use crate::kind::evolution::merge;
use crate::{KindInfo, Object};
use serde_json::Value;

impl Codec {
    /// Takes from `old` whatever the writer has decoded and written back unchanged, and the fields that its type lacks.
    pub(crate) fn keep_unchanged(self, new: &mut Object, old: &Object) {
        if new.body == old.body || new.api_version != old.api_version {
            return;
        }
        let (Ok(meant), Ok(seen)) = (self.meaning(new), self.meaning(old)) else { return };
        let mut merged = new.with_body(new.body.clone());
        merge::fields(&seen, &mut merged.body, &old.body);
        // What is not spelled as the type would was written as JSON, and is meant as it stands.
        let literal = new.body.iter().filter(|(name, value)| meant.get(*name) != Some(*value));
        merged.body.extend(literal.map(|(name, value)| (name.clone(), value.clone())));
        // A type need not have the status.
        merged.body.retain(|name, _| name != "status" || new.body.contains_key(name));
        // A field may mean something else beside a changed one, such as the tag of an enum.
        if self.meaning(&merged).is_ok_and(|it| it == meant) {
            new.body = merged.body;
        }
    }
}

/// Keeps `2` for `2.0` and the reverse, where the schema says `number`: typed clients of the API read both as one float.
pub(crate) fn keep_numbers(info: &KindInfo, new: &mut Object, old: &Object) {
    if let Some(custom) = &info.custom {
        fields(&custom.schema, &mut new.body, &old.body);
    }
}

fn fields(schema: &Value, new: &mut Fields, old: &Fields) {
    for (name, new) in new {
        let schema = schema["properties"].get(name).or_else(|| schema.get("additionalProperties"));
        if let (Some(schema), Some(old)) = (schema, old.get(name)) {
            value(schema, new, old);
        }
    }
}

fn value(schema: &Value, new: &mut Value, old: &Value) {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => fields(schema, new, old),
        (Value::Array(new), Value::Array(old)) => {
            new.iter_mut().zip(old).for_each(|(new, old)| value(&schema["items"], new, old));
        }
        (Value::Number(new), Value::Number(old)) if schema["type"] == "number" => {
            let is_exact = |float: f64| float.abs() < 2_f64.powi(53) && old.as_f64() == Some(float);
            if new.as_f64().is_some_and(is_exact) {
                new.clone_from(old);
            }
        }
        _ => {}
    }
}
