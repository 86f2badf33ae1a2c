//! Renames and removes fields, at any depth.

use crate::custom::below;
use serde_json::{Map, Value};

type Fields = Map<String, Value>;

/// The keyword of a field's schema with the name under which it is stored.
pub(crate) const RENAMED_FROM: &str = "x-quorate-renamed-from";
/// The keyword of an object's schema with the fields that it no longer has.
pub(crate) const REMOVED: &str = "x-quorate-removed";

/// Gives fields their present names. If there are both, the former one wins: a patch has added it.
pub(super) fn rename(schema: &Value, fields: &mut Fields) {
    for (former, present) in renamed(schema) {
        if let Some(value) = fields.remove(former) {
            fields.insert(present.to_owned(), value);
        }
    }
    below(schema, fields, rename);
}

/// Gives fields the names under which they are stored.
pub(super) fn restore_names(schema: &Value, fields: &mut Fields) {
    below(schema, fields, restore_names);
    for (former, present) in renamed(schema) {
        if let Some(value) = fields.remove(present) {
            fields.insert(former.to_owned(), value);
        }
    }
}

/// The former and the present name of each renamed field.
fn renamed(schema: &Value) -> impl Iterator<Item = (&str, &str)> {
    let declared = schema["properties"].as_object().into_iter().flatten();
    declared.filter_map(|(name, field)| Some((field[RENAMED_FROM].as_str()?, name.as_str())))
}

/// Removes the fields that the schema lists as removed.
pub(super) fn drop_removed(schema: &Value, fields: &mut Fields) {
    for name in schema[REMOVED].as_array().into_iter().flatten().filter_map(Value::as_str) {
        fields.remove(name);
    }
    below(schema, fields, drop_removed);
}

/// Removes the fields that the schema does not have.
pub(super) fn prune(schema: &Value, fields: &mut Fields) {
    if let Some(declared) = schema["properties"].as_object()
        && schema["x-kubernetes-preserve-unknown-fields"] != true
    {
        fields.retain(|name, _| declared.contains_key(name));
    }
    below(schema, fields, prune);
}

/// Removes the field at the path of a [`FieldError`](crate::FieldError); returns whether there was one. An index
/// stands for all items of its list, because they have the same type.
pub(super) fn remove(fields: &mut Fields, path: &str) -> bool {
    let mut is_removed = false;
    fields.retain(|name, value| {
        let Some(rest) = after(path, name) else { return true };
        is_removed |= rest.is_empty() || remove_within(value, rest);
        !rest.is_empty()
    });
    is_removed
}

fn remove_within(value: &mut Value, path: &str) -> bool {
    match (value, path.split_once(']')) {
        (Value::Object(fields), _) => remove(fields, path),
        (Value::Array(items), Some((_, rest))) => {
            items.iter_mut().map(|item| usize::from(remove_within(item, rest))).sum::<usize>() > 0
        }
        _ => false,
    }
}

/// The rest of a path that begins with this field.
fn after<'p>(path: &'p str, name: &str) -> Option<&'p str> {
    let rest = match path.strip_prefix('[') {
        Some(path) => path.strip_prefix(name)?.strip_prefix(']')?,
        None if name.contains('.') => return None,
        None => path.strip_prefix('.').unwrap_or(path).strip_prefix(name)?,
    };
    (rest.is_empty() || rest.starts_with(['.', '['])).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_path_removes_its_field_and_no_similar_one() {
        let before =
            json!({ "a": { "b": 1, "bc": 2, "x.y": 3 }, "a.b": 4, "l": [{ "b": 5 }, { "b": 6 }] });
        for (path, pointers) in [
            ("a.b", &["/a/b"][..]),
            ("a[x.y]", &["/a/x.y"]),
            ("[a.b]", &["/a.b"]),
            ("l[0].b", &["/l/0/b", "/l/1/b"]),
            ("a.c", &[]),
        ] {
            let (mut found, mut expected) = (before.clone(), before.clone());
            assert_eq!(
                remove(found.as_object_mut().unwrap(), path),
                !pointers.is_empty(),
                "{path}"
            );
            for (parent, name) in pointers.iter().filter_map(|pointer| pointer.rsplit_once('/')) {
                expected.pointer_mut(parent).unwrap().as_object_mut().unwrap().remove(name);
            }
            assert_eq!(found, expected, "{path}");
        }
    }
}
