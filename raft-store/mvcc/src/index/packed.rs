//! The keys or the values of one node, in one buffer.

use super::tree::MAX_KEYS;
use std::ops::Range;

/// A node has one key too many just before it is split.
pub(super) const SLOTS: usize = MAX_KEYS + 1;

/// [`SLOTS`] byte strings. Those that are not in use are empty.
#[derive(Clone, Default)]
pub(super) struct Packed {
    bytes: Box<[u8]>,
    /// Where each string ends in `bytes`.
    ends: [u32; SLOTS],
}

impl Packed {
    pub(super) fn of<'a>(mut strings: impl Iterator<Item = &'a [u8]> + Clone) -> Self {
        let mut bytes = Vec::with_capacity(strings.clone().map(<[u8]>::len).sum());
        let ends = std::array::from_fn(|_| {
            bytes.extend_from_slice(strings.next().unwrap_or_default());
            length(&bytes)
        });
        Self { bytes: bytes.into(), ends }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        &self.bytes[self.span(at)]
    }

    /// A copy with one more string. The last slot must not be in use.
    pub(super) fn with(&self, at: usize, string: &[u8]) -> Self {
        let (before, after) = self.bytes.split_at(self.span(at).start);
        let mut ends = self.ends;
        ends.copy_within(at..SLOTS - 1, at + 1);
        ends[at] = length(before);
        ends[at..].iter_mut().for_each(|end| *end += length(string));
        Self { bytes: [before, string, after].concat().into(), ends }
    }

    pub(super) fn replace(&mut self, at: usize, string: &[u8]) {
        let span = self.span(at);
        if span.len() == string.len() {
            return self.bytes[span].copy_from_slice(string);
        }
        let removed = length(self.get(at));
        self.ends[at..].iter_mut().for_each(|end| *end = *end - removed + length(string));
        self.bytes = [&self.bytes[..span.start], string, &self.bytes[span.end..]].concat().into();
    }

    fn span(&self, at: usize) -> Range<usize> {
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before]);
        start as usize..self.ends[at] as usize
    }
}

fn length(bytes: &[u8]) -> u32 {
    bytes.len().try_into().expect("a node has few keys, and each has fitted into a request")
}
