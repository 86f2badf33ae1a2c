//! Writes a row together with its index entries and its tombstones.
//!
//! Invariants: an index has the entries of exactly those rows that the catalog says it covers. Until a unique index covers
//! all rows, only migrations and commands that mend a stuck row give a row a new key in that index.

use super::{IndexId, StoredRow};
use crate::cluster_version;
use crate::draft::Draft;
use crate::schema::{DeclaredCascade, DeclaredIndex, Phase};
use crate::source::Source;
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::RangeBounds;

impl<'a> Draft<'a> {
    /// An index, if it is complete.
    pub(crate) fn index(&self, id: IndexId) -> Result<&'a DeclaredIndex, Outcome> {
        let index = self.machine.schema.index(id)?;
        self.catalog().check_index(index, self.version)?;
        Ok(index)
    }

    /// Deletes a row and its descendants.
    pub(super) fn delete_row(&self, table: &'static str, key: Bytes) {
        let mut pending = vec![(table, key)];
        // Rows may share a child, or form a cycle.
        let mut seen = BTreeSet::new();
        while let Some((table, key)) = pending.pop()
            && self.admit_write()
        {
            for cascade in self.machine.schema.cascades.iter().filter(|it| it.parent == table) {
                for child in self.check(self.children(cascade, &key)).unwrap_or_default() {
                    if seen.insert(child.clone()) {
                        pending.push((cascade.index.table, child));
                    }
                }
            }
            self.write_row(table, key, None);
        }
    }

    fn children(&self, cascade: &DeclaredCascade, parent: &[u8]) -> Result<Vec<Bytes>, Outcome> {
        if !self.machine.schema.index(cascade.index)?.versions.contains(&self.version) {
            return Ok(Vec::new());
        }
        self.require_leader();
        let index = self.index(cascade.index)?;
        let entries = self.overlay.range(cascade.entries(index, parent)?);
        Ok(entries.map(|(_, value)| index.row_key(&value)).collect())
    }

    /// Puts a row, or deletes it if it is `None`.
    pub(super) fn write_row(&self, table: &str, key: Bytes, row: Option<Bytes>) {
        let catalog = self.catalog();
        let old = LazyCell::new(|| self.overlay.get(&key));
        let old = LazyCell::new(|| old.as_deref().map(StoredRow::new));
        let new = row.as_deref().map(StoredRow::new);
        for index in self.machine.schema.indexes.iter().filter(|index| index.id.table == table) {
            if self.overlay.runs_on_leader() {
                self.check(catalog.check_function(index));
            }
            if index.is_unique
                && index.versions.contains(&self.version)
                && self.overlay.runs_on_leader()
                && catalog.phase(index) != Some(&Phase::Done)
                && new.as_ref().is_some_and(|new| gains_entry(index, &key, old.as_ref(), new))
                && let Err(unfinished) = catalog.check_index(index, self.version)
            {
                self.note_unchecked_key(unfinished);
            }
            if catalog.covers(index, &key)
                && self.update_index(index, &key, old.as_ref(), new.as_ref()).is_some()
            {
                self.fail(Outcome::new(Kind::Duplicate, index.path.clone()));
            }
        }
        if catalog.is_stuck_at(&key) {
            self.mark_as_mending();
            self.update_catalog(|catalog| catalog.resume_at(&key));
        }
        if row.is_none() {
            self.leave_tombstones(table, &key);
        }
        self.overlay.write(key.clone(), row.clone());
    }

    /// Tells the reconcilers of a table that a row is removed. Each removal has another value.
    fn leave_tombstones(&self, table: &str, key: &[u8]) {
        for reconciler in self.machine.schema.reconcilers.iter().filter(|it| it.table == table) {
            if cluster_version::is_reached(&self.overlay) && self.overlay.get(key).is_some() {
                let value = self.overlay.revision().0.to_be_bytes().to_vec();
                self.overlay.write(reconciler.tombstone(key), Some(value.into()));
            }
        }
    }

    /// Replaces the entries of a row's old value by those of its new one. If another row has one of
    /// them in a unique index, it returns that row's key, and the draft must be discarded.
    pub(crate) fn update_index(
        &self,
        index: &DeclaredIndex,
        key: &[u8],
        old: Option<&StoredRow<'_>>,
        new: Option<&StoredRow<'_>>,
    ) -> Option<Bytes> {
        let old = old.map(|row| self.stored_entries(index, key, row)).unwrap_or_default();
        let new = new.and_then(|row| self.check(index.entry_keys(key, row))).unwrap_or_default();
        for entry in old.difference(&new) {
            self.overlay.write(entry.clone(), None);
        }
        for entry in new.difference(&old) {
            if index.is_unique
                && let Some(taken) = self.overlay.get(entry)
            {
                return Some(index.row_key(&taken));
            }
            self.overlay.write(entry.clone(), Some(index.entry_value(key)));
        }
        None
    }

    /// The entries of a stored row. If it cannot be decoded, finding them takes a scan of the index.
    fn stored_entries(
        &self,
        index: &DeclaredIndex,
        key: &[u8],
        row: &StoredRow<'_>,
    ) -> BTreeSet<Bytes> {
        index.entry_keys(key, row).unwrap_or_else(|_| {
            let wanted = index.entry_value(key);
            let entries = self.overlay.range(index.entries.all());
            entries.filter(|(_, value)| *value == wanted).map(|(entry, _)| entry).collect()
        })
    }
}

/// Whether the new value of a row has a key in an index that its old value has not.
fn gains_entry(
    index: &DeclaredIndex,
    key: &[u8],
    old: Option<&StoredRow<'_>>,
    new: &StoredRow<'_>,
) -> bool {
    let entries = |row: &StoredRow<'_>| index.entry_keys(key, row).unwrap_or_default();
    !entries(new).is_subset(&old.map(entries).unwrap_or_default())
}
