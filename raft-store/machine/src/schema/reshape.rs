//! Builds an index again whose entries were written with another type of key.
//!
//! Invariant: such an index is marked as dropped before a command of this release reads or writes it.

use super::keyed::sample;
use super::{Catalog, DeclaredIndex, Phase};
use crate::apply::{Registered, guard};
use crate::draft::Draft;
use crate::source::Source;
use crate::span::Direction;
use crate::tables::StoredRow;

impl Catalog {
    /// Records the shape of an index that is in use, or has it built again. Returns whether the catalog has changed.
    pub(super) fn reshape(&mut self, draft: &Draft<'_>, index: &DeclaredIndex) -> bool {
        let Some(record) = self.indexes.get_mut(&index.path) else { return false };
        let stored = record.shape.as_deref().map(str::as_bytes);
        if record.phase == Phase::Dropping || stored.is_some_and(|it| index.key_type.is_current(it))
        {
            return false;
        }
        if has_own_entries(draft, index)
            && let Ok(shape) = index.key_type.admit_checked(stored)
        {
            let has_changed = record.shape.as_ref() != Some(&shape);
            record.shape = Some(shape);
            return has_changed;
        }
        record.phase = Phase::Dropping;
        record.unique = !index.is_unique;
        if draft.overlay.scan(&index.entries.all(), Direction::Ascending, 1).is_empty() {
            self.indexes.remove(&index.path);
        }
        self.reshaped.insert(index.path.clone());
        true
    }

    /// The same without what only describes the types and the builds of a release.
    pub(crate) fn without_shapes(mut self) -> Self {
        for record in self.indexes.values_mut() {
            record.shape = None;
            record.check = None;
        }
        self
    }
}

/// Whether this release computes a sample of the entries from their rows. That tells more than decoding them.
fn has_own_entries(draft: &Draft<'_>, index: &DeclaredIndex) -> bool {
    !sample(&draft.overlay, &index.entries.all()).any(|(entry, value)| {
        let key = index.row_key(&value);
        let row = draft.overlay.get(&key);
        row.is_some_and(|row| is_foreign(draft.machine, index, &entry, &key, &row))
    })
}

/// Whether this release gives a row other entries than this one. A row that it cannot read tells nothing.
fn is_foreign(
    machine: &Registered,
    index: &DeclaredIndex,
    entry: &[u8],
    key: &[u8],
    row: &[u8],
) -> bool {
    let computed = guard(machine.name).run(|| index.entry_keys(key, &StoredRow::new(row)));
    matches!(computed, Ok(Ok(entries)) if !entries.contains(entry))
}
