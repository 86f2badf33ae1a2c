//! Bounds the total size of the large answers that a machine remembers.
//!
//! They are listed in a queue. The key of an entry is the size of all large answers up to and
//! including its own, and its value is the key of the answer.
//!
//! Invariant: an evicted answer leaves a marker, so its request is not applied again.

use crate::source::{Source, Writes};
use crate::span::{Direction, join, prefixed};
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use quorate_types::limits::{MAX_OBJECT_BYTES, MAX_TXN_OPS};

/// An answer is evicted once the later ones add up to more than this.
const BUDGET_BYTES: u64 = 32 << 20;
/// What the transaction and encryption may add to a write.
const WRITE_OVERHEAD: usize = 128;

/// Adds the writes that keep an answer at `key`, unless the command would then exceed its limits.
pub(crate) fn keep(
    source: &dyn Source,
    root: &str,
    key: Bytes,
    answer: Bytes,
    writes: &mut Writes,
) {
    let queue = prefixed(format!("{root}requests/large/").into());
    let entry_key = |total: u64| join(&queue.start, &total.to_be_bytes());
    let newest = source.scan(&queue, Direction::Descending, 1).pop();
    let before = newest.and_then(|(entry, _)| entry.last_chunk().copied());
    let total = before.map_or(0, u64::from_be_bytes) + answer.len() as u64;

    let mut extended = writes.clone();
    let expired = queue.start.clone()..entry_key(total.saturating_sub(BUDGET_BYTES));
    for (entry, evicted) in source.scan(&expired, Direction::Ascending, MAX_TXN_OPS) {
        extended.insert(entry, None);
        // A request that has left the ring, or is leaving it now, needs no marker.
        if source.get(&evicted).is_some() {
            extended.entry(evicted).or_insert_with(|| Some(Outcome::new(Kind::Forgotten, "").0));
        }
    }
    extended.insert(entry_key(total), Some(key.clone()));
    extended.insert(key, Some(answer));
    if fit_one_command(&extended) {
        *writes = extended;
    }
}

fn fit_one_command(writes: &Writes) -> bool {
    let sizes = writes
        .iter()
        .map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len) + WRITE_OVERHEAD);
    writes.len() <= MAX_TXN_OPS && sizes.sum::<usize>() <= MAX_OBJECT_BYTES
}
