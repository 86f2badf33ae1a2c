//! Which writes a store still takes once it has reached its quota.
//!
//! Invariant: what an application needs in order to delete rows does not wait for room. That is a
//! small change of existing rows, with their index entries and their timers.

use crate::draft::Draft;
use crate::keys::Keys;
use crate::source::{Source, Writes};
use std::collections::BTreeSet;

/// By how much existing rows may grow, as for a transaction.
const MAX_GROWTH_BYTES: usize = 4096;

/// Why a build or a migration stops in a store whose room is [`Room::Exhausted`].
pub(crate) const EXHAUSTED: &str =
    "the store is full, and has reached twice its quota: raise the quota, or delete other data";

/// How much room a store has, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Room {
    /// It has reached twice its quota.
    Exhausted,
    /// It has used up the reserve of commands.
    Overdrawn,
    /// It is full, but less than an eighth above its quota. The rest of the store's reserve is left
    /// to leases and grants.
    Reserve,
    Plenty,
}

impl Room {
    /// The room of a full store, given whether it has reached a size.
    #[cfg(any(feature = "raft", test))]
    pub(crate) fn when_full(quota: u64, exceeds: impl Fn(u64) -> bool) -> Self {
        if !exceeds(quota.saturating_add(quota / 8)) {
            Self::Reserve
        } else if exceeds(quota.saturating_mul(2)) {
            Self::Exhausted
        } else {
            Self::Overdrawn
        }
    }

    /// The least room in which a store takes these writes. The machine's own records do not count,
    /// because their size is bounded.
    pub(crate) fn needed(source: &dyn Source, keys: &Keys, writes: &Writes) -> Self {
        let mut all = Growth::default();
        let mut rows = Growth::default();
        let mut row_keys = BTreeSet::new();
        let mut new_timers = Vec::new();
        for (key, value) in writes.iter().filter(|(key, _)| !keys.is_bookkeeping(key)) {
            let old = source.get(key);
            all.add(key, old.as_deref(), value.as_deref());
            if key.starts_with(keys.tables.as_bytes()) || key.starts_with(keys.state.as_bytes()) {
                rows.add(key, old.as_deref(), value.as_deref());
                row_keys.extend(typed_key(key, keys.tables.as_bytes()));
            } else if old.is_none() && value.is_some() {
                new_timers.extend(typed_key(key, &keys.timers));
            }
        }
        if all.is_within(MAX_GROWTH_BYTES) {
            Self::Exhausted
        } else if !rows.is_within(MAX_GROWTH_BYTES * rows.before.keys) {
            Self::Plenty
        } else if !rows.is_within(MAX_GROWTH_BYTES)
            || !new_timers.iter().all(|key| row_keys.contains(key))
        {
            // Nothing but the reserve limits how much of this there can be.
            Self::Reserve
        } else if rows.before.keys == 0 {
            // The build of an index.
            Self::Overdrawn
        } else {
            Self::Exhausted
        }
    }
}

/// Whether the store takes these writes as a part of a step of maintenance.
pub(crate) fn has_room(step: &Draft<'_>, writes: &Writes) -> bool {
    let room = step.overlay.source.room();
    // No command can make room while commands wait for a migration.
    room == Room::Plenty
        || room > Room::Exhausted && step.check_blocking_migrations().is_err()
        || room >= Room::needed(&step.overlay, &step.machine.keys, writes)
}

/// What follows the name of the table or the timer in a key below a prefix.
fn typed_key<'k>(key: &'k [u8], prefix: &[u8]) -> Option<&'k [u8]> {
    key.strip_prefix(prefix)?.splitn(2, |byte| *byte == b'/').nth(1)
}

#[derive(Default)]
struct Growth {
    before: Size,
    after: Size,
}

impl Growth {
    fn add(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        self.before.add(key, old);
        self.after.add(key, new);
    }

    /// Whether it adds nothing, or no key and at most this many bytes.
    fn is_within(&self, bytes: usize) -> bool {
        let allowance = if self.after.keys > self.before.keys { 0 } else { bytes };
        self.after.bytes <= self.before.bytes + allowance
    }
}

#[derive(Default)]
struct Size {
    keys: usize,
    bytes: usize,
}

impl Size {
    fn add(&mut self, key: &[u8], value: Option<&[u8]>) {
        if let Some(value) = value {
            self.keys += 1;
            self.bytes += key.len() + value.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Replica;

    #[test]
    fn the_room_of_a_full_store_follows_its_size() {
        let room = |size| Room::when_full(80, |limit| size >= limit);
        let expected = [Room::Reserve, Room::Overdrawn, Room::Overdrawn, Room::Exhausted];
        assert_eq!([89, 90, 159, 160].map(room), expected);
    }

    #[test]
    fn writes_need_the_more_room_the_less_limits_them() {
        let keys = Keys::of("m");
        let writes = |puts: &[(&str, usize)]| -> Writes {
            let put = |(key, size): &(&str, usize)| {
                (format!("{}{key}", keys.root).into(), Some(vec![0; *size].into()))
            };
            puts.iter().map(put).collect()
        };
        let mut replica = Replica::default();
        replica.write(writes(&[("tables/t/1", 1), ("tables/t/2", 1)]), replica.revision.next());
        for (puts, expected) in [
            (&[("tables/t/1", 4000)][..], Room::Exhausted),
            (&[("tables/t/1", 1), ("timers/x/1", 8), ("due/x/01", 4)], Room::Exhausted),
            (&[("tables/t/1", 1), ("indexes/t/i/a1", 2)], Room::Exhausted),
            (&[("indexes/t/i/a1", 2)], Room::Overdrawn),
            (&[("tables/t/1", 1), ("timers/x/7", 8), ("due/x/07", 4)], Room::Reserve),
            (&[("tables/t/1", 4000), ("tables/t/2", 4000)], Room::Reserve),
            (&[("tables/t/1", 5000)], Room::Plenty),
            (&[("tables/t/1", 1), ("tables/t/3", 1)], Room::Plenty),
            (&[("state/new", 1)], Room::Plenty),
        ] {
            assert_eq!(Room::needed(&replica, &keys, &writes(puts)), expected, "{puts:?}");
        }
    }
}
