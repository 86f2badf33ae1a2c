//! A shape, and how two of them are compared.
//!
//! Tuples, structs and wrappers add no bytes to a key, so a shape is the flat list of what they contain. Names are kept only to
//! notice that something has moved: one that is new passes.

use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Shape(pub(super) Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Part {
    /// The fields and types that lead to it, with `.` between them and `|` between aliases.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) name: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_descending: bool,
    pub(super) kind: Kind,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// Such as `u32` or `string`.
    Scalar(String),
    List(Shape),
    Enum(Vec<Variant>),
    /// Any number of parts that the type does not describe. Nothing follows it.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Variant(pub(super) String, pub(super) Shape);

impl Shape {
    pub(super) fn encode(&self) -> String {
        serde_json::to_string(self).expect("a shape has only strings, flags and lists")
    }

    pub(super) fn decode(record: &[u8]) -> Option<Self> {
        serde_json::from_slice(record).ok()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.0.iter().all(|part| match &part.kind {
            Kind::Scalar(_) => true,
            Kind::List(item) => item.is_complete(),
            Kind::Enum(variants) => variants.iter().all(|variant| variant.1.is_complete()),
            Kind::Unknown => false,
        })
    }

    /// This shape with what only the stored one knows, or the difference.
    pub(super) fn merge(&self, stored: &Self) -> Result<Self, String> {
        self.merge_parts(stored).map_err(|detail| {
            if detail.is_empty() {
                return format!("they are stored as {stored}, but this release has {self}");
            }
            format!("they are stored as {stored}, but this release has {self}, where {detail}")
        })
    }

    /// The error is empty if the two shapes speak for themselves.
    fn merge_parts(&self, stored: &Self) -> Result<Self, String> {
        if let Some(name) = moved(&self.names(), &stored.names()) {
            return Err(format!("`{name}` has moved"));
        }
        let mut merged = Vec::new();
        for at in 0..self.0.len().max(stored.0.len()) {
            match (self.0.get(at), stored.0.get(at)) {
                (Some(Part { kind: Kind::Unknown, .. }), _) => {
                    merged.extend_from_slice(&stored.0[at..]);
                    break;
                }
                (_, Some(Part { kind: Kind::Unknown, .. })) => {
                    merged.extend_from_slice(&self.0[at..]);
                    break;
                }
                (Some(own), Some(old)) if own.is_descending == old.is_descending => {
                    merged.push(Part { kind: own.kind.merge(&old.kind)?, ..own.clone() });
                }
                _ => return Err(String::new()),
            }
        }
        Ok(Self(merged))
    }

    fn names(&self) -> Vec<&str> {
        self.0.iter().map(|part| part.name.as_str()).collect()
    }
}

impl Kind {
    fn merge(&self, stored: &Self) -> Result<Self, String> {
        match (self, stored) {
            (Self::List(own), Self::List(old)) => Ok(Self::List(own.merge_parts(old)?)),
            (Self::Enum(own), Self::Enum(old)) => Ok(Self::Enum(merge_variants(own, old)?)),
            _ if self == stored => Ok(self.clone()),
            _ => Err(String::new()),
        }
    }
}

/// Either may have more variants at its end: an earlier release fails on those that it lacks.
fn merge_variants(own: &[Variant], stored: &[Variant]) -> Result<Vec<Variant>, String> {
    let own_names: Vec<_> = own.iter().map(|variant| variant.0.as_str()).collect();
    let stored_names: Vec<_> = stored.iter().map(|variant| variant.0.as_str()).collect();
    if let Some(name) = moved(&own_names, &stored_names) {
        return Err(format!("the variant `{name}` has moved"));
    }
    let mut merged = own.to_vec();
    for (variant, old) in merged.iter_mut().zip(stored) {
        variant.1 = variant.1.merge_parts(&old.1)?;
    }
    merged.extend(stored.iter().skip(own.len()).cloned());
    Ok(merged)
}

/// A name that has left one position and taken another.
fn moved<'a>(own: &[&'a str], stored: &[&str]) -> Option<&'a str> {
    let has_stayed =
        |at: usize| own.get(at).zip(stored.get(at)).is_some_and(|(a, b)| is_same(a, b));
    let was_elsewhere =
        |name: &str| (0..stored.len()).any(|at| !has_stayed(at) && is_same(name, stored[at]));
    let at = (0..own.len()).find(|at| !has_stayed(*at) && was_elsewhere(own[*at]))?;
    Some(own[at])
}

fn is_same(name: &str, other: &str) -> bool {
    let share_alias =
        |(a, b): (&str, &str)| a.split('|').any(|alias| b.split('|').any(|it| it == alias));
    !name.is_empty()
        && name.split('.').count() == other.split('.').count()
        && name.split('.').zip(other.split('.')).all(share_alias)
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0[..] {
            [part] => part.fmt(f),
            parts => write!(f, "({})", join(parts)),
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.name.is_empty() {
            write!(f, "{}: ", self.name)?;
        }
        if self.is_descending {
            f.write_str("descending ")?;
        }
        match &self.kind {
            Kind::Scalar(name) => f.write_str(name),
            Kind::List(item) => write!(f, "[{item}]"),
            Kind::Enum(variants) => write!(f, "{{{}}}", join(variants)),
            Kind::Unknown => f.write_str(".."),
        }
    }
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.1.0[..] {
            [] => f.write_str(&self.0),
            parts => write!(f, "{}({})", self.0, join(parts)),
        }
    }
}

fn join(items: &[impl ToString]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
