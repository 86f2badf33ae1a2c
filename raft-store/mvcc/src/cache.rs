//! What is answered from memory in place of the database: values that are in use, and all leases.
//!
//! The history is in chronological order, so each key of a list costs a lookup in the database. And
//! a scan of leases there would step over all that were ever revoked.
//!
//! Invariant: only changes that were written enter the cache, and a replaced state gets a new one.
//! A change never changes, so no entry can be stale.

use crate::Error;
use crate::apply::Written;
use crate::db::{Batch, Family, MapView, SharedView, Step, View, Visit, read_missing};
use crate::layout::{Change, parse_rev_key, put_key};
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, MutexGuard};

const SHARDS: u64 = 64;
/// Most bytes of a shard: 64 MiB in total.
const SHARD_BYTES: usize = 1024 * 1024;
/// Memory that an entry takes besides its value.
const ENTRY_BYTES: usize = 128;
/// Larger values are not cached: copying them takes longer than finding them.
const MAX_VALUE_BYTES: usize = SHARD_BYTES / 8;

/// A view of the database that answers from memory if it can.
#[derive(Clone)]
pub(crate) struct CachedView {
    db: SharedView,
    /// The whole family `lease`.
    leases: MapView,
    /// Shared by all views of a state.
    values: Arc<[Mutex<Shard>]>,
    /// Whether values that are read from the database enter the cache.
    fills: bool,
}

impl CachedView {
    pub(crate) fn load(db: SharedView) -> Result<Self, Error> {
        let leases = Self::leases_of(&*db)?;
        Ok(Self::new(db, leases))
    }

    pub(crate) fn new(db: SharedView, leases: MapView) -> Self {
        Self { db, leases, values: (0..SHARDS).map(|_| Mutex::default()).collect(), fills: true }
    }

    pub(crate) fn leases_of(db: &dyn View) -> Result<MapView, Error> {
        let mut leases = MapView::default();
        db.scan_once(Family::Lease, &[], None, &mut |key, value| {
            leases.write(Family::Lease, key, Some(&Bytes::copy_from_slice(value)));
            Ok(Step::Next)
        })?;
        Ok(leases)
    }

    /// The next view: `db` differs from this one by `batch`.
    pub(crate) fn after(&self, batch: &Batch, db: SharedView) -> Self {
        let mut next = Self { db, ..self.clone() };
        for (key, value) in batch.from(Family::Lease, &[]) {
            next.leases.write(Family::Lease, key, value);
        }
        next
    }

    /// Replaces the cached values that a written batch has outdated. Its other values are cached
    /// only for watchers, who get them again with the next change, and only if the index lacks them.
    pub(crate) fn refresh(&self, batch: &Batch, written: &[Written], watched: bool) {
        for Written { head, before, is_in_index, .. } in written {
            let was_cached = before.is_some_and(|before| self.shard(before).remove(before));
            if (was_cached || watched)
                && !is_in_index
                && let Some(Some(value)) = batch.written(Family::Rev, &put_key(head.change))
            {
                self.shard(head.change).insert(head.change, value);
            }
        }
    }

    /// The same view, for values that are unlikely to be read again soon.
    pub(crate) fn without_filling(&self) -> Self {
        Self { fills: false, ..self.clone() }
    }

    /// Evicts the values that nobody has read or written since the last call.
    pub(crate) fn evict_unused(&self) {
        self.values.iter().for_each(|shard| shard.lock().evict_unused());
    }

    fn shard(&self, change: Change) -> MutexGuard<'_, Shard> {
        // Fibonacci hashing, so that regular patterns of revisions spread evenly.
        let position = change.main.0.cast_unsigned() ^ change.sub.rotate_left(32);
        let at = position.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - SHARDS.ilog2());
        self.values[usize::try_from(at).unwrap_or_default()].lock()
    }

    fn cached(&self, key: &[u8]) -> Option<Bytes> {
        let (change, _) = parse_rev_key(key).ok()?;
        self.shard(change).get(change)
    }

    fn fill(&self, key: &[u8], value: Option<&Bytes>) {
        if let (true, Ok((change, false)), Some(value)) = (self.fills, parse_rev_key(key), value) {
            self.shard(change).insert(change, value);
        }
    }

    fn source(&self, family: Family) -> &dyn View {
        if family == Family::Lease { &self.leases } else { &*self.db }
    }
}

impl View for CachedView {
    fn value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if family != Family::Rev {
            return self.source(family).value(family, key);
        }
        if let Some(value) = self.cached(key) {
            return Ok(Some(value));
        }
        self.db.value(family, key).inspect(|value| self.fill(key, value.as_ref()))
    }

    fn values(&self, family: Family, keys: &[&[u8]]) -> Result<Vec<Option<Bytes>>, Error> {
        if family != Family::Rev {
            return self.source(family).values(family, keys);
        }
        let known = |key: &[u8]| self.cached(key).map(Some);
        read_missing(keys, known, |keys| {
            let values = self.db.values(family, keys)?;
            keys.iter().zip(&values).for_each(|(key, value)| self.fill(key, value.as_ref()));
            Ok(values)
        })
    }

    fn scan(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.source(family).scan(family, start, end, visit)
    }

    fn scan_once(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.source(family).scan_once(family, start, end, visit)
    }
}

#[derive(Default)]
struct Shard {
    values: HashMap<Change, Cached>,
    bytes: usize,
    /// Counts the entries that were considered for eviction.
    hand: usize,
}

struct Cached {
    value: Bytes,
    /// Whether it was inserted or read since the last [`Shard::evict_unused`].
    is_used: bool,
}

impl Shard {
    fn get(&mut self, change: Change) -> Option<Bytes> {
        let cached = self.values.get_mut(&change)?;
        cached.is_used = true;
        Some(cached.value.clone())
    }

    fn insert(&mut self, change: Change, value: &Bytes) {
        if value.len() > MAX_VALUE_BYTES {
            return;
        }
        // Evicts an eighth at random. Evicting the oldest would leave nothing for a repeated list
        // that is slightly too large.
        while self.bytes + weight(value) > SHARD_BYTES {
            self.values.retain(|_, Cached { value, .. }| {
                self.hand = self.hand.wrapping_add(1);
                let goes = self.hand.is_multiple_of(8);
                self.bytes -= if goes { weight(value) } else { 0 };
                !goes
            });
        }
        self.bytes += weight(value);
        let before = self.values.insert(change, Cached { value: value.clone(), is_used: true });
        self.bytes -= before.map_or(0, |cached| weight(&cached.value));
    }

    fn remove(&mut self, change: Change) -> bool {
        self.values.remove(&change).inspect(|cached| self.bytes -= weight(&cached.value)).is_some()
    }

    fn evict_unused(&mut self) {
        self.values.retain(|_, Cached { value, is_used }| {
            self.bytes -= if *is_used { 0 } else { weight(value) };
            std::mem::take(is_used)
        });
        self.values.shrink_to(2 * self.values.len());
    }
}

fn weight(value: &Bytes) -> usize {
    ENTRY_BYTES + value.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{Random, SeededRandom};

    #[test]
    fn a_shard_stays_within_its_bytes() {
        let (random, mut shard) = (SeededRandom::new(7), Shard::default());
        let large = Bytes::from(vec![0; 2 * MAX_VALUE_BYTES]);
        let change = || Change { sub: random.below(200), ..Change::default() };
        for _ in 0..2000 {
            shard.remove(change());
            shard.insert(change(), &large.slice(..large.len() >> random.below(5)));
            if random.below(100) == 0 {
                shard.evict_unused();
            }
            let weights = shard.values.values().map(|cached| weight(&cached.value));
            assert_eq!(weights.sum::<usize>(), shard.bytes);
            assert!(shard.bytes <= SHARD_BYTES);
        }
        assert!(shard.hand > 0 && !shard.values.is_empty());
    }
}
