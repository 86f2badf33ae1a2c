//! A JSON value with its path, as a serde deserializer.
//!
//! The compiler makes a copy of most of this for each of Kubernetes' 700 types, which takes longer
//! than anything else in their crate. Therefore everything that does not depend on the type is in
//! functions without type parameters, and a number or text in the place of a struct or list is
//! rejected without the visitor.

use super::DecodeError;
use crate::FieldError;
use crate::field::Path;
use serde::Deserializer;
use serde::de::value::StrDeserializer;
use serde::de::{
    DeserializeSeed, EnumAccess, Error as _, Expected, MapAccess, SeqAccess, Unexpected,
    VariantAccess, Visitor,
};
use serde_json::{Map, Value};
use std::any::type_name;

/// What to do with unknown fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fields {
    /// Ignore them.
    AnyAllowed,
    /// Reject them.
    KnownOnly,
}

/// A value with its path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor<'de, 'p> {
    pub(crate) value: &'de Value,
    pub(crate) path: &'p Path<'p>,
    pub(crate) fields: Fields,
}

impl<'de> Cursor<'de, '_> {
    fn any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let result = match self.value {
            Value::Null => visitor.visit_unit(),
            Value::Bool(flag) => visitor.visit_bool(*flag),
            Value::Number(number) => visit_number(number, visitor),
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Array(items) => visitor.visit_seq(Items { items, next: 0, parent: self }),
            Value::Object(map) => visitor.visit_map(Entries::new(map, self)),
        };
        result.map_err(|error| error.or_at(self.path))
    }

    /// The error for a value of another type than expected.
    fn mismatch(self, expected: &dyn Expected) -> DecodeError {
        let found = match self.value {
            Value::Null => Unexpected::Unit,
            Value::Bool(flag) => Unexpected::Bool(*flag),
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(number), _) => Unexpected::Unsigned(number),
                (None, Some(number)) => Unexpected::Signed(number),
                (None, None) => Unexpected::Float(number.as_f64().unwrap_or(f64::NAN)),
            },
            Value::String(text) => Unexpected::Str(text),
            Value::Array(_) => Unexpected::Seq,
            Value::Object(_) => Unexpected::Map,
        };
        DecodeError::invalid_type(found, expected).or_at(self.path)
    }

    /// Rejects fields that the struct does not have.
    fn check(self, known: &[&str]) -> Result<(), DecodeError> {
        let (Fields::KnownOnly, Value::Object(map)) = (self.fields, self.value) else {
            return Ok(());
        };
        unknown(map.keys(), known, &[], self.path)
    }
}

/// Fails for the first name that is neither known nor exempt.
pub(crate) fn unknown<'n>(
    names: impl IntoIterator<Item = &'n String>,
    known: &[&str],
    exempt: &[&str],
    path: &Path<'_>,
) -> Result<(), DecodeError> {
    let is_known =
        |name: &String| known.contains(&name.as_str()) || exempt.contains(&name.as_str());
    match names.into_iter().find(|name| !is_known(name)) {
        None => Ok(()),
        Some(name) => {
            let full = Path::Field(path, name).to_string();
            Err(DecodeError::at(FieldError::unknown(full, name, known)))
        }
    }
}

fn visit_number<'de, V: Visitor<'de>>(
    number: &serde_json::Number,
    visitor: V,
) -> Result<V::Value, DecodeError> {
    if let Some(number) = number.as_u64() {
        visitor.visit_u64(number)
    } else if let Some(number) = number.as_i64() {
        visitor.visit_i64(number)
    } else if let Some(number) = as_float(number, type_name::<V::Value>()) {
        visitor.visit_f64(number)
    } else {
        number.deserialize_any(visitor).map_err(DecodeError::custom)
    }
}

/// With `serde_json`'s feature `arbitrary_precision`, some types hold more digits than a float.
fn as_float(number: &serde_json::Number, target: &str) -> Option<f64> {
    let is_precise = target.starts_with("serde_json::") || matches!(target, "u128" | "i128");
    number.as_f64().filter(|_| !is_precise)
}

impl<'de> Deserializer<'de> for Cursor<'de, '_> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.value {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self).map_err(|error| error.or_at(self.path))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let Value::Object(map) = self.value else { return Err(self.mismatch(&visitor)) };
        self.check(fields)?;
        match visitor.visit_map(Entries::new(map, self)) {
            Err(error) => Err(error.or_at(self.path)),
            decoded => decoded,
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let Value::Array(items) = self.value else { return Err(self.mismatch(&visitor)) };
        match visitor.visit_seq(Items { items, next: 0, parent: self }) {
            Err(error) => Err(error.or_at(self.path)),
            decoded => decoded,
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let variant = match self.value {
            Value::String(name) => Variant { name, content: None, parent: self },
            Value::Object(map) if map.len() == 1 => match map.iter().next() {
                Some((name, content)) => Variant { name, content: Some(content), parent: self },
                None => return self.any(visitor),
            },
            _ => return self.any(visitor),
        };
        visitor.visit_enum(variant).map_err(|error| error.or_at(self.path))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf
        unit unit_struct tuple tuple_struct map identifier
    }
}

struct Items<'de, 'p> {
    items: &'de [Value],
    next: usize,
    parent: Cursor<'de, 'p>,
}

impl<'de> SeqAccess<'de> for Items<'de, '_> {
    type Error = DecodeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, DecodeError> {
        let Some(value) = self.items.get(self.next) else { return Ok(None) };
        let path = Path::Item(self.parent.path, self.next);
        self.next += 1;
        let cursor = Cursor { value, path: &path, fields: self.parent.fields };
        match seed.deserialize(cursor) {
            Ok(item) => Ok(Some(item)),
            Err(error) => Err(error.or_at(&path)),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.items.len() - self.next)
    }
}

/// The entries of a JSON object. Each value follows its key.
pub(crate) struct Entries<'de, 'p> {
    entries: serde_json::map::Iter<'de>,
    pending: Option<(&'de str, &'de Value)>,
    parent: Cursor<'de, 'p>,
}

impl<'de, 'p> Entries<'de, 'p> {
    fn new(map: &'de Map<String, Value>, parent: Cursor<'de, 'p>) -> Self {
        Self { entries: map.iter(), pending: None, parent }
    }
}

impl<'de> MapAccess<'de> for Entries<'de, '_> {
    type Error = DecodeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, DecodeError> {
        let Some((key, value)) = self.entries.next() else { return Ok(None) };
        self.pending = Some((key, value));
        match seed.deserialize(Key(key)) {
            Ok(key) => Ok(Some(key)),
            Err(error) => Err(error.or_at(&Path::Field(self.parent.path, key))),
        }
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<T::Value, DecodeError> {
        let Some((key, value)) = self.pending.take() else {
            return Err(DecodeError::custom("a value was asked for before its key"));
        };
        let path = Path::Field(self.parent.path, key);
        match seed.deserialize(Cursor { value, path: &path, fields: self.parent.fields }) {
            Err(error) => Err(error.or_at(&path)),
            decoded => decoded,
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.entries.len())
    }
}

/// The name of an entry. JSON writes keys of all types as text.
struct Key<'k>(&'k str);

macro_rules! parse_key {
    ($($method:ident $visit:ident)*) => { $(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            match self.0.parse() {
                Ok(key) => visitor.$visit(key),
                Err(_) => Err(DecodeError::invalid_type(Unexpected::Str(self.0), &visitor)),
            }
        }
    )* };
}

impl<'de> Deserializer<'de> for Key<'_> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_str(self.0)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        StrDeserializer::new(self.0).deserialize_enum(name, variants, visitor)
    }

    parse_key! {
        deserialize_bool visit_bool
        deserialize_i8 visit_i8
        deserialize_i16 visit_i16
        deserialize_i32 visit_i32
        deserialize_i64 visit_i64
        deserialize_i128 visit_i128
        deserialize_u8 visit_u8
        deserialize_u16 visit_u16
        deserialize_u32 visit_u32
        deserialize_u64 visit_u64
        deserialize_u128 visit_u128
    }

    serde::forward_to_deserialize_any! {
        f32 f64 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct
        identifier ignored_any
    }
}

struct Variant<'de, 'p> {
    name: &'de str,
    content: Option<&'de Value>,
    parent: Cursor<'de, 'p>,
}

impl<'de, 'p> EnumAccess<'de> for Variant<'de, 'p> {
    type Error = DecodeError;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(
        self,
        seed: T,
    ) -> Result<(T::Value, Self), DecodeError> {
        let name: StrDeserializer<'de, DecodeError> = StrDeserializer::new(self.name);
        Ok((seed.deserialize(name)?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'de, '_> {
    type Error = DecodeError;

    fn unit_variant(self) -> Result<(), DecodeError> {
        match self.content {
            None => Ok(()),
            Some(_) => Err(DecodeError::invalid_type(Unexpected::Map, &"a name only")),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(
        self,
        seed: T,
    ) -> Result<T::Value, DecodeError> {
        let Some(value) = self.content else {
            return Err(DecodeError::invalid_type(
                Unexpected::UnitVariant,
                &"a variant with content",
            ));
        };
        let path = Path::Field(self.parent.path, self.name);
        let cursor = Cursor { value, path: &path, fields: self.parent.fields };
        seed.deserialize(cursor).map_err(|error| error.or_at(&path))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, DecodeError> {
        self.newtype_variant_seed(Content(visitor, None))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.newtype_variant_seed(Content(visitor, Some(fields)))
    }
}

/// Passes the contents of a tuple or struct variant to a visitor.
struct Content<V>(V, Option<&'static [&'static str]>);

impl<'de, V: Visitor<'de>> DeserializeSeed<'de> for Content<V> {
    type Value = V::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        match self.1 {
            Some(fields) => deserializer.deserialize_struct("", fields, self.0),
            None => deserializer.deserialize_seq(self.0),
        }
    }
}
