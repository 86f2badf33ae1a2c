//! What a command has done with its tables: whose keys it has checked, and which rows it has read.
//!
//! Invariant: a row that the command has read and then replaces keeps the fields that this release does not know.

use crate::Table;
use crate::draft::Draft;
use crate::schema::Access;
use crate::source::Source;
use crate::wire::Outcome;
use bytes::Bytes;
use quorate_codec::{Key, unknown_fields};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::TypeId;
use std::cell::RefCell;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Accessed {
    /// The tables and the types of their keys that fit.
    checked: RefCell<Vec<(&'static str, TypeId)>>,
    /// The rows that were read one by one, by their keys in the store.
    rows: RefCell<BTreeMap<Bytes, Bytes>>,
    /// The tables that were iterated over. All their rows count as read, so that a scan need not keep a list.
    scanned: RefCell<Vec<&'static str>>,
}

impl Accessed {
    pub(crate) fn forget_types(&self, table: &str) {
        self.checked.borrow_mut().retain(|(name, _)| *name != table);
    }

    pub(crate) fn note_row(&self, key: Bytes, row: Bytes) {
        self.rows.borrow_mut().insert(key, row);
    }

    pub(super) fn forget_row(&self, key: &[u8]) {
        self.rows.borrow_mut().remove(key);
    }

    pub(super) fn note_scan(&self, table: &'static str) {
        let mut scanned = self.scanned.borrow_mut();
        if !scanned.contains(&table) {
            scanned.push(table);
        }
    }
}

impl Draft<'_> {
    /// Fails if the stored keys of a table have another type.
    pub(crate) fn check_keys<K: Key, V>(
        &self,
        table: Table<K, V>,
        access: Access,
    ) -> Result<(), Outcome> {
        let id = (table.name(), TypeId::of::<K>());
        if table.is_map() || self.accessed.checked.borrow().contains(&id) {
            return Ok(());
        }
        let Some(opened) = self.machine.table_types.keys(&self.machine.keys, table) else {
            return Ok(());
        };
        if opened.keyed.check(self, access)? {
            self.accessed.checked.borrow_mut().push(id);
        }
        Ok(())
    }

    /// What to store for a new row, given the one that it replaces.
    pub(super) fn with_unknown_fields<K, V: Serialize + DeserializeOwned>(
        &self,
        table: Table<K, V>,
        key: &[u8],
        row: Bytes,
    ) -> serde_json::Result<Bytes> {
        let mut old = self.accessed.rows.borrow().get(key).cloned();
        if old.is_none() && self.accessed.scanned.borrow().contains(&table.name()) {
            old = self.overlay.get(key);
        }
        let Some(old) = old else { return Ok(row) };
        let removed = self.machine.schema.removed_fields.get(table.name());
        let removed = removed.map_or(&[][..], Vec::as_slice);
        let kept = if !table.is_map() {
            unknown_fields::keep::<V>(&old, &row, removed)
        } else if self.overlay.runs_on_leader() {
            unknown_fields::keep_tagged::<V>(&old, &row, removed)
        } else {
            // A logged command must write what it wrote at first; see `crate::replay`.
            Ok(None)
        };
        let kept = kept.map_err(|error| {
            serde::ser::Error::custom(format_args!("{error}: declare it with `removed_fields`"))
        })?;
        let row = kept.map_or(row, Bytes::from);
        if let Some(read) = self.accessed.rows.borrow_mut().get_mut(key) {
            *read = row.clone();
        }
        Ok(row)
    }
}
