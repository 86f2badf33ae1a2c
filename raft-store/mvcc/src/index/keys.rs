//! The sorted keys of one node. The prefix that they share is stored once.
//!
//! In a large tree, most of a search is spent waiting for memory. So it compares abbreviated keys,
//! which lie side by side, and reads the rest of a key only to break a tie.

use super::packed::{Packed, SLOTS};
use std::cmp::Ordering;

/// A key in the two parts in which a node holds it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SplitKey<'a> {
    pub(crate) prefix: &'a [u8],
    pub(crate) suffix: &'a [u8],
}

impl<'a> From<&'a [u8]> for SplitKey<'a> {
    fn from(key: &'a [u8]) -> Self {
        Self { prefix: &[], suffix: key }
    }
}

impl<'a> SplitKey<'a> {
    pub(crate) fn len(self) -> usize {
        self.prefix.len() + self.suffix.len()
    }

    pub(crate) fn to_vec(self) -> Vec<u8> {
        [self.prefix, self.suffix].concat()
    }

    /// The key without so many of its first bytes.
    fn after(self, count: usize) -> [&'a [u8]; 2] {
        let of_prefix = count.min(self.prefix.len());
        [&self.prefix[of_prefix..], &self.suffix[count - of_prefix..]]
    }
}

#[derive(Clone, Default)]
pub(super) struct Keys {
    /// Its header is the prefix, and its strings are the suffixes.
    packed: Packed,
    len: usize,
    /// The first bytes of each suffix.
    abbreviated: [u32; SLOTS],
}

impl Keys {
    pub(super) fn of<'a>(keys: impl Iterator<Item = SplitKey<'a>> + Clone) -> Self {
        let mut prefix = keys.clone().next().unwrap_or_default().to_vec();
        let last = keys.clone().last().unwrap_or_default();
        let last = last.prefix.iter().chain(last.suffix);
        prefix.truncate(prefix.iter().zip(last).take_while(|(a, b)| a == b).count());
        let packed = Packed::of(&prefix, keys.clone().map(|key| key.after(prefix.len())));
        let abbreviated = std::array::from_fn(|at| abbreviate(packed.get(at)));
        Self { packed, len: keys.count(), abbreviated }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The bytes of all keys, each with its prefix.
    pub(super) fn bytes(&self) -> usize {
        self.packed.string_bytes() + self.len * self.packed.header().len()
    }

    pub(super) fn get(&self, at: usize) -> SplitKey<'_> {
        SplitKey { prefix: self.packed.header(), suffix: self.packed.get(at) }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = SplitKey<'_>> + Clone {
        (0..self.len).map(|at| self.get(at))
    }

    /// As [`slice::binary_search`].
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let prefix = self.packed.header();
        let Some(rest) = key.strip_prefix(prefix) else {
            return Err(if key < prefix { 0 } else { self.len });
        };
        let wanted = abbreviate(rest);
        let abbreviated = &self.abbreviated[..self.len];
        let mut low = abbreviated.iter().filter(|it| **it < wanted).count();
        let mut high = abbreviated.iter().filter(|it| **it <= wanted).count();
        while low < high {
            let middle = low.midpoint(high);
            match self.packed.get(middle).cmp(rest) {
                Ordering::Less => low = middle + 1,
                Ordering::Equal => return Ok(middle),
                Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }

    /// The position of the last key up to this one; 0 if there is none.
    pub(super) fn floor(&self, key: &[u8]) -> usize {
        self.search(key).unwrap_or_else(|after| after.saturating_sub(1))
    }

    /// The position of the first key from this one on.
    pub(super) fn ceiling(&self, key: &[u8]) -> usize {
        self.search(key).unwrap_or_else(|after| after)
    }

    /// A copy with one more key.
    pub(super) fn with(&self, at: usize, key: &[u8]) -> Self {
        let Some(suffix) = key.strip_prefix(self.packed.header()) else {
            return Self::of(self.iter().take(at).chain([key.into()]).chain(self.iter().skip(at)));
        };
        let mut abbreviated = self.abbreviated;
        abbreviated.copy_within(at..self.len, at + 1);
        abbreviated[at] = abbreviate(suffix);
        Self { packed: self.packed.with(at, suffix), len: self.len + 1, abbreviated }
    }
}

/// The first four bytes, padded with zeros. A lower number means a lower key.
fn abbreviate(bytes: &[u8]) -> u32 {
    u32::from_be_bytes(std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    /// Mostly zeros, so that keys share prefixes and resemble the padding.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        vec(prop_oneof![4 => Just(0), 1 => Just(1), 1 => Just(255)], 0..9)
    }

    proptest! {
        #[test]
        fn a_search_finds_what_one_among_whole_keys_finds(
            sorted in btree_set(key(), 0..=SLOTS), others in vec(key(), 20)
        ) {
            let sorted = Vec::from_iter(sorted);
            let keys = Keys::of(sorted.iter().map(|key| key[..].into()));
            prop_assert!(keys.iter().map(SplitKey::to_vec).eq(sorted.clone()));
            for key in sorted.iter().chain(&others) {
                prop_assert_eq!(keys.search(key), sorted.binary_search(key));
            }
        }
    }
}
