//! Bounds the total size of the answers that a machine remembers.
//!
//! An answer is large if a whole window of its like would exceed an eighth of the machine's share of
//! the quota. Large answers have at most another eighth, and are listed in a queue. The key of an
//! entry is the size of all large answers up to and including its own, and its value is the key of
//! the answer.
//!
//! Invariant: an evicted answer leaves a marker, so its request is not applied again.

use crate::source::{Source, Writes};
use crate::span::{Direction, join, prefixed};
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use quorate_types::limits::{MAX_OBJECT_BYTES, MAX_REMEMBERED_OUTCOME, MAX_TXN_OPS};

/// An answer is evicted once the later ones add up to more than this, however large the quota is.
const MAX_BUDGET_BYTES: u64 = 32 << 20;
/// An answer of this size takes little more than its marker would, and is never large.
const TINY_BYTES: u64 = 16;
/// The most entries that one command removes from the queue.
const MAX_EVICTIONS: usize = 512;
/// What the transaction and encryption may add to a write. An entry counts as this much, too.
const WRITE_OVERHEAD: usize = 128;

/// Whether an answer counts towards the budget of the large ones.
pub(crate) fn is_large(source: &dyn Source, answer: &Outcome, window: u64) -> bool {
    let size = answer.0.len();
    size > MAX_REMEMBERED_OUTCOME || size as u64 > TINY_BYTES.max(source.quota_share() / 8 / window)
}

/// Adds the writes that keep a large answer at `key`, unless the command would then exceed its limits.
pub(crate) fn keep(
    source: &dyn Source,
    root: &str,
    key: Bytes,
    answer: &Outcome,
    window: u64,
    writes: &mut Writes,
) {
    let eighth = source.quota_share() / 8;
    let size = answer.0.len();
    let is_optional = size > MAX_REMEMBERED_OUTCOME;
    if !is_large(source, answer, window) || is_optional && source.is_full() {
        return;
    }
    let queue = prefixed(format!("{root}requests/large/").into());
    let entry_key = |total: u64| join(&queue.start, &total.to_be_bytes());
    let newest = source.scan(&queue, Direction::Descending, 1).pop();
    let before = newest.and_then(|(entry, _)| entry.last_chunk().copied());
    let total = before.map_or(0, u64::from_be_bytes) + (size + WRITE_OVERHEAD) as u64;

    let mut extended = writes.clone();
    let budget = eighth.min(MAX_BUDGET_BYTES);
    let expired = queue.start.clone()..entry_key(total.saturating_sub(budget));
    let expired = source.scan(&expired, Direction::Ascending, MAX_EVICTIONS);
    let is_within_budget = expired.len() < MAX_EVICTIONS;
    for (entry, evicted) in expired {
        extended.insert(entry, None);
        // A request that has left the window, or is leaving it now, needs no marker.
        if source.get(&evicted).is_some() {
            extended.entry(evicted).or_insert_with(|| Some(Outcome::new(Kind::Forgotten, "").0));
        }
    }
    if is_within_budget || !is_optional {
        extended.insert(entry_key(total), Some(key.clone()));
        extended.insert(key, Some(answer.0.clone()));
    }
    if fit_one_command(&extended) {
        *writes = extended;
    }
}

pub(crate) fn fit_one_command(writes: &Writes) -> bool {
    let sizes = writes
        .iter()
        .map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len) + WRITE_OVERHEAD);
    writes.len() <= MAX_TXN_OPS && sizes.sum::<usize>() <= MAX_OBJECT_BYTES
}
