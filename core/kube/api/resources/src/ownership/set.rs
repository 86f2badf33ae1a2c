//! Sets of fields, as trees of path elements like those of `fieldsV1`.
//!
//! The elements are those of Kubernetes: `f:name` for a field, `k:{"name":"web"}` for a list item with keys,
//! `v:"text"` for an item of a set. `.` means that the parent itself is owned.

use crate::field::excerpt;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// A set of fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldSet {
    /// Whether the field itself is in the set.
    pub(super) here: bool,
    /// The fields below it.
    pub(super) below: BTreeMap<String, FieldSet>,
}

impl FieldSet {
    /// A field without any below it.
    pub(super) fn leaf() -> Self {
        Self { here: true, below: BTreeMap::new() }
    }

    /// Whether the set is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.here && self.below.is_empty()
    }

    /// Adds the fields of a set below an element. An empty set adds nothing.
    pub(super) fn add(&mut self, element: String, set: Self) {
        if !set.is_empty() {
            self.below.insert(element, set);
        }
    }

    /// Parses `fieldsV1`. Anything but an object counts as empty.
    #[must_use]
    pub fn from_json(json: &Value) -> Self {
        let Some(fields) = json.as_object() else { return Self::default() };
        let below: BTreeMap<String, Self> = fields
            .iter()
            .filter(|(name, _)| *name != ".")
            .map(|(name, value)| {
                let mut set = Self::from_json(value);
                set.here |= set.below.is_empty();
                (name.clone(), set)
            })
            .collect();
        Self { here: fields.contains_key("."), below }
    }

    /// Whether `fieldsV1` may have one of these fields. Most writes take nothing from other managers, and this tells so
    /// without parsing their fields.
    pub(super) fn may_be_in(&self, json: &Value) -> bool {
        let is_in = |(name, it): (&String, &Value)| {
            self.below.get(name).is_some_and(|set| set.may_be_in(it))
        };
        self.here || json.as_object().is_some_and(|fields| fields.iter().any(is_in))
    }

    /// Whether the set has something at or below each field of `fieldsV1`.
    pub(super) fn covers(&self, json: &Value) -> bool {
        let mut fields = json.as_object().into_iter().flatten();
        fields
            .all(|(name, it)| name == "." || self.below.get(name).is_some_and(|set| set.covers(it)))
    }

    /// Whether [`FieldSet::to_json`] would give this.
    pub(super) fn equals(&self, json: &Value) -> bool {
        let Some(fields) = json.as_object() else { return false };
        let has_dot = self.here && !self.below.is_empty();
        fields.len() == self.below.len() + usize::from(has_dot)
            && (!has_dot || fields.contains_key("."))
            && self
                .below
                .iter()
                .all(|(name, set)| fields.get(name).is_some_and(|it| set.equals(it)))
    }

    /// Adds what is below this field to `fieldsV1`, without parsing the rest. Returns whether any of it was new.
    pub(super) fn add_to(self, fields: &mut Map<String, Value>) -> bool {
        let mut is_new = false;
        for (name, set) in self.below {
            let Some(Value::Object(known)) = fields.get_mut(&name) else {
                fields.insert(name, set.into_json());
                is_new = true;
                continue;
            };
            // An empty object stands for the field itself.
            let needs_dot = if known.is_empty() { !set.below.is_empty() } else { set.here };
            is_new |= needs_dot && known.insert(".".to_owned(), Map::new().into()).is_none();
            is_new |= set.add_to(known);
        }
        is_new
    }

    /// Converts the set to `fieldsV1`.
    #[must_use]
    pub fn to_json(&self) -> Value {
        self.clone().into_json()
    }

    pub(super) fn into_json(self) -> Value {
        let mut fields = Map::new();
        if self.here && !self.below.is_empty() {
            fields.insert(".".to_owned(), Value::Object(Map::new()));
        }
        fields.extend(self.below.into_iter().map(|(name, set)| (name, set.into_json())));
        Value::Object(fields)
    }

    /// The union of both sets.
    #[must_use]
    pub fn union(&self, other: &Self) -> Self {
        let mut result = self.clone();
        result.include(other.clone());
        result
    }

    /// Adds the fields of another set.
    pub(super) fn include(&mut self, other: Self) {
        self.here |= other.here;
        if self.below.is_empty() {
            self.below = other.below;
            return;
        }
        for (name, set) in other.below {
            self.below.entry(name).or_default().include(set);
        }
    }

    /// The fields that are only in this set.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Self {
        let mut result = self.clone();
        result.exclude(other);
        result
    }

    /// Removes the fields of another set, and returns whether there were any.
    pub(super) fn exclude(&mut self, other: &Self) -> bool {
        let mut found = self.here && other.here;
        self.here &= !other.here;
        self.below.retain(|name, set| {
            found |= other.below.get(name).is_some_and(|other| set.exclude(other));
            !set.is_empty()
        });
        found
    }

    /// The intersection of both sets.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let mut result = Self { here: self.here && other.here, below: BTreeMap::new() };
        for (name, set) in &self.below {
            if let Some(other) = other.below.get(name) {
                result.add(name.clone(), set.intersection(other));
            }
        }
        result
    }

    /// The paths of the fields, such as `.spec.containers[name="web"].image`.
    #[must_use]
    pub fn paths(&self) -> Vec<String> {
        self.first_paths(&mut { usize::MAX })
    }

    /// The first paths, until their bytes have used up a budget.
    pub(super) fn first_paths(&self, budget: &mut usize) -> Vec<String> {
        let mut paths = Vec::new();
        self.collect("", &mut paths, budget);
        paths
    }

    fn collect(&self, path: &str, paths: &mut Vec<String>, budget: &mut usize) {
        if *budget == 0 {
            return;
        }
        if self.here {
            *budget = budget.saturating_sub(path.len());
            paths.push(path.to_owned());
        }
        for (name, set) in &self.below {
            set.collect(&format!("{path}{}", excerpt(&readable(name))), paths, budget);
        }
    }
}

pub(super) fn readable(element: &str) -> String {
    match element.split_at_checked(2) {
        Some(("f:", name)) => format!(".{name}"),
        Some(("k:", keys)) => {
            let keys: Map<String, Value> = serde_json::from_str(keys).unwrap_or_default();
            let pairs: Vec<String> =
                keys.iter().map(|(name, value)| format!("{name}={value}")).collect();
            format!("[{}]", pairs.join(","))
        }
        Some(("v:", value)) => format!("[={value}]"),
        _ => format!("[{element}]"),
    }
}
