//! The types with which this process opens tables. It detects two definitions that have the same name and different types.

use super::TableKeys;
use crate::Table;
use crate::keys::Keys;
use crate::schema::Keyed;
use crate::wire::Outcome;
use quorate_codec::Key;
use quorate_seams::sync::Mutex;
use std::any::{TypeId, type_name};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The types of the key and the row with which this process has opened each table of a machine.
#[derive(Default)]
pub(crate) struct TableTypes {
    /// Whether a conflict fails the command. A leader only logs it, because the order of commands
    /// would decide which definition stops working.
    pub(crate) is_strict: bool,
    opened: Mutex<BTreeMap<&'static str, Vec<&'static str>>>,
    keys: Mutex<BTreeMap<(&'static str, TypeId), Arc<TableKeys>>>,
}

impl TableTypes {
    /// `None` for the map.
    pub(crate) fn keys<K: Key, V>(
        &self,
        keys: &Keys,
        table: Table<K, V>,
    ) -> Option<Arc<TableKeys>> {
        let id = (table.name(), TypeId::of::<K>());
        if let Some(known) = self.keys.lock().get(&id) {
            return Some(Arc::clone(known));
        }
        let traced = TableKeys::new(Keyed::table(keys, table)?);
        Some(Arc::clone(self.keys.lock().entry(id).or_insert(Arc::new(traced))))
    }

    pub(crate) fn record<K, V>(&self, table: Table<K, V>) -> Result<(), Outcome> {
        self.record_names(table.name(), type_name::<(K, V)>())
    }

    fn record_names(&self, table: &'static str, types: &'static str) -> Result<(), Outcome> {
        let mut opened = self.opened.lock();
        let known = opened.entry(table).or_insert_with(|| vec![types]);
        if known.contains(&types) {
            return Ok(());
        }
        let conflict = format!(
            "the table {table:?} is opened as {} and as {types}: give each table a name of its own",
            known[0]
        );
        if self.is_strict {
            return Err(Outcome::refused(conflict));
        }
        known.push(types);
        tracing::error!("{conflict}");
        Ok(())
    }
}
