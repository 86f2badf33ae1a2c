//! Validation as data: a table has a row for each field, with the rules that its value must follow.
//!
//! A row names its field by a path such as `spec.ports[].name`. After a name, `[]` stands for every
//! item of a list and `{}` for every value of a map. `?` skips the row if that field is missing: it
//! marks what is a pointer in Kubernetes' Go types. Any other missing field counts as `""`, `0` or
//! empty. The empty path is the value itself.

use super::{Faults, immutable, unsupported};
use crate::json::At;
use quorate_resources::field::excerpt;
use quorate_resources::{FieldReason, Object};
use quorate_types::name::NameError;
use serde_json::Value;
use std::collections::BTreeSet;

/// Paths of fields, each with its rules.
pub(super) type Table = &'static [(&'static str, &'static [Rule])];

/// A rule for texts.
pub(super) type Format = fn(&str) -> Result<(), NameError>;

/// The rules of a row are applied in order, and some of them end the row.
pub(super) enum Rule {
    /// An empty value is an error, and ends the row.
    Required,
    /// An empty value ends the row.
    Optional,
    /// Ends the row unless this field of the value is one of these texts.
    If(&'static str, &'static [&'static str]),
    /// Ends the row if this field of the value is one of these texts.
    Unless(&'static str, &'static [&'static str]),
    /// Reports errors under this path, which is relative to the table. Kubernetes reports some
    /// fields under their list, or under a name that they had in the past.
    As(&'static str),
    /// The field must be missing, for this reason.
    Forbidden(&'static str),
    Text(Format),
    /// The format of the keys of a map. Errors are reported for the map.
    Keys(Format),
    OneOf(&'static [&'static str]),
    AtLeast(i64),
    Between(i64, i64),
    /// The most bytes of a text, or entries of a list or map.
    AtMost(usize),
    /// No two items have the same values in these fields; without fields, no two are equal. Errors
    /// are reported for the item.
    Distinct(&'static [&'static str]),
    /// No two items have the same text in this field. Errors are reported for the field.
    Unique(&'static str),
    Fields(Table),
    With(fn(&At<'_>, &mut Faults)),
}

/// Checks the fields of an object.
pub(super) fn check(object: &Object, table: Table) -> Faults {
    let mut faults = Faults::default();
    for (path, rules) in table {
        let (name, rest) = first_name(path);
        visit(At::top(object, name), rest, &mut |at| apply(at, rules, "", &mut faults));
    }
    faults
}

/// Checks the fields of a value.
pub(super) fn fields(base: &At<'_>, table: Table, faults: &mut Faults) {
    for (path, rules) in table {
        let (name, rest) = first_name(path);
        let first = if name.is_empty() { base.clone() } else { base.field(name) };
        visit(first, rest, &mut |at| apply(at, rules, &base.path, faults));
    }
}

/// Checks one value.
pub(super) fn value(at: &At<'_>, rules: &[Rule], faults: &mut Faults) {
    apply(at.clone(), rules, &at.path, faults);
}

/// Checks that the fields at these paths are the same as in the former object.
pub(super) fn unchanged(new: &Object, old: Option<&Object>, paths: &[&str], faults: &mut Faults) {
    let Some(old) = old else { return };
    for path in paths {
        immutable(&at(new, path), &at(old, path), faults);
    }
}

/// The field at a path of plain names.
pub(super) fn at<'v>(object: &'v Object, path: &str) -> At<'v> {
    let mut names = path.split('.');
    let top = At::top(object, names.next().unwrap_or_default());
    names.fold(top, |at, name| at.field(name))
}

/// The same value under another path.
pub(super) fn renamed<'v>(at: &At<'v>, path: impl Into<String>) -> At<'v> {
    At { value: at.value, path: path.into() }
}

/// The entries of a map, with paths such as `data[key]`.
pub(super) fn entries<'v>(map: &At<'v>) -> impl Iterator<Item = (&'v str, At<'v>)> + use<'v> {
    let path = map.path.clone();
    let entries = map.value.as_object().into_iter().flatten();
    entries.map(move |(key, value)| {
        (key.as_str(), At { value, path: format!("{path}[{}]", excerpt(key)) })
    })
}

/// The texts in a list.
pub(super) fn texts<'v>(list: &At<'v>) -> Vec<&'v str> {
    list.value.as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

/// Checks the format of a text that is not the value itself, such as its key.
pub(super) fn format(at: &At<'_>, text: &str, format: Format, faults: &mut Faults) {
    faults.extend(format(text).err().map(|error| at.invalid(error.to_string())));
}

fn first_name(path: &str) -> (&str, &str) {
    path.split_at(path.find(['.', '?', '[', '{']).unwrap_or(path.len()))
}

/// Calls a function for every value that the rest of a path leads to.
fn visit<'v>(at: At<'v>, rest: &str, found: &mut dyn FnMut(At<'v>)) {
    if let Some(rest) = rest.strip_prefix('?') {
        if at.is_set() {
            visit(at, rest, found);
        }
    } else if let Some(rest) = rest.strip_prefix("[]") {
        at.items().for_each(|item| visit(item, rest, found));
    } else if let Some(rest) = rest.strip_prefix("{}") {
        entries(&at).for_each(|(_, entry)| visit(entry, rest, found));
    } else if let Some(rest) = rest.strip_prefix('.') {
        let (name, rest) = first_name(rest);
        visit(at.field(name), rest, found);
    } else {
        found(at);
    }
}

fn apply(mut at: At<'_>, rules: &[Rule], base: &str, faults: &mut Faults) {
    let is = |at: &At<'_>, name: &str, texts: &[&str]| {
        texts.contains(&at.value[name].as_str().unwrap_or_default())
    };
    for rule in rules {
        match *rule {
            Rule::Required if at.is_empty() => return faults.push(at.required("must be set")),
            Rule::Optional if at.is_empty() => return,
            Rule::If(name, texts) if !is(&at, name, texts) => return,
            Rule::Unless(name, texts) if is(&at, name, texts) => return,
            Rule::Required | Rule::Optional | Rule::If(..) | Rule::Unless(..) => {}
            Rule::As(path) if base.is_empty() => at.path = path.to_owned(),
            Rule::As(path) => at.path = format!("{base}.{path}"),
            Rule::Forbidden(message) if at.is_set() => faults.push(at.forbidden(message)),
            Rule::OneOf(texts) if !texts.contains(&at.text()) => {
                faults.push(unsupported(&at, texts));
            }
            Rule::Forbidden(_) | Rule::OneOf(_) => {}
            Rule::Text(rule) => format(&at, at.text(), rule, faults),
            Rule::Keys(rule) => entries(&at).for_each(|(key, _)| format(&at, key, rule, faults)),
            Rule::AtLeast(least) => between(&at, least, i64::MAX, faults),
            Rule::Between(least, most) => between(&at, least, most, faults),
            Rule::AtMost(most) => at_most(&at, most, faults),
            Rule::Distinct(names) => distinct(&at, names, faults),
            Rule::Unique(name) => {
                let fields = at.items().map(|item| item.field(name));
                no_repeats(fields.map(|field| (format!("{:?}", field.text()), field)), faults);
            }
            Rule::Fields(table) => fields(&at, table, faults),
            Rule::With(check) => check(&at, faults),
        }
    }
}

fn between(at: &At<'_>, least: i64, most: i64, faults: &mut Faults) {
    let number = at.integer().unwrap_or(0);
    if !(least..=most).contains(&number) {
        faults.push(at.invalid(match most {
            i64::MAX => format!("must be greater than or equal to {least}, is {number}"),
            _ => format!("must be between {least} and {most}, inclusive, is {number}"),
        }));
    }
}

fn at_most(at: &At<'_>, most: usize, faults: &mut Faults) {
    let (length, unit) = match at.value {
        Value::Array(items) => (items.len(), "items"),
        Value::Object(entries) => (entries.len(), "entries"),
        _ => (at.text().len(), "bytes"),
    };
    if length > most {
        let message = format!("must have at most {most} {unit}, has {length}");
        faults.push(at.fault(FieldReason::TooLong, message));
    }
}

fn distinct(list: &At<'_>, names: &[&str], faults: &mut Faults) {
    let part = |value: &Value| match value {
        Value::Null => "\"\"".to_owned(),
        value => value.to_string(),
    };
    let key = |item: &Value| match names {
        [] => part(item),
        _ => names.iter().map(|name| part(&item[*name])).collect::<Vec<_>>().join(", "),
    };
    no_repeats(list.items().map(|item| (key(item.value), item)), faults);
}

/// Reports every value whose key has occurred before.
pub(super) fn no_repeats<'v>(values: impl Iterator<Item = (String, At<'v>)>, faults: &mut Faults) {
    let mut seen = BTreeSet::new();
    for (key, at) in values {
        if let Some(key) = seen.replace(key) {
            faults.push(at.fault(FieldReason::Duplicate, format!("{key} occurs twice")));
        }
    }
}
