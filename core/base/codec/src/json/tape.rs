//! Records what a value tells a serializer, in one buffer: most values are only compared, and are equal.
//!
//! A record is a tag, the length of its payload in four bytes, and the payload. Records within a container follow it, up to
//! [`END`].

use crate::json::byte::Byte;
use crate::json::{Error, ErrorKind, Tree};
use crate::value::TOO_DEEP;
use serde::ser::{self, Serialize, Serializer};
use std::any::type_name;

const END: u8 = 0;
pub(crate) const NULL: u8 = 1;
pub(crate) const BOOL: u8 = 2;
pub(crate) const SIGNED: u8 = 3;
pub(crate) const UNSIGNED: u8 = 4;
pub(crate) const FLOAT: u8 = 5;
pub(crate) const TEXT: u8 = 6;
pub(crate) const BYTES: u8 = 7;
/// `Some` or a newtype, which JSON does not show. This and all later tags are containers, with a type's name as payload.
pub(crate) const WRAPPER: u8 = 8;
pub(crate) const LIST: u8 = 9;
/// A list whose order is an accident.
pub(crate) const SET: u8 = 10;
/// Keys and values in turn.
pub(crate) const MAP: u8 = 11;
/// No container: a [`LIST`] of `u8` with the items as payload, since a record for each would be slow.
const BYTE_LIST: u8 = u8::MAX;

/// The most containers within one another. Each format allows fewer; this limit only protects the stack of the encoders.
const MAX_DEPTH: usize = 1024;
/// The initial capacity if the size of a value is unknown.
const USUAL_BYTES: usize = 256;

type Result<T = (), E = serde_json::Error> = std::result::Result<T, E>;
type Name = &'static str;

#[derive(PartialEq)]
pub(crate) struct Tape {
    records: Vec<u8>,
    /// How many containers are open.
    depth: usize,
}

impl Tape {
    pub(crate) fn of<T: Serialize + ?Sized>(value: &T) -> Result<Self, Error> {
        Self::sized(value, 0)
    }

    /// The tape of a value whose JSON has this length, for which it reserves room.
    pub(crate) fn sized<T: Serialize + ?Sized>(value: &T, bytes: usize) -> Result<Self, Error> {
        let mut tape = Self { records: Vec::with_capacity(bytes + USUAL_BYTES), depth: 0 };
        match value.serialize(&mut tape) {
            Ok(()) => Ok(tape),
            Err(_) if tape.depth > MAX_DEPTH => {
                Err(Error::new(ErrorKind::Encode, &[], TOO_DEEP.to_owned()))
            }
            Err(error) => Err(Error::new(
                ErrorKind::Encode,
                &tape.to_tree().steps_to_gap(),
                error.to_string(),
            )),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn to_tree(&self) -> Tree {
        read(&mut self.records.as_slice()).unwrap_or_default()
    }

    fn record(&mut self, tag: u8, payload: &[u8]) -> Result {
        let length = u32::try_from(payload.len()).map_err(ser::Error::custom)?;
        self.records.push(tag);
        self.records.extend_from_slice(&length.to_le_bytes());
        self.records.extend_from_slice(payload);
        Ok(())
    }

    fn open(&mut self, tag: u8, name: Name) -> Result<&mut Self> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(ser::Error::custom(TOO_DEEP));
        }
        self.record(tag, name.as_bytes())?;
        Ok(self)
    }

    fn byte_list(&mut self, items: impl Iterator<Item: Serialize>) -> Result {
        self.record(BYTE_LIST, &[])?;
        let start = self.records.len();
        self.records.extend(items.map(|item| item.serialize(Byte).unwrap_or_default()));
        let length = u32::try_from(self.records.len() - start).map_err(ser::Error::custom)?;
        self.records[start - 4..start].copy_from_slice(&length.to_le_bytes());
        Ok(())
    }

    fn open_variant(&mut self, name: Name, variant: Name) -> Result<&mut Self> {
        self.open(MAP, name)?.record(TEXT, variant.as_bytes())?;
        Ok(self)
    }

    fn close(&mut self, levels: usize) -> Result {
        self.depth -= levels;
        self.records.resize(self.records.len() + levels, END);
        Ok(())
    }
}

/// The next value; `None` at the end of a container.
fn read(tape: &mut &[u8]) -> Option<Tree> {
    let tag = *tape.split_off_first().filter(|tag| **tag != END)?;
    let length = u32::from_le_bytes(tape.split_off(..4)?.try_into().ok()?);
    let payload = tape.split_off(..usize::try_from(length).ok()?)?.to_vec();
    if tag == BYTE_LIST {
        let item = |byte| Tree { tag: UNSIGNED, payload: vec![byte], ..Tree::default() };
        let children = payload.into_iter().map(item).collect();
        return Some(Tree { tag: LIST, children, ..Tree::default() });
    }
    let mut tree = Tree { tag, payload, children: Vec::new(), is_open: tag >= WRAPPER };
    while tree.is_open && !tape.is_empty() {
        match read(tape) {
            Some(child) => tree.children.push(child),
            None => tree.is_open = false,
        }
    }
    Some(tree)
}

/// Whether this is a collection that lists equal contents in different orders.
fn is_unordered(type_name: &str) -> bool {
    let path = type_name.split('<').next().unwrap_or_default();
    path.ends_with("HashSet") || path.ends_with("BinaryHeap")
}

macro_rules! numbers {
    ($($tag:ident: $($method:ident $type:ty),*;)*) => { $($(
        fn $method(self, number: $type) -> Result {
            self.record($tag, &number.to_le_bytes())
        }
    )*)* };
}

impl Serializer for &mut Tape {
    type Ok = ();
    type Error = serde_json::Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    numbers! {
        SIGNED: serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64, serialize_i128 i128;
        UNSIGNED: serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64, serialize_u128 u128;
    }

    // The bits of a NaN depend on the processor.
    fn serialize_f32(self, number: f32) -> Result {
        self.record(FLOAT, &if number.is_nan() { f32::NAN } else { number }.to_le_bytes())
    }

    fn serialize_f64(self, number: f64) -> Result {
        self.record(FLOAT, &if number.is_nan() { f64::NAN } else { number }.to_le_bytes())
    }

    fn serialize_bool(self, flag: bool) -> Result {
        self.record(BOOL, &[flag.into()])
    }

    fn serialize_char(self, character: char) -> Result {
        self.serialize_str(character.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, text: &str) -> Result {
        self.record(TEXT, text.as_bytes())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result {
        self.record(BYTES, bytes)
    }

    fn serialize_none(self) -> Result {
        self.record(NULL, b"None")
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        self.serialize_newtype_struct("Some", value)
    }

    fn serialize_unit(self) -> Result {
        self.record(NULL, b"null")
    }

    fn serialize_unit_struct(self, name: Name) -> Result {
        self.record(NULL, name.as_bytes())
    }

    fn serialize_unit_variant(self, name: Name, _: u32, variant: Name) -> Result {
        self.serialize_newtype_struct(name, variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Result {
        value.serialize(self.open(WRAPPER, name)?)?;
        self.close(1)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Result {
        value.serialize(self.open_variant(name, variant)?)?;
        self.close(1)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        self.open(LIST, "")
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result {
        let is_set = is_unordered(type_name::<I>());
        if !is_set && matches!(type_name::<I::Item>(), "u8" | "&u8") {
            return self.byte_list(items.into_iter());
        }
        self.open(if is_set { SET } else { LIST }, "")?;
        items.into_iter().try_for_each(|item| item.serialize(&mut *self))?;
        self.close(1)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self> {
        self.open(LIST, "")
    }

    fn serialize_tuple_struct(self, name: Name, _: usize) -> Result<Self> {
        self.open(LIST, name)
    }

    fn serialize_tuple_variant(self, name: Name, _: u32, variant: Name, _: usize) -> Result<Self> {
        self.open_variant(name, variant)?.open(LIST, "")
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self> {
        self.open(MAP, "")
    }

    fn serialize_struct(self, name: Name, _: usize) -> Result<Self> {
        self.open(MAP, name)
    }

    fn serialize_struct_variant(self, name: Name, _: u32, variant: Name, _: usize) -> Result<Self> {
        self.open_variant(name, variant)?.open(MAP, "")
    }
}

macro_rules! containers {
    ($($trait:ident closes $levels:literal: $($method:ident($($key:ident)?))*;)*) => { $(
        impl ser::$trait for &mut Tape {
            type Ok = ();
            type Error = serde_json::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($key: Name,)? value: &T) -> Result {
                $(self.record(TEXT, $key.as_bytes())?;)?
                value.serialize(&mut **self)
            })*

            fn end(self) -> Result {
                self.close($levels)
            }
        }
    )* };
}

containers! {
    SerializeSeq closes 1: serialize_element();
    SerializeTuple closes 1: serialize_element();
    SerializeTupleStruct closes 1: serialize_field();
    SerializeTupleVariant closes 2: serialize_field();
    SerializeMap closes 1: serialize_key() serialize_value();
    SerializeStruct closes 1: serialize_field(key);
    SerializeStructVariant closes 2: serialize_field(key);
}

#[cfg(test)]
mod tests {
    use crate::json::{Tree, check_read_back};
    use serde_json::json;

    #[test]
    fn bytes_take_one_record_and_are_a_list_all_the_same() {
        let bytes = vec![7_u8; 1000];
        assert_eq!(super::Tape::of(&bytes).unwrap().len(), 1005);
        assert_eq!(Tree::of(&(vec![1_u8, 200], 3)).unwrap().to_value(), json!([[1, 200], 3]));
        assert_eq!(check_read_back(&vec![1_u8, 2], &vec![1, 3]).unwrap_err().path, "[1]");
    }
}
