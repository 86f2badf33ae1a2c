//! The columns of a CustomResourceDefinition, with simple JSON paths.
//!
//! Paths consist of names, indexes, ranges, `*` and filters for one field:
//! `.status.conditions[?(@.type=="Ready")].status`. As in Kubernetes, a cell shows the first of several
//! values.

use crate::{Object, timestamp};
use serde_json::{Value, json};
use std::borrow::Cow;

/// One column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathColumn {
    /// Heading.
    pub name: String,
    /// `string`, `integer`, `number`, `boolean` or `date`.
    pub kind: String,
    /// The format of the values.
    pub format: String,
    /// Description of the column.
    pub description: String,
    /// Zero for columns that are always shown, higher for those of wide tables.
    pub priority: i64,
    /// The JSON path of the value.
    pub path: String,
}

impl PathColumn {
    /// A column that is always shown.
    pub(crate) fn new(name: &str, kind: &str, path: &str) -> Self {
        Self {
            name: name.to_owned(),
            kind: kind.to_owned(),
            format: String::new(),
            description: String::new(),
            priority: 0,
            path: path.to_owned(),
        }
    }

    /// The column with the object's name.
    pub(crate) fn name() -> Self {
        Self { format: "name".to_owned(), ..Self::new("Name", "string", ".metadata.name") }
    }

    /// The column with the object's age.
    pub(crate) fn age() -> Self {
        Self::new("Age", "date", ".metadata.creationTimestamp")
    }

    /// The cell of an object. The number is the present in seconds since the Unix epoch.
    #[must_use]
    pub fn cell(&self, object: &Object, now: i64) -> Value {
        let path = self.path.trim().trim_start_matches('.');
        let (first, rest) = path.split_at(end_of_name(path));
        let (start, rest) = match (first, rest) {
            ("metadata", ".name") => (Cow::Owned(json!(object.metadata.name)), ""),
            ("metadata", ".creationTimestamp") => {
                (Cow::Owned(json!(object.metadata.creation_timestamp)), "")
            }
            ("metadata", _) => (Cow::Owned(json!(object.metadata)), rest),
            ("" | "apiVersion" | "kind", _) => (Cow::Owned(json!(object)), path),
            _ => (Cow::Borrowed(object.body.get(&plain(first)).unwrap_or(&Value::Null)), rest),
        };
        find(&start, rest).map_or(Value::Null, |value| self.typed(value, now))
    }

    /// A value in the type of the column; null if it has another.
    fn typed(&self, value: &Value, now: i64) -> Value {
        match (self.kind.as_str(), value) {
            ("date", Value::String(text)) => match timestamp::parse(text) {
                Some(at) => json!(timestamp::duration(now - at)),
                None => json!("<invalid>"),
            },
            ("string", Value::String(_) | Value::Null)
            | ("integer" | "number", Value::Number(_))
            | ("boolean", Value::Bool(_)) => value.clone(),
            ("string", _) => json!(value.to_string()),
            _ => Value::Null,
        }
    }
}

/// The first value at a path.
fn find<'v>(value: &'v Value, path: &str) -> Option<&'v Value> {
    let path = path.trim();
    if path.is_empty() {
        return Some(value);
    }
    if let Some(inner) = path.strip_prefix('[') {
        let (step, rest) = inner.split_once(']')?;
        return items(value, step.trim()).into_iter().find_map(|item| find(item, rest));
    }
    let name = path.strip_prefix('.').unwrap_or(path);
    let end = end_of_name(name);
    find(value.get(plain(&name[..end]))?, &name[end..])
}

/// A name without the quotes around it and the backslashes before its dots.
fn plain(name: &str) -> String {
    name.trim().trim_matches(['"', '\'']).replace("\\.", ".")
}

/// The end of a name in a path: a dot that is not escaped, or a bracket.
fn end_of_name(text: &str) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices() {
        if !escaped && (c == '.' || c == '[') {
            return at;
        }
        escaped = c == '\\' && !escaped;
    }
    text.len()
}

/// What a part of a path in brackets selects.
fn items<'v>(value: &'v Value, step: &str) -> Vec<&'v Value> {
    let list = value.as_array().map(Vec::as_slice).unwrap_or_default();
    if let Some(filter) = step.strip_prefix("?(@.").and_then(|it| it.strip_suffix(')')) {
        let Some((name, wanted)) = filter.split_once("==") else { return Vec::new() };
        let (name, wanted) = (name.trim(), plain(wanted));
        let is_wanted = |item: &&Value| item.get(name).and_then(Value::as_str) == Some(&wanted);
        return list.iter().filter(is_wanted).collect();
    }
    if step.starts_with(['"', '\'']) {
        return value.get(plain(step)).into_iter().collect();
    }
    let (first, end) = match step.split_once(':') {
        Some((first, end)) => (place(first, list).unwrap_or(0), place(end, list)),
        None if step == "*" => (0, None),
        None => match place(step, list) {
            Some(place) => (place, Some(place.saturating_add(1))),
            None => return value.get(step).into_iter().collect(),
        },
    };
    let end = end.unwrap_or(list.len()).min(list.len());
    list.get(first..end).unwrap_or_default().iter().collect()
}

/// The place in a list that a number names. Negative ones count from the end.
fn place(number: &str, list: &[Value]) -> Option<usize> {
    match number.strip_prefix('-') {
        Some(back) => Some(list.len().saturating_sub(back.parse().ok()?)),
        None => number.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The paths are those of Gateway API, Cluster API and Kubeflow, among others.
    #[test]
    fn json_paths_resolve_as_in_kubernetes() {
        let conditions = json!([{ "type": "Created", "status": "True" }, { "type": "Running" }]);
        let addresses = json!([{ "type": "IPAddress" }, { "value": "a" }, { "value": "b" }]);
        let object = json!({ "metadata": { "labels": { "x-k8s.io/cluster": "blue" } },
            "status": { "addresses": addresses, "conditions": conditions } });
        for (path, expected) in [
            (".status.addresses[*].value", Some("a")),
            (".status.addresses[2].value", Some("b")),
            (".status.addresses[-1].value", Some("b")),
            (".status.addresses[3].value", None),
            (".status.addresses[18446744073709551615]", None),
            (".status.conditions[-1:].type", Some("Running")),
            (".status.conditions[0:1].type", Some("Created")),
            (".status.conditions[?(@.type == 'Created')].status", Some("True")),
            (".status.others[-1:].type", None),
            (".metadata.labels['x-k8s\\.io/cluster']", Some("blue")),
            (".metadata.labels.x-k8s\\.io/cluster", Some("blue")),
        ] {
            assert_eq!(find(&object, path).and_then(Value::as_str), expected, "{path}");
        }
    }
}
