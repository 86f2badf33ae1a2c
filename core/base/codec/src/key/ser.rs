//! Writes a key.

use super::{DESCENDING, END, ESCAPE};
use crate::Error;
use serde::ser::{self, Impossible, Serialize, Serializer};
use std::any::type_name;

type Result<T = ()> = std::result::Result<T, Error>;
type Name = &'static str;

/// The most parts of a key within one another.
const MAX_DEPTH: usize = 256;

pub(super) struct Encoder<'a> {
    bytes: &'a mut Vec<u8>,
    depth: usize,
}

impl<'a> Encoder<'a> {
    pub(super) fn new(bytes: &'a mut Vec<u8>) -> Self {
        Self { bytes, depth: 0 }
    }

    pub(super) fn field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        // `Reverse` serializes as its content, so it would silently sort the wrong way. Only its name gives it away.
        if type_name::<T>().starts_with("core::cmp::Reverse<") {
            return Err(Error::encode("a key cannot have a `Reverse`: use `Descending`"));
        }
        if self.depth == MAX_DEPTH {
            return Err(Error::encode(format_args!(
                "a key cannot have more than {MAX_DEPTH} levels of nesting"
            )));
        }
        self.depth += 1;
        value.serialize(&mut *self)?;
        self.depth -= 1;
        Ok(())
    }

    pub(super) fn escaped(&mut self, bytes: &[u8]) {
        self.bytes.reserve(bytes.len() + 1);
        for &byte in bytes {
            if byte <= ESCAPE {
                self.bytes.push(ESCAPE);
            }
            self.bytes.push(byte);
        }
    }

    fn variant(&mut self, index: u32) -> Result<&mut Self> {
        let too_many = |_| Error::encode("an enum in a key can have at most 256 variants");
        self.bytes.push(u8::try_from(index).map_err(too_many)?);
        Ok(self)
    }
}

macro_rules! integers {
    ($($method:ident $type:ty),*) => { $(
        fn $method(self, number: $type) -> Result {
            self.bytes.extend_from_slice(&(number ^ <$type>::MIN).to_be_bytes());
            Ok(())
        }
    )* };
}

impl Serializer for &mut Encoder<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Impossible<(), Error>;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    integers! {
        serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64, serialize_i128 i128,
        serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64, serialize_u128 u128
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_f32(self, number: f32) -> Result {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, _: f64) -> Result {
        Err(Error::encode("a key cannot have a float: scale it to an integer"))
    }

    fn serialize_bool(self, flag: bool) -> Result {
        self.serialize_u8(flag.into())
    }

    fn serialize_char(self, character: char) -> Result {
        self.serialize_u32(character.into())
    }

    fn serialize_str(self, text: &str) -> Result {
        self.serialize_bytes(text.as_bytes())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result {
        self.escaped(bytes);
        self.serialize_u8(END)
    }

    fn serialize_none(self) -> Result {
        self.serialize_u8(0)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        self.variant(1)?.field(value)
    }

    fn serialize_unit(self) -> Result {
        Ok(())
    }

    fn serialize_unit_struct(self, _: Name) -> Result {
        Ok(())
    }

    fn serialize_unit_variant(self, _: Name, index: u32, _: Name) -> Result {
        self.variant(index)?.serialize_unit()
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Result {
        let start = self.bytes.len();
        self.field(value)?;
        if name == DESCENDING {
            for byte in &mut self.bytes[start..] {
                *byte = !*byte;
            }
        }
        Ok(())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        index: u32,
        _: Name,
        value: &T,
    ) -> Result {
        self.variant(index)?.field(value)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        Ok(self)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: Name, _: usize) -> Result<Self> {
        Ok(self)
    }

    fn serialize_tuple_variant(self, _: Name, index: u32, _: Name, _: usize) -> Result<Self> {
        self.variant(index)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self::SerializeMap> {
        Err(Error::encode("a key cannot have a map or a flattened field"))
    }

    fn serialize_struct(self, _: Name, _: usize) -> Result<Self> {
        Ok(self)
    }

    fn serialize_struct_variant(self, _: Name, index: u32, _: Name, _: usize) -> Result<Self> {
        self.variant(index)
    }
}

impl ser::SerializeSeq for &mut Encoder<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, item: &T) -> Result {
        let start = self.bytes.len();
        self.field(item)?;
        if self.bytes.get(start).is_none_or(|first| *first <= ESCAPE) {
            self.bytes.insert(start, ESCAPE);
        }
        Ok(())
    }

    fn end(self) -> Result {
        self.serialize_u8(END)
    }
}

macro_rules! fields {
    ($($trait:ident: $method:ident($($name:ty)?);)*) => { $(
        impl ser::$trait for &mut Encoder<'_> {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? value: &T) -> Result {
                self.field(value)
            }

            $(fn skip_field(&mut self, name: $name) -> Result {
                Err(Error::encode(format_args!("a key cannot omit its field `{name}`")))
            })?

            fn end(self) -> Result {
                Ok(())
            }
        }
    )* };
}

fields! {
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeStruct: serialize_field(Name);
    SerializeStructVariant: serialize_field(Name);
}
