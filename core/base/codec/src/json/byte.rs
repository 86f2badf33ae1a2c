//! Gets the `u8` out of a value of which generic code knows only that it can be serialized.

use serde::ser::{Impossible, Serialize, Serializer};
use std::fmt::Error;

type Name = &'static str;

/// Returns a `u8`, and refuses all else.
pub(crate) struct Byte;

macro_rules! refuse {
    ($($method:ident$(<$value:ident>)?($($type:ty),*) $(-> $container:ident)?;)*) => { $(
        $(type $container = Impossible<u8, Error>;)?

        fn $method$(<$value: Serialize + ?Sized>)?(self, $(_: $type),*) -> Result<refuse!(@ok $($container)?), Error> {
            Err(Error)
        }
    )* };
    (@ok) => { u8 };
    (@ok $container:ident) => { Self::$container };
}

impl Serializer for Byte {
    type Ok = u8;
    type Error = Error;

    #[inline]
    fn serialize_u8(self, byte: u8) -> Result<u8, Error> {
        Ok(byte)
    }

    refuse! {
        serialize_i8(i8); serialize_i16(i16); serialize_i32(i32); serialize_i64(i64);
        serialize_u16(u16); serialize_u32(u32); serialize_u64(u64); serialize_f32(f32); serialize_f64(f64);
        serialize_bool(bool); serialize_char(char); serialize_str(&str); serialize_bytes(&[u8]);
        serialize_none(); serialize_unit(); serialize_unit_struct(Name); serialize_unit_variant(Name, u32, Name);
        serialize_some<T>(&T); serialize_newtype_struct<T>(Name, &T); serialize_newtype_variant<T>(Name, u32, Name, &T);
        serialize_seq(Option<usize>) -> SerializeSeq;
        serialize_tuple(usize) -> SerializeTuple;
        serialize_tuple_struct(Name, usize) -> SerializeTupleStruct;
        serialize_tuple_variant(Name, u32, Name, usize) -> SerializeTupleVariant;
        serialize_map(Option<usize>) -> SerializeMap;
        serialize_struct(Name, usize) -> SerializeStruct;
        serialize_struct_variant(Name, u32, Name, usize) -> SerializeStructVariant;
    }
}
