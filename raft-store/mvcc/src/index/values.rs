//! Copies of the current values of state machines, beside their keys in a leaf.
//!
//! Commands run one after the other, and read rows at random. A read from the database costs as much
//! as ten from here, and all later commands wait for it.
//!
//! Invariant: a slot is empty, or holds the value of its key's last change.

use super::packed::Packed;
use crate::layout::Head;
use crate::write_id::MACHINE_PREFIX;

/// Larger values are not kept, because a write copies all values of its leaf.
const MAX_VALUE_BYTES: u32 = 1024;
/// Most bytes of all values in an index. Further ones are read from the database.
pub(super) const MAX_TOTAL_BYTES: usize = if cfg!(test) { 16 * 1024 } else { 512 * 1024 * 1024 };

/// Whether the value of a change is kept, if there is room.
pub(super) fn is_eligible(key: &[u8], head: Head) -> bool {
    !head.tombstone
        && head.value_bytes <= MAX_VALUE_BYTES
        && key.starts_with(MACHINE_PREFIX.as_bytes())
}

/// One slot for each key of a leaf. There is no buffer in a leaf that has never had a value.
#[derive(Clone, Default)]
pub(super) struct Values(Option<Packed>);

impl Values {
    pub(super) fn of<'a>(values: impl Iterator<Item = &'a [u8]> + Clone) -> Self {
        let has_any = values.clone().any(|value| !value.is_empty());
        Self(has_any.then(|| Packed::of(&[], values.map(|value| [value]))))
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        self.0.as_ref().map_or(&[], |packed| packed.get(at))
    }

    /// Adds the slot of a new key.
    pub(super) fn insert(&mut self, at: usize, value: &[u8]) {
        if let Some(packed) = self.slots_for(value) {
            *packed = packed.with(at, value);
        }
    }

    pub(super) fn replace(&mut self, at: usize, value: &[u8]) {
        if let Some(packed) = self.slots_for(value) {
            packed.replace(at, value);
        }
    }

    fn slots_for(&mut self, value: &[u8]) -> Option<&mut Packed> {
        if value.is_empty() { self.0.as_mut() } else { Some(self.0.get_or_insert_default()) }
    }
}
