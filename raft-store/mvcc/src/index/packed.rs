//! The keys or the values of one node, in one buffer.

use super::tree::MAX_KEYS;
use bytes::BufMut;
use std::ops::Range;
use std::sync::Arc;

/// A node has one key too many just before it is split.
pub(super) const SLOTS: usize = MAX_KEYS + 1;

/// A header, and [`SLOTS`] byte strings. The strings that are not in use are empty.
#[derive(Clone, Default)]
pub(super) struct Packed {
    /// Most copies of a node keep them.
    bytes: Arc<[u8]>,
    /// Where the header ends in `bytes`.
    start: u32,
    /// Where each string ends in `bytes`.
    ends: [u32; SLOTS],
}

impl Packed {
    /// Each string is given in parts.
    pub(super) fn of<'a, const PARTS: usize>(
        header: &[u8],
        mut strings: impl Iterator<Item = [&'a [u8]; PARTS]> + Clone,
    ) -> Self {
        let string_bytes: usize = strings.clone().flatten().map(<[u8]>::len).sum();
        let mut bytes = Vec::with_capacity(header.len() + string_bytes);
        bytes.extend_from_slice(header);
        let ends = std::array::from_fn(|_| {
            strings.next().into_iter().flatten().for_each(|part| bytes.extend_from_slice(part));
            length(&bytes)
        });
        Self { bytes: bytes.into(), start: length(header), ends }
    }

    pub(super) fn header(&self) -> &[u8] {
        &self.bytes[..self.start as usize]
    }

    pub(super) fn string_bytes(&self) -> usize {
        self.bytes.len() - self.start as usize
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
        Self { bytes: concat([before, string, after]), start: self.start, ends }
    }

    pub(super) fn replace(&mut self, at: usize, string: &[u8]) {
        let span = self.span(at);
        if span.len() == string.len() {
            return Arc::make_mut(&mut self.bytes)[span].copy_from_slice(string);
        }
        let removed = length(self.get(at));
        self.ends[at..].iter_mut().for_each(|end| *end = *end - removed + length(string));
        self.bytes = concat([&self.bytes[..span.start], string, &self.bytes[span.end..]]);
    }

    fn span(&self, at: usize) -> Range<usize> {
        let start = at.checked_sub(1).map_or(self.start, |before| self.ends[before]);
        start as usize..self.ends[at] as usize
    }
}

/// As [`slice::concat`], without a second allocation for the [`Arc`].
fn concat(parts: [&[u8]; 3]) -> Arc<[u8]> {
    let len = parts.iter().map(|part| part.len()).sum();
    let mut joined: Arc<[u8]> = std::iter::repeat_n(0, len).collect();
    let mut rest = Arc::make_mut(&mut joined);
    for part in parts {
        rest.put_slice(part);
    }
    joined
}

fn length(bytes: &[u8]) -> u32 {
    bytes.len().try_into().expect("a node has few keys, and each has fitted into a request")
}
