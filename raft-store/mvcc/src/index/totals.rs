//! Sums over the whole index: the memory that it takes, and a checksum of the current keys.

use crate::layout::{Change, Head};

/// The most memory for a key with one change, besides the key's bytes: its place in a leaf, and its
/// share of the nodes.
const KEY_BYTES: u64 = 128;
/// Memory for each further change, in a vector that is two thirds full.
const CHANGE_BYTES: u64 = 72;

#[derive(Clone, Copy, Default)]
pub(super) struct Totals {
    /// Estimated memory.
    pub(super) bytes: u64,
    /// As in [`crate::db::meta::IndexRecord`]; at most `bytes`.
    pub(super) exempt_bytes: u64,
    /// Likewise.
    pub(super) checksum: u64,
}

impl Totals {
    /// Counts a change that follows `before`, the last one of its key.
    pub(super) fn add(&mut self, key: &[u8], before: Option<Head>, head: Head) {
        self.bytes += bytes(key, before.is_none());
        let outdated = before.map_or(0, checksum);
        self.checksum = self.checksum.wrapping_sub(outdated).wrapping_add(checksum(head));
    }

    /// Counts the removal of a change that is no current value.
    pub(super) fn remove(&mut self, key: &[u8], is_only_change: bool) {
        self.bytes -= bytes(key, is_only_change);
        self.exempt_bytes = self.exempt_bytes.min(self.bytes);
    }
}

fn bytes(key: &[u8], is_only_change: bool) -> u64 {
    if is_only_change { KEY_BYTES + key.len() as u64 } else { CHANGE_BYTES }
}

/// What the last change of a key adds to the checksum. This is part of the stored format.
fn checksum(head: Head) -> u64 {
    let Change { main, sub } = head.change;
    if head.tombstone { 0 } else { mix(mix(main.0.cast_unsigned()).wrapping_add(sub)) }
}

/// The finalizer of SplitMix64.
fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}
