//! What a command has done with its tables: whose keys it has checked, and which rows it may have moved.
//!
//! Invariant: only a migration drops a field of a row that this release does not know. A command may delete such a row, unless
//! it has read the row and also writes another, which may be a copy without the field.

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
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;

#[derive(Default)]
pub(crate) struct Accessed {
    /// The tables and the types of their keys that fit.
    checked: RefCell<Vec<(&'static str, TypeId)>>,
    /// The rows that were read one by one, by their keys in the store.
    rows: RefCell<BTreeSet<Bytes>>,
    /// The tables that were iterated over. All their rows count as read, so that a scan need not keep a list.
    scanned: RefCell<Vec<&'static str>>,
    /// The failure for a row with an unknown field that was read and deleted.
    deleted_field: OnceCell<Outcome>,
    has_added_row: Cell<bool>,
    may_drop_fields: Cell<bool>,
}

impl Accessed {
    pub(crate) fn forget_types(&self, table: &str) {
        self.checked.borrow_mut().retain(|(name, _)| *name != table);
    }

    pub(crate) fn allow_dropping_fields(&self) {
        self.may_drop_fields.set(true);
    }

    /// The failure of a command that may have moved a row, and lost a field of it.
    pub(crate) fn into_failure(self) -> Option<Outcome> {
        if self.has_added_row.get() { self.deleted_field.into_inner() } else { None }
    }

    pub(super) fn note_row(&self, key: Bytes) {
        self.rows.borrow_mut().insert(key);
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

    /// Fails if a new row lacks a field of the stored one that this release does not know.
    pub(super) fn check_replacement<K: Key, V: Serialize + DeserializeOwned>(
        &self,
        table: Table<K, V>,
        key: &[u8],
        new: &[u8],
    ) -> Result<(), Outcome> {
        let Some(old) = self.overlay.get(key) else {
            self.accessed.has_added_row.set(true);
            return Ok(());
        };
        if !table.is_map() && unknown_fields::has_same_fields(&old, new) {
            return Ok(());
        }
        // The row of an open table may come from a later release, and have such fields itself.
        let mut dropped = self.unknown_fields(table, &old);
        if !dropped.is_empty() {
            let kept = self.unknown_fields(table, new);
            dropped.retain(|field| !kept.contains(field));
        }
        dropped.first().map_or(Ok(()), |field| Err(self.dropped_field(table, key, field)))
    }

    /// Precedes the deletion of a row.
    pub(super) fn note_deletion<K: Key, V: Serialize + DeserializeOwned>(
        &self,
        table: Table<K, V>,
        key: &[u8],
    ) {
        let Accessed { rows, scanned, deleted_field, .. } = &self.accessed;
        if (rows.borrow().contains(key) || scanned.borrow().contains(&table.name()))
            && let Some(old) = self.overlay.get(key)
            && let Some(field) = self.unknown_fields(table, &old).first()
        {
            deleted_field.get_or_init(|| self.dropped_field(table, key, field));
        }
    }

    fn unknown_fields<K: Key, V: Serialize + DeserializeOwned>(
        &self,
        table: Table<K, V>,
        row: &[u8],
    ) -> Vec<String> {
        // A logged command must write what it wrote at first; see `crate::replay`.
        if self.accessed.may_drop_fields.get() || !self.overlay.runs_on_leader() {
            return Vec::new();
        }
        table.unknown_fields(row, self.machine.schema.removed_fields(table.name()))
    }

    fn dropped_field<K: Key, V: Serialize + DeserializeOwned>(
        &self,
        table: Table<K, V>,
        key: &[u8],
        field: &str,
    ) -> Outcome {
        table.dropped_field(&table.keyspace(&self.machine.keys).describe::<K>(key), field)
    }
}
