//! The records of several senders in one value. Pure.
//!
//! Each entry has the sender's place in the block, the number of its last command in 8 bytes, the length of the outcome,
//! and the outcome.

use bytes::{Buf, BufMut, Bytes};
use std::ops::Range;

/// How many senders share a block.
const SENDERS: u32 = 32;
/// The longest outcome in a block.
pub(super) const MAX_OUTCOME_BYTES: usize = 64;
const HEAD_BYTES: usize = 10;

/// What takes the place of the sender in the key of its block.
pub(super) fn id_of(sender: u32) -> u32 {
    (1 << 31) | (sender / SENDERS)
}

/// The number and the outcome of a sender's entry.
pub(super) fn get(entries: &Bytes, sender: u32) -> Option<(u64, Bytes)> {
    let mut entry = entries.slice(find(entries, sender)?);
    entry.advance(1);
    let number = entry.get_u64();
    entry.advance(1);
    Some((number, entry))
}

/// Appends the entries to `block`, with a new one for a sender.
pub(super) fn put(block: &mut Vec<u8>, entries: &[u8], sender: u32, number: u64, outcome: &[u8]) {
    let former = find(entries, sender).unwrap_or_default();
    block.reserve(entries.len() + HEAD_BYTES + outcome.len());
    block.extend_from_slice(&entries[..former.start]);
    block.extend_from_slice(&entries[former.end..]);
    block.put_u8(place_of(sender));
    block.put_u64(number);
    block.put_u8(u8::try_from(outcome.len()).unwrap_or_default());
    block.extend_from_slice(outcome);
}

fn find(entries: &[u8], sender: u32) -> Option<Range<usize>> {
    let mut start = 0;
    loop {
        let end = start + HEAD_BYTES + usize::from(*entries.get(start + HEAD_BYTES - 1)?);
        if *entries.get(start..end)?.first()? == place_of(sender) {
            return Some(start..end);
        }
        start = end;
    }
}

fn place_of(sender: u32) -> u8 {
    u8::try_from(sender % SENDERS).unwrap_or_default()
}
