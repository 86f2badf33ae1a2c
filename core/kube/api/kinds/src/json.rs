//! Helpers for JSON: sets missing fields, and reads values together with their paths.

use quorate_resources::{FieldError, FieldReason, Object, field};
use serde_json::{Map, Value};
use std::fmt;

/// An object's fields.
pub(crate) type Fields = Map<String, Value>;

/// Sets a field if it is missing. For fields that are pointers in Kubernetes' Go types, for which
/// `0` and `""` are values.
pub(crate) fn fill(fields: &mut Fields, name: &str, value: impl Into<Value>) {
    if fields.get(name).is_none_or(Value::is_null) {
        fields.insert(name.to_owned(), value.into());
    }
}

/// Sets a field if it is missing, `""` or `0`. For all other fields, for which Go does not
/// distinguish these.
pub(crate) fn fill_empty(fields: &mut Fields, name: &str, value: impl Into<Value>) {
    if fields.get(name).is_none_or(is_empty) {
        fields.insert(name.to_owned(), value.into());
    }
}

/// Whether a value is Go's zero value, which stands for a missing field.
pub(crate) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// Maps with keys chosen by users, in which an empty text is a value.
const OWN_KEYS: &[&str] = &["annotations", "labels", "matchLabels", "nodeSelector"];

/// Whether two values are equal if empty fields count as missing.
pub(crate) fn same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            let among = |name: &String| {
                let (one, other) = (one.get(name), other.get(name));
                match (one, other) {
                    _ if OWN_KEYS.contains(&name.as_str()) => one == other,
                    _ => same(one.unwrap_or(ABSENT), other.unwrap_or(ABSENT)),
                }
            };
            one.keys().chain(other.keys().filter(|name| !one.contains_key(*name))).all(among)
        }
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
            one.iter().zip(other).all(|(one, other)| same(one, other))
        }
        _ => one == other || is_empty(one) && is_empty(other),
    }
}

/// The object in a field, if there is one.
pub(crate) fn child_mut<'f>(fields: &'f mut Fields, name: &str) -> Option<&'f mut Fields> {
    fields.get_mut(name)?.as_object_mut()
}

/// The object in a field, which is created if it is missing.
pub(crate) fn child_or_new<'f>(fields: &'f mut Fields, name: &str) -> Option<&'f mut Fields> {
    fill(fields, name, Fields::new());
    child_mut(fields, name)
}

/// The items of the list in a field.
pub(crate) fn items_mut<'f>(
    fields: &'f mut Fields,
    name: &str,
) -> impl Iterator<Item = &'f mut Fields> {
    let items = fields.get_mut(name).and_then(Value::as_array_mut);
    items.into_iter().flatten().filter_map(Value::as_object_mut)
}

/// A value that may be missing, with its path. If the path is empty, so are those of all values
/// below it: see [`At::inspect`].
#[derive(Clone, Debug)]
pub(crate) struct At<'v> {
    pub(crate) value: &'v Value,
    pub(crate) path: String,
}

const ABSENT: &Value = &Value::Null;

/// The same as [`field::child`], but faster: a path is made for every field that is read, and most
/// names need no brackets.
fn child(path: &str, name: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    if path.is_empty() {
        return String::new();
    }
    if name.is_empty() || !name.bytes().all(plain) {
        return field::child(path, name);
    }
    [path, ".", name].concat()
}

impl<'v> At<'v> {
    /// A top-level field of an object.
    pub(crate) fn top(object: &'v Object, name: &str) -> Self {
        Self { value: object.body.get(name).unwrap_or(ABSENT), path: name.to_owned() }
    }

    pub(crate) fn field(&self, name: &str) -> Self {
        let value = self.value.get(name).unwrap_or(ABSENT);
        Self { value, path: child(&self.path, name) }
    }

    /// The entry of a map with keys chosen by users, with its path in Kubernetes' notation for map
    /// keys.
    pub(crate) fn entry(&self, key: &str) -> Self {
        self.below(self.value.get(key).unwrap_or(ABSENT), format_args!("[{key}]"))
    }

    /// A field whose name follows a dot in the path, whatever characters it has.
    pub(crate) fn dotted(&self, name: &str) -> Self {
        self.below(self.value.get(name).unwrap_or(ABSENT), format_args!(".{name}"))
    }

    /// Another value under this path. Kubernetes reports some errors at a path where the value is not.
    pub(crate) fn holding<'o>(&self, value: &'o Value) -> At<'o> {
        At { value, path: self.path.clone() }
    }

    fn below(&self, value: &'v Value, step: fmt::Arguments<'_>) -> Self {
        let path =
            if self.path.is_empty() { String::new() } else { format!("{}{step}", self.path) };
        Self { value, path }
    }

    /// Adds what `find` finds in the value. Most values are valid and paths cost more than the
    /// checks, so it runs without paths first, and again with them only if it has found something.
    pub(crate) fn inspect<T>(&self, found: &mut T, find: impl Fn(&Self, &mut T))
    where
        T: Default + PartialEq,
    {
        let mut any = T::default();
        find(&Self { value: self.value, path: String::new() }, &mut any);
        if any != T::default() {
            find(self, found);
        }
    }

    pub(crate) fn items(&self) -> impl Iterator<Item = Self> + use<'v> {
        let list = self.clone();
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items.map(move |(index, value)| list.below(value, format_args!("[{index}]")))
    }

    /// Visits the values at a path such as `subsets.addresses.ip`. Lists on the way stand for all their items.
    pub(crate) fn visit(&self, path: &str, each: &mut dyn FnMut(&Self)) {
        if self.value.is_array() {
            for item in self.items() {
                item.visit(path, each);
            }
        } else if path.is_empty() {
            each(self);
        } else {
            let (name, rest) = path.split_once('.').unwrap_or((path, ""));
            self.field(name).visit(rest, each);
        }
    }

    /// The number of items in a list.
    pub(crate) fn count(&self) -> usize {
        self.value.as_array().map_or(0, Vec::len)
    }

    /// The keys of a map.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &'v str> + use<'v> {
        self.value.as_object().into_iter().flat_map(Map::keys).map(String::as_str)
    }

    pub(crate) fn is_true(&self) -> bool {
        *self.value == true
    }

    pub(crate) fn forbidden(&self, message: impl Into<String>) -> FieldError {
        self.fault(FieldReason::Forbidden, message)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (&'v str, Self)> + use<'v> {
        let path = self.path.clone();
        let entries = self.value.as_object().into_iter().flatten();
        entries.map(move |(key, value)| (key.as_str(), Self { value, path: child(&path, key) }))
    }

    pub(crate) fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    /// Whether the field is missing or has a value that is equivalent to missing.
    pub(crate) fn is_empty(&self) -> bool {
        is_empty(self.value)
    }

    /// The text; empty if it is missing.
    pub(crate) fn text(&self) -> &'v str {
        self.value.as_str().unwrap_or_default()
    }

    pub(crate) fn integer(&self) -> Option<i64> {
        self.value.as_i64()
    }

    pub(crate) fn required(&self, message: &str) -> FieldError {
        FieldError::required(&self.path, message)
    }

    pub(crate) fn invalid(&self, message: impl Into<String>) -> FieldError {
        FieldError::invalid(&self.path, message)
    }

    pub(crate) fn fault(&self, reason: FieldReason, message: impl Into<String>) -> FieldError {
        FieldError::new(&self.path, reason, message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn paths_are_those_of_all_other_errors() {
        for (path, name) in [("a", "b"), ("a.b[0]", "c_1"), ("a", ""), ("a", "b/c"), ("a", "é")] {
            assert_eq!(child(path, name), field::child(path, name));
        }
    }

    #[test]
    fn paths_are_made_only_if_something_is_found() {
        let value = json!({ "list": [{ "a": 1 }, { "a": -1 }] });
        let (top, seen) = (At { value: &value, path: "spec".into() }, std::cell::Cell::new(0));
        let below = |limit: i64| {
            let mut found = Vec::new();
            top.inspect(&mut found, |at, found| {
                for number in at.field("list").items().map(|item| item.entry("a")) {
                    seen.set(seen.get() + number.path.len());
                    found.extend((number.integer() < Some(limit)).then_some(number.path));
                }
            });
            found
        };
        assert_eq!((below(-1).len(), seen.get()), (0, 0));
        assert_eq!(below(0), ["spec.list[1][a]"]);
    }

    #[test]
    fn empty_values_equal_missing_ones_except_in_user_maps() {
        let one = json!({ "a": { "hostNetwork": false, "hostname": "", "volumes": [] }, "b": 1 });
        assert!(same(&one, &json!({ "a": {}, "b": 1 })));
        assert!(same(&one, &json!({ "b": 1, "a": { "tolerations": null } })));
        assert!(!same(&one, &json!({ "a": { "hostname": "x" }, "b": 1 })));
        assert!(!same(&one, &json!({ "a": {}, "b": 2 })));
        let labelled = json!({ "metadata": { "labels": { "canary": "" } } });
        assert!(!same(&labelled, &json!({ "metadata": { "labels": {} } })));
        assert!(!same(&json!([1]), &json!([1, 0])));
    }
}
