//! Which writes a store still takes once it has reached its quota.

use crate::keys::Keys;
use crate::source::{Source, Writes};

/// By how much existing rows may grow, as for a transaction.
const MAX_GROWTH_BYTES: usize = 4096;

/// Whether writes add so much that a full store must refuse them. The machine's own records do not
/// count, because their size is bounded.
pub(crate) fn needs_room(source: &dyn Source, keys: &Keys, writes: &Writes) -> bool {
    let mut before = Size::default();
    let mut after = Size::default();
    for (key, value) in writes.iter().filter(|(key, _)| !keys.is_bookkeeping(key)) {
        before.add(key, source.get(key).as_deref());
        after.add(key, value.as_deref());
    }
    let allowance = if after.keys > before.keys { 0 } else { MAX_GROWTH_BYTES };
    after.bytes > before.bytes + allowance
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
