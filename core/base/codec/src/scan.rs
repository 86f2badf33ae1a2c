//! Finds where the values of MessagePack end. `rmp` can do that too, but panics at a value of an extension type.

use rmp::Marker;

/// The beginning of a value, or all of a scalar.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Head {
    Scalar,
    List(usize),
    Map(usize),
}

/// Takes a whole value.
pub(crate) fn skip<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let start = *rest;
    let mut left = 1_usize;
    while left > 0 {
        left -= 1;
        match head(rest)? {
            Head::Scalar => {}
            Head::List(count) => left = left.checked_add(count)?,
            Head::Map(count) => left = left.checked_add(count.checked_mul(2)?)?,
        }
    }
    Some(&start[..start.len() - rest.len()])
}

/// Takes the beginning of a value.
pub(crate) fn head(rest: &mut &[u8]) -> Option<Head> {
    let marker = Marker::from_u8(*rest.split_off_first()?);
    let mut length = |bytes: usize| {
        Some(rest.split_off(..bytes)?.iter().fold(0, |sum, byte| (sum << 8) | usize::from(*byte)))
    };
    let bytes = match marker {
        Marker::FixArray(count) => return Some(Head::List(count.into())),
        Marker::Array16 => return length(2).map(Head::List),
        Marker::Array32 => return length(4).map(Head::List),
        Marker::FixMap(count) => return Some(Head::Map(count.into())),
        Marker::Map16 => return length(2).map(Head::Map),
        Marker::Map32 => return length(4).map(Head::Map),
        Marker::Reserved => return None,
        Marker::FixPos(_) | Marker::FixNeg(_) | Marker::Null | Marker::True | Marker::False => 0,
        Marker::U8 | Marker::I8 => 1,
        Marker::U16 | Marker::I16 | Marker::FixExt1 => 2,
        Marker::FixExt2 => 3,
        Marker::U32 | Marker::I32 | Marker::F32 => 4,
        Marker::FixExt4 => 5,
        Marker::U64 | Marker::I64 | Marker::F64 => 8,
        Marker::FixExt8 => 9,
        Marker::FixExt16 => 17,
        Marker::FixStr(bytes) => bytes.into(),
        Marker::Str8 | Marker::Bin8 => length(1)?,
        Marker::Str16 | Marker::Bin16 => length(2)?,
        Marker::Str32 | Marker::Bin32 => length(4)?,
        Marker::Ext8 => length(1)? + 1,
        Marker::Ext16 => length(2)? + 1,
        Marker::Ext32 => length(4)?.checked_add(1)?,
    };
    rest.split_off(..bytes).map(|_| Head::Scalar)
}
