//! Parts of JSON values: a caller that needs only some fields of very many objects skips the others.
//!
//! Invariant: skipped fields are parsed all the same, so whether a text is valid does not depend on
//! what is wanted.

use super::one_pass::Name;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use std::fmt;

/// The wanted part of a JSON value.
///
/// ```
/// use quorate_resources::Excerpt;
/// // The node of a pod, and the ports of each of its containers.
/// let containers = Excerpt::Fields(&[("ports", Excerpt::Whole)]);
/// assert_ne!(containers, Excerpt::Fields(&[("nodeName", Excerpt::Whole)]));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Excerpt {
    /// Nothing.
    Nothing,
    /// All of it.
    Whole,
    /// These fields of an object, or of each object in a list, and what is wanted of them.
    Fields(&'static [(&'static str, Self)]),
}

impl Excerpt {
    /// What is wanted of a field.
    pub(super) fn of(self, name: &str) -> Self {
        match self {
            Self::Nothing | Self::Whole => self,
            Self::Fields(fields) => {
                let field = fields.iter().find(|(field, _)| *field == name);
                field.map_or(Self::Nothing, |(_, wanted)| *wanted)
            }
        }
    }
}

impl<'de> DeserializeSeed<'de> for Excerpt {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        match self {
            Self::Whole => Value::deserialize(json),
            Self::Nothing | Self::Fields(_) => json.deserialize_any(self),
        }
    }
}

/// Values other than objects and lists have no fields, and become null.
impl<'de> Visitor<'de> for Excerpt {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON value")
    }

    fn visit_bool<E>(self, _: bool) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_str<E>(self, _: &str) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<S: SeqAccess<'de>>(self, mut items: S) -> Result<Value, S::Error> {
        let mut found = Vec::new();
        while let Some(item) = items.next_element_seed(self)? {
            if self != Self::Nothing {
                found.push(item);
            }
        }
        Ok(if self == Self::Nothing { Value::Null } else { Value::Array(found) })
    }

    fn visit_map<M: MapAccess<'de>>(self, mut fields: M) -> Result<Value, M::Error> {
        let mut found = Map::new();
        while let Some(Name(name)) = fields.next_key()? {
            let wanted = self.of(&name);
            let value = fields.next_value_seed(wanted)?;
            if wanted != Self::Nothing {
                found.insert(name.into_owned(), value);
            }
        }
        Ok(if self == Self::Nothing { Value::Null } else { Value::Object(found) })
    }
}
