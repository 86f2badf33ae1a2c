//! Rewrites MessagePack without knowing its type.

use crate::scan::skip;
use crate::value::MAX_DEPTH;
use rmp::{Marker, decode, encode};

/// How a value is to be changed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rewrite {
    /// Bytes become lists of numbers.
    BytesAsLists,
    /// The same, but for those that may be integers of 128 bits.
    BytesAsListsButIntegers,
    /// The entries of maps and the fields of structs are sorted.
    SortedMaps,
    /// The same, without the entries and fields that are nil.
    Normalized,
}

/// A value in a form that stays the same when a release reorders its fields, or adds an optional one. `None` if the bytes
/// are not one value.
#[must_use]
pub fn normalized(bytes: &[u8]) -> Option<Vec<u8>> {
    Rewrite::Normalized.apply(bytes)
}

impl Rewrite {
    /// `None` if the bytes are not one value, or it is nested too deeply.
    pub(crate) fn apply(self, mut bytes: &[u8]) -> Option<Vec<u8>> {
        let mut output = Vec::with_capacity(bytes.len());
        self.value(&mut bytes, &mut output, MAX_DEPTH)?;
        bytes.is_empty().then_some(output)
    }

    fn value(self, input: &mut &[u8], output: &mut Vec<u8>, levels: usize) -> Option<()> {
        match Marker::from_u8(*input.first()?) {
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
                let length = decode::read_array_len(input).ok()?;
                encode::write_array_len(output, length).ok()?;
                (0..length).try_for_each(|_| self.value(input, output, levels.checked_sub(1)?))
            }
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
                self.map(input, output, levels.checked_sub(1)?)
            }
            Marker::Bin8 | Marker::Bin16 | Marker::Bin32 if self.makes_list_of(input) => {
                let length = decode::read_bin_len(input).ok()?;
                encode::write_array_len(output, length).ok()?;
                let bytes = input.split_off(..usize::try_from(length).ok()?)?;
                bytes
                    .iter()
                    .try_for_each(|&byte| encode::write_uint(output, byte.into()).ok().map(drop))
            }
            _ => {
                output.extend_from_slice(skip(input)?);
                Some(())
            }
        }
    }

    fn map(self, input: &mut &[u8], output: &mut Vec<u8>, levels: usize) -> Option<()> {
        let length = decode::read_map_len(input).ok()?;
        let mut entries = Vec::new();
        for _ in 0..length {
            let mut entry = Vec::new();
            self.value(input, &mut entry, levels)?;
            let is_nil = input.first() == Some(&Marker::Null.to_u8());
            self.value(input, &mut entry, levels)?;
            if !is_nil || self != Self::Normalized {
                entries.push(entry);
            }
        }
        if matches!(self, Self::SortedMaps | Self::Normalized) {
            entries.sort_unstable();
        }
        encode::write_map_len(output, entries.len().try_into().ok()?).ok()?;
        output.extend(entries.concat());
        Some(())
    }

    fn makes_list_of(self, bytes: &[u8]) -> bool {
        match self {
            Self::BytesAsLists => true,
            Self::BytesAsListsButIntegers => !bytes.starts_with(&[Marker::Bin8.to_u8(), 16]),
            Self::SortedMaps | Self::Normalized => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{from_slice, to_vec};
    use serde::{Deserialize, Serialize};
    use serde_json::{Value, json};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Old {
        salt: Vec<u8>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Either {
        New { pepper: u8 },
        Old(Old),
    }

    #[test]
    fn stored_bytes_are_read_by_types_that_need_a_list() {
        #[derive(Debug, PartialEq, Deserialize)]
        struct Flat {
            #[serde(flatten)]
            old: Old,
        }
        let old = || Old { salt: vec![1, 200] };
        let bytes = to_vec(&old()).unwrap();
        assert_eq!(from_slice(&bytes), Ok(Either::Old(old())));
        assert_eq!(from_slice(&bytes), Ok(Flat { old: old() }));
        assert_eq!(from_slice::<Value>(&bytes), Ok(json!({ "salt": [1, 200] })));
        let wide = to_vec(&(u128::MAX, old())).unwrap();
        assert_eq!(from_slice(&wide), Ok((u128::MAX, Either::Old(old()))));
    }

    #[test]
    fn a_value_of_an_extension_type_is_an_error() {
        from_slice::<Old>(b"\x81\xa4salt\xd4\x7f\x00").unwrap_err();
    }

    #[test]
    fn what_is_written_needs_no_second_attempt() {
        let value = Either::Old(Old { salt: vec![200] });
        assert_eq!(rmp_serde::from_slice::<Either>(&to_vec(&value).unwrap()).unwrap(), value);
    }
}
