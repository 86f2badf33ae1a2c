//! Brings a state from before cluster version 5 to the present layout when it is opened or installed.
//!
//! Such a state has copies of its values in the families `cur` and `idx`. Nothing reads or updates
//! the copies any more, so they are cleared. The same batch sets the version 5 and the layout mark:
//! the releases that would miss the copies refuse those, and release 0.5 accepts them. Applying an
//! entry has the same result at every version up to 5, so each member can do this by itself.

use super::meta::{FORMAT, IndexRecord, Meta, UNVERSIONED_LAYOUT, stored_version};
use super::{Batch, Family, View};
use crate::Error;
use crate::version::INITIAL;

pub(crate) const OBSOLETE_FAMILIES: [Family; 2] = [Family::Cur, Family::Idx];

/// The batch that migrates a state, from which `meta` and `key_index` were loaded; `None` if the
/// state has the present layout.
pub(crate) fn batch(
    view: &dyn View,
    meta: &Meta,
    key_index: IndexRecord,
) -> Result<Option<Batch>, Error> {
    let is_unversioned =
        view.value(Family::Meta, FORMAT)?.is_some_and(|layout| layout == UNVERSIONED_LAYOUT);
    if !is_unversioned && stored_version(view)?.is_none_or(|version| version >= INITIAL) {
        return Ok(None);
    }
    let mut batch = meta.to_batch(key_index);
    OBSOLETE_FAMILIES.into_iter().for_each(|family| batch.clear(family));
    Ok(Some(batch))
}
