//! Detects two definitions of a table that have the same name and different types.

use crate::Table;
use crate::wire::Outcome;
use quorate_seams::sync::Mutex;
use std::any::type_name;
use std::collections::BTreeMap;

/// The types of the key and the row with which this process has opened each table of a machine.
#[derive(Default)]
pub(crate) struct TableTypes {
    /// Whether a conflict fails the command. A leader only logs it, because the order of commands
    /// would decide which definition stops working.
    pub(crate) is_strict: bool,
    opened: Mutex<BTreeMap<&'static str, Vec<&'static str>>>,
}

impl TableTypes {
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
