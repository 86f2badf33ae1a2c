//! The names of fields in CEL rules: `__namespace__` for `namespace`, `a__dash__b` for `a-b`.
//!
//! kube-cel has names of its own: it also doubles single underscores, so that `self.min_size` would not
//! exist. It takes the keys of maps as they are; therefore it gets all objects as maps with these names.

use kube_cel::CompiledSchema;
use serde_json::Value;
use std::mem;

/// Words that are no names in CEL.
const RESERVED: &[&str] = &[
    "true",
    "false",
    "null",
    "in",
    "as",
    "break",
    "const",
    "continue",
    "else",
    "for",
    "function",
    "if",
    "import",
    "let",
    "loop",
    "package",
    "namespace",
    "return",
    "var",
    "void",
    "while",
];
/// What names in CEL cannot contain, and what replaces it, in this order.
const PARTS: &[(&str, &str)] =
    &[("__", "__underscores__"), (".", "__dot__"), ("-", "__dash__"), ("/", "__slash__")];

fn escape(name: &str) -> String {
    if RESERVED.contains(&name) {
        return format!("__{name}__");
    }
    PARTS.iter().fold(name.to_owned(), |name, (part, escaped)| name.replace(*part, escaped))
}

/// The path of a field in the object, from one with escaped names.
pub(super) fn unescape(path: &str) -> String {
    let parts = PARTS.iter().rev();
    let path = parts.fold(path.to_owned(), |path, (part, escaped)| path.replace(*escaped, part));
    RESERVED.iter().fold(path, |path, word| path.replace(&format!("__{word}__"), word))
}

/// Escapes the names in a schema.
pub(super) fn escape_schema(schema: &mut CompiledSchema) {
    schema.is_map = true;
    let properties = mem::take(&mut schema.properties).into_iter();
    schema.properties = properties.map(|(name, inner)| (escape(&name), inner)).collect();
    inner(schema).for_each(escape_schema);
}

/// The schemas directly within a schema.
pub(super) fn inner(schema: &mut CompiledSchema) -> impl Iterator<Item = &mut CompiledSchema> {
    let single = [schema.items.as_deref_mut(), schema.additional_properties.as_deref_mut()];
    let lists = [&mut schema.all_of, &mut schema.any_of, &mut schema.one_of];
    let inner = schema.properties.values_mut().chain(single.into_iter().flatten());
    inner.chain(lists.into_iter().flatten())
}

/// Escapes the names in a value, but not the keys of maps. The names in the schema are escaped already.
pub(super) fn escape_value(schema: &CompiledSchema, value: &mut Value) {
    match value {
        Value::Object(fields) => {
            let escaped = mem::take(fields).into_iter().map(|(name, mut value)| {
                let field = escape(&name);
                let (name, inner) = match schema.properties.get(&field) {
                    Some(inner) => (field, Some(inner)),
                    None => (name, schema.additional_properties.as_deref()),
                };
                if let Some(inner) = inner {
                    escape_value(inner, &mut value);
                }
                (name, value)
            });
            *fields = escaped.collect();
        }
        Value::Array(items) => {
            if let Some(schema) = &schema.items {
                items.iter_mut().for_each(|item| escape_value(schema, item));
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped_as_in_kubernetes() {
        for (name, escaped) in [
            ("minSize", "minSize"),
            ("min_size", "min_size"),
            ("namespace", "__namespace__"),
            ("log-in.a/b", "log__dash__in__dot__a__slash__b"),
            ("a__b", "a__underscores__b"),
        ] {
            assert_eq!(escape(name), escaped);
            assert_eq!(unescape(&format!("spec.{escaped}[0]")), format!("spec.{name}[0]"));
        }
    }
}
