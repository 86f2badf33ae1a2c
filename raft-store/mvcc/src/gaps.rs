//! Ranges that pending deletions have emptied.
//!
//! The commands of a batch share them. Otherwise each command that takes the head of a queue would
//! step over the deletions of all commands before it.

use bytes::Bytes;
use rangemap::RangeSet;
use std::cell::RefCell;
use std::ops::Range;

/// Ranges that are known to hold no key.
#[derive(Default)]
pub(crate) struct Gaps(RefCell<RangeSet<Bytes>>);

impl Gaps {
    /// Notes that a range holds no key, and returns the whole gap that it is part of.
    pub(crate) fn add(&self, range: Range<Bytes>) -> Range<Bytes> {
        let mut gaps = self.0.borrow_mut();
        gaps.insert(range.clone());
        gaps.get(&range.start).cloned().unwrap_or(range)
    }

    /// Takes the keys that a command puts out of the gaps.
    pub(crate) fn fill(&mut self, writes: &[(Bytes, Option<Bytes>)]) {
        let gaps = self.0.get_mut();
        for (key, value) in writes {
            if value.is_some() && gaps.contains(key) {
                gaps.remove(key.clone()..successor(key));
            }
        }
    }
}

/// The smallest key above this one.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
