//! A function that visits each row of a table once.

use super::{Access, Keyed};
use crate::draft::Draft;
use crate::keys::{Keys, assert_name};
use crate::tables::{JsonTable, Keyspace};
use crate::wire::Outcome;
use crate::{State, Table};
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;

/// A function that the leader calls for each row of a table, to rewrite, move or remove it. Declare
/// it with [`crate::Schema::migration`].
///
/// It runs in small steps. Each step is committed together with its position, so the effects for a
/// row happen exactly once, also across crashes and elections. Commands, timers and queries of
/// tables wait until it has finished, unless it is [online](Migration::online).
///
/// `Value` is that of the machine.
pub struct Migration<Value = ()> {
    name: &'static str,
    is_online: bool,
    rows: Box<Locate>,
    describe: fn(&Keyspace, &[u8]) -> String,
    visit: Box<Visit>,
    value: PhantomData<fn(Value)>,
}

/// A migration without its types.
pub(crate) struct DeclaredMigration {
    pub(crate) name: &'static str,
    pub(crate) version: u32,
    pub(crate) is_online: bool,
    pub(crate) rows: Keyspace,
    pub(super) keyed: Option<Keyed>,
    pub(crate) json: JsonTable,
    describe: fn(&Keyspace, &[u8]) -> String,
    visit: Box<Visit>,
}

/// Where a machine has the rows.
type Locate = dyn Fn(&Keys) -> (JsonTable, Option<Keyed>) + Send + Sync;

/// Migrates a row, given its key and value.
type Visit = dyn Fn(&Keyspace, &Draft<'_>, &[u8], &[u8]) -> Result<(), Outcome> + Send + Sync;

impl<Value: Serialize + DeserializeOwned> Migration<Value> {
    /// A migration of the rows of `table`, in the order of their stored keys, up to the last key that the
    /// table has at the start. Like a command, `visit` may read and write the whole state, and must
    /// change nothing else. The name records that it has run, so never reuse one.
    ///
    /// # Panics
    /// As [`Table::new`].
    pub fn new<K: Key, V: Serialize + DeserializeOwned + 'static>(
        name: &'static str,
        table: Table<K, V>,
        visit: impl Fn(&mut State<'_, Value>, K, V) + Send + Sync + 'static,
    ) -> Self {
        assert_name(name);
        Self {
            name,
            is_online: false,
            rows: Box::new(move |keys| (JsonTable::new(keys, table), Keyed::table(keys, table))),
            describe: Keyspace::describe::<K>,
            visit: Box::new(move |rows, draft, key, row| {
                draft.check_keys(table, Access::Read)?;
                let (key, row) = table.decode_row(rows, key, row)?;
                visit(&mut State::new(draft), key, row);
                Ok(())
            }),
            value: PhantomData,
        }
    }

    /// Lets commands, timers and queries run between the steps. They must cope with rows in both
    /// forms until [`State::has_migrated`], and the migration with rows that they have written.
    #[must_use]
    pub fn online(mut self) -> Self {
        self.is_online = true;
        self
    }

    pub(super) fn declare(self, keys: &Keys, version: u32) -> DeclaredMigration {
        let Self { name, is_online, rows, describe, visit, .. } = self;
        let (json, keyed) = rows(keys);
        let rows = json.rows.clone();
        DeclaredMigration { name, version, is_online, rows, keyed, json, describe, visit }
    }
}

impl<Value> fmt::Debug for Migration<Value> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Migration").field(&self.name).finish()
    }
}

impl DeclaredMigration {
    pub(crate) fn visit(&self, draft: &Draft<'_>, key: &[u8], row: &[u8]) -> Result<(), Outcome> {
        draft.mark_as_mending();
        draft.accessed.allow_dropping_fields();
        (self.visit)(&self.rows, draft, key, row)
    }

    /// A row's key as a message shows it.
    pub(crate) fn describe(&self, key: &[u8]) -> String {
        (self.describe)(&self.rows, key)
    }
}
