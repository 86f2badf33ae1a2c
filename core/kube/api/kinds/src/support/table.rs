//! The table of fields.

use crate::json::is_empty;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

/// The support status of a type's fields.
#[derive(Debug, Default)]
pub(super) struct TypeFields {
    /// Fields that do what Kubernetes' documentation says.
    pub(super) done: BTreeSet<&'static str>,
    /// All others.
    pub(super) remarks: BTreeMap<&'static str, Remark>,
}

/// The status of a field that does not do what its documentation says.
#[derive(Debug)]
pub(super) struct Remark {
    pub(super) effect: Effect,
    pub(super) values: Values,
    /// What to use instead, or what happens.
    pub(super) instead: &'static str,
}

/// What becomes of such a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// It works within a limit.
    Differs,
    Ignored,
    /// The server or the node rejects the object.
    Refused,
}

/// The values that a remark applies to.
#[derive(Debug)]
pub(super) enum Values {
    All,
    Only(Vec<&'static str>),
    Except(Vec<&'static str>),
}

/// The types by their short names, such as `core.v1.PodSpec`.
pub(super) static TYPES: LazyLock<BTreeMap<&'static str, TypeFields>> =
    LazyLock::new(|| parse(include_str!("fields.txt")));

/// The short name of a schema: group, version and type.
pub(super) fn short(schema: &str) -> &str {
    let start = schema.rmatch_indices('.').nth(2).map_or(0, |(at, _)| at + 1);
    &schema[start..]
}

fn parse(text: &'static str) -> BTreeMap<&'static str, TypeFields> {
    let mut types = BTreeMap::new();
    let mut current = "";
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let Some(fields) = line.strip_prefix("  ") else {
            current = line;
            continue;
        };
        let entry: &mut TypeFields = types.entry(current).or_default();
        match remark(fields) {
            Some((name, remark)) => drop(entry.remarks.insert(name, remark)),
            None => entry.done.extend(fields.split_whitespace()),
        }
    }
    types
}

/// A line such as `! type=NodePort | no port is open`.
fn remark(line: &'static str) -> Option<(&'static str, Remark)> {
    let (effect, rest) = match line.split_at_checked(2)? {
        ("~ ", rest) => (Effect::Differs, rest),
        ("! ", rest) => (Effect::Ignored, rest),
        ("x ", rest) => (Effect::Refused, rest),
        _ => return None,
    };
    let (field, instead) = rest.split_once(" | ")?;
    let list = |values: &'static str| values.split(',').collect();
    let (name, values) = match (field.split_once("!="), field.split_once('=')) {
        (Some((name, values)), _) => (name, Values::Except(list(values))),
        (None, Some((name, values))) => (name, Values::Only(list(values))),
        (None, None) => (field, Values::All),
    };
    Some((name, Remark { effect, values, instead }))
}

impl Remark {
    /// Whether clients that set this value are warned.
    pub(super) fn warns_of(&self, value: &Value) -> bool {
        let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let among = |values: &[&str], item: &Value| values.contains(&text(item).as_str());
        match &self.values {
            _ if self.effect == Effect::Differs => false,
            Values::All => !is_empty(value),
            Values::Only(values) => items.iter().any(|item| among(values, item)),
            Values::Except(values) => {
                !is_empty(value) && items.iter().any(|item| !among(values, item))
            }
        }
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
