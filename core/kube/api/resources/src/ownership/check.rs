//! Checks an applied configuration against the schema, without which its fields could not be told apart.

use super::extract::element;
use super::set::readable;
use crate::field::excerpt;
use crate::schema::{ListType, Schema};
use serde_json::Value;
use std::collections::BTreeSet;

/// The most faults that are reported.
const MAX_FAULTS: usize = 100;

/// The list items with the same keys in a configuration, and with `types` also its values of the wrong type.
#[must_use]
pub fn check(config: &Value, schema: Schema<'_>, types: bool) -> Vec<String> {
    let mut check = Check { types, faults: Vec::new() };
    check.value(config, schema, &String::new);
    check.faults
}

/// Formats the path of a value.
type Path<'p> = &'p dyn Fn() -> String;

struct Check {
    types: bool,
    faults: Vec<String>,
}

impl Check {
    fn fault(&mut self, path: Path<'_>, message: &str) {
        if self.faults.len() < MAX_FAULTS {
            self.faults.push(format!("{}: {}", excerpt(&path()), excerpt(message)));
        }
    }

    fn value(&mut self, value: &Value, schema: Schema<'_>, path: Path<'_>) {
        let found = match value {
            Value::Null => return,
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        let wanted = schema.type_name().map(|name| if name == "integer" { "number" } else { name });
        match (value, wanted) {
            (_, Some(wanted)) if wanted != found && self.types => {
                self.fault(path, &format!("expected {wanted}, got {found}"));
            }
            (Value::Object(fields), _) => {
                for (name, value) in fields {
                    if let Some(field) = schema.field(name) {
                        self.value(value, field, &|| format!("{}.{name}", path()));
                    }
                }
            }
            (Value::Array(items), _) => self.items(items, schema, path),
            _ => {}
        }
    }

    fn items(&mut self, items: &[Value], schema: Schema<'_>, path: Path<'_>) {
        let Some(item) = schema.item() else { return };
        let (list, mut seen) = (schema.list(), BTreeSet::new());
        for (index, value) in items.iter().enumerate() {
            let step = match list {
                ListType::Atomic => index.to_string(),
                _ => element(list, Some(item), value),
            };
            let shown = || readable(&step);
            self.value(value, item, &|| path() + &shown());
            if let Some(step) = seen.replace(step) {
                self.fault(path, &format!("duplicate entries for key {}", readable(&step)));
            }
        }
    }
}
