//! The sorted keys of one node.
//!
//! In a large tree, most of a search is spent waiting for memory. So it compares abbreviated keys,
//! which lie side by side, and reads whole keys only to break a tie.

use super::packed::{Packed, SLOTS};
use std::cmp::Ordering;

#[derive(Clone, Default)]
pub(super) struct Keys {
    packed: Packed,
    len: usize,
    /// The length of the prefix that all keys share.
    prefix_len: usize,
    /// The first bytes of each key after that prefix.
    abbreviated: [u32; SLOTS],
}

impl Keys {
    pub(super) fn of<'a>(keys: impl Iterator<Item = &'a [u8]> + Clone) -> Self {
        Self::new(Packed::of(keys.clone()), keys.count())
    }

    fn new(packed: Packed, len: usize) -> Self {
        let last = packed.get(len.saturating_sub(1));
        let prefix_len = packed.get(0).iter().zip(last).take_while(|(a, b)| a == b).count();
        let mut abbreviated = [0; SLOTS];
        for (at, slot) in abbreviated[..len].iter_mut().enumerate() {
            *slot = abbreviate(&packed.get(at)[prefix_len..]);
        }
        Self { packed, len, prefix_len, abbreviated }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn bytes(&self) -> usize {
        self.packed.bytes().len()
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        self.packed.get(at)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> + Clone {
        (0..self.len).map(|at| self.get(at))
    }

    /// As [`slice::binary_search`].
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let prefix = &self.packed.bytes()[..self.prefix_len];
        let Some(rest) = key.strip_prefix(prefix) else {
            return Err(if key < prefix { 0 } else { self.len });
        };
        let wanted = abbreviate(rest);
        let abbreviated = &self.abbreviated[..self.len];
        let mut low = abbreviated.iter().filter(|it| **it < wanted).count();
        let mut high = abbreviated.iter().filter(|it| **it <= wanted).count();
        while low < high {
            let middle = low.midpoint(high);
            match self.get(middle)[self.prefix_len..].cmp(rest) {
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
        Self::new(self.packed.with(at, key), self.len + 1)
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
            let keys = Keys::of(sorted.iter().map(Vec::as_slice));
            for key in sorted.iter().chain(&others) {
                prop_assert_eq!(keys.search(key), sorted.binary_search(key));
            }
        }
    }
}
