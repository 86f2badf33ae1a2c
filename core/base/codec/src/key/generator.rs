//! A deserializer without input: it gives each part of a type the candidate that has been chosen for it.

use super::candidates::{CHARACTERS, Candidates, LENGTHS, NUMBERS};
use crate::Error;
use serde::de::value::U64Deserializer;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, SeqAccess, VariantAccess, Visitor,
};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;

type Result<T> = std::result::Result<T, Error>;
type Name = &'static str;
type Names = &'static [Name];

/// Ends a recursive type.
const MAX_DEPTH: usize = 32;

/// The position of a candidate, by [`Part::id`].
pub(super) type Choices = BTreeMap<u64, usize>;

/// A place in a type that can take several values: a number, a string, a variant, or the length of a list.
#[derive(Clone, Copy)]
pub(super) struct Part {
    /// A hash of the path to it.
    pub(super) id: u64,
    pub(super) depth: usize,
    pub(super) choices: usize,
    pub(super) is_string: bool,
}

#[derive(Clone, Copy)]
struct Generator<'a> {
    candidates: &'a Candidates,
    choices: &'a Choices,
    defaults: &'a Choices,
    parts: &'a RefCell<Vec<Part>>,
    id: u64,
    depth: usize,
}

/// The key, unless the type refuses it, and the parts that it has asked for.
pub(super) fn generate<K: DeserializeOwned>(
    candidates: &Candidates,
    choices: &Choices,
    defaults: &Choices,
) -> (Option<K>, Vec<Part>) {
    let parts = RefCell::default();
    let generator = Generator { candidates, choices, defaults, parts: &parts, id: 0, depth: 0 };
    let key = K::deserialize(generator).ok();
    (key, parts.into_inner())
}

/// Scrambles two numbers into one.
pub(super) fn mix(first: u64, second: u64) -> u64 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let sum = first.wrapping_mul(ODD).wrapping_add(second).wrapping_add(1);
    (sum ^ (sum >> 29)).wrapping_mul(ODD)
}

impl Generator<'_> {
    fn choose(self, choices: usize, is_string: bool) -> Result<usize> {
        let Self { id, depth, .. } = self;
        self.parts.borrow_mut().push(Part { id, depth, choices, is_string });
        let choice = self.choices.get(&id).or_else(|| self.defaults.get(&id)).copied().unwrap_or(0);
        if choice < choices { Ok(choice) } else { Err(Error::decode("no candidate is left")) }
    }

    fn pick<T: Clone>(self, candidates: &[T], is_string: bool) -> Result<T> {
        Ok(candidates[self.choose(candidates.len(), is_string)?].clone())
    }

    fn child(self, position: usize) -> Result<Self> {
        if self.depth == MAX_DEPTH {
            return Err(Error::decode("the key is too deep"));
        }
        Ok(Self { id: mix(self.id, position as u64), depth: self.depth + 1, ..self })
    }
}

macro_rules! integers {
    ($($method:ident $visit:ident),*) => { $(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            visitor.$visit(self.pick(NUMBERS, false)?.try_into().map_err(Error::decode)?)
        }
    )* };
}

impl<'de> Deserializer<'de> for Generator<'_> {
    type Error = Error;

    integers! {
        deserialize_i8 visit_i8, deserialize_i16 visit_i16, deserialize_i32 visit_i32, deserialize_i64 visit_i64,
        deserialize_u8 visit_u8, deserialize_u16 visit_u16, deserialize_u32 visit_u32, deserialize_u64 visit_u64,
        deserialize_u128 visit_u128
    }

    serde::forward_to_deserialize_any! { f32 f64 map identifier ignored_any }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value> {
        Err(Error::decode("no key has this type"))
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_i128(self.pick(NUMBERS, false)?)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_bool(self.pick(&[false, true], false)?)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_char(self.pick(CHARACTERS, false)?)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_string(visitor)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_string(self.pick(&self.candidates.strings, true)?)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_byte_buf(visitor)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_byte_buf(self.pick(&self.candidates.bytes, true)?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.pick(&[false, true], false)? {
            visitor.visit_some(self.child(0)?)
        } else {
            visitor.visit_none()
        }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: Name, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: Name, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self.child(0)?)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        // Deep lists are empty, so that a type which has a list of itself ends.
        let length = if self.depth < MAX_DEPTH / 4 { self.pick(LENGTHS, false)? } else { 0 };
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value> {
        visitor.visit_seq(Fields { parent: self, positions: 0..count })
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: Name,
        count: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_tuple(count, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: Name,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_tuple(fields.len(), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: Name,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value> {
        let position = self.choose(variants.len(), false)?;
        visitor.visit_enum(Variant { position, content: self.child(position)? })
    }
}

struct Variant<'a> {
    position: usize,
    content: Generator<'a>,
}

impl<'de, 'a> EnumAccess<'de> for Variant<'a> {
    type Error = Error;
    type Variant = Generator<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Generator<'a>)> {
        Ok((seed.deserialize(U64Deserializer::<Error>::new(self.position as u64))?, self.content))
    }
}

impl<'de> VariantAccess<'de> for Generator<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_tuple(count, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value> {
        self.deserialize_tuple(fields.len(), visitor)
    }
}

/// The fields of a tuple or a struct, or the items of a list.
struct Fields<'a> {
    parent: Generator<'a>,
    positions: Range<usize>,
}

impl<'de> SeqAccess<'de> for Fields<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        let Some(position) = self.positions.next() else { return Ok(None) };
        seed.deserialize(self.parent.child(position)?).map(Some)
    }
}
