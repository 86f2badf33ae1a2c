//! Since when objects have been in their state, on the monotonic clock of this process.

use quorate_seams::Monotonic;
use quorate_types::ObjectKey;
use std::collections::BTreeMap;

/// The latest state of each object, and when it was first seen.
pub(crate) type Since<T> = BTreeMap<ObjectKey, (T, Monotonic)>;

/// Records the state of an object, and returns since when it has had it.
pub(crate) fn observe<T: Clone + PartialEq>(
    all: &mut Since<T>,
    key: &ObjectKey,
    state: &T,
    now: Monotonic,
) -> Monotonic {
    let (known, since) = all.entry(key.clone()).or_insert_with(|| (state.clone(), now));
    if known != state {
        (*known, *since) = (state.clone(), now);
    }
    *since
}
