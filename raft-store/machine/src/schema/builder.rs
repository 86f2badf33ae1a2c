//! The type [`Schema`].

use super::{Declared, DeclaredCascade, DeclaredIndex, DeclaredReconciler, DeclaredTimer, Keyed};
use crate::keys::Keys;
use crate::tables::{JsonTable, OpenTable};
use crate::{Index, Migration, StateMachine, Table, Timer};
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::ops::RangeBounds;
use std::sync::Arc;

/// Collects the tables, indexes, timers and migrations of a machine, in [`StateMachine::schema`].
///
/// The leader makes the stored state match the schema of its own release, in small steps between
/// commands: it builds the indexes that are missing, and drops those that are not declared.
pub struct Schema<M> {
    pub(crate) machine: Arc<M>,
    keys: Keys,
    declared: Declared,
}

impl<M: StateMachine> Schema<M> {
    /// Declares a table, so that a release whose keys differ from the stored ones does not start. Without that, it fails only the
    /// commands and queries that use the table. The table of an index or a migration counts as declared.
    ///
    /// Operators can list and mend the rows of declared tables, with the command line of `quorate-runtime`.
    pub fn table<K: Key, V: Serialize + DeserializeOwned + 'static>(
        &mut self,
        table: Table<K, V>,
    ) -> &mut Self {
        self.declared.json_tables.push(JsonTable::new(&self.keys, table));
        self.declared.tables.extend(Keyed::table(&self.keys, table));
        self
    }

    /// Declares fields that the rows of a table no longer have, so that a row loses them when it is rewritten. A command that
    /// would drop any other field fails with [`crate::Error::NotReady`], because a later release may have added that field.
    ///
    /// A name matches at any depth. To be more exact, put the fields that lead to it in front, as in `address.zip`.
    pub fn removed_fields<K, V>(
        &mut self,
        table: Table<K, V>,
        fields: impl IntoIterator<Item = &'static str>,
    ) -> &mut Self {
        self.declared.removed_fields.entry(table.name()).or_default().extend(fields);
        self
    }

    /// Declares fields that commands no longer have, and that an earlier release may still send. A command with any other
    /// field that the leader does not know fails with [`crate::Error::NotReady`]. Names match as in [`Schema::removed_fields`].
    pub fn removed_command_fields(
        &mut self,
        fields: impl IntoIterator<Item = &'static str>,
    ) -> &mut Self {
        self.declared.removed_command_fields.extend(fields);
        self
    }

    /// Declares the [reconciler](crate::TableClient::reconcile) of a table. Each removed row then leaves a tombstone until the
    /// reconciler has dealt with the removal, also across restarts and failovers. The tombstones are deleted when a release
    /// without this declaration leads.
    pub fn reconciler<K: Key, V: Serialize + DeserializeOwned + 'static>(
        &mut self,
        table: Table<K, V>,
    ) -> &mut Self {
        self.named_reconciler(if table.is_map() { M::NAME } else { table.name() }, table)
    }

    /// As [`Schema::reconciler`], for a reconciler that has [a name of its own](crate::Reconciler::name).
    pub fn named_reconciler<K: Key, V: Serialize + DeserializeOwned + 'static>(
        &mut self,
        name: &'static str,
        table: Table<K, V>,
    ) -> &mut Self {
        self.declared.reconcilers.push(DeclaredReconciler::new(&self.keys, name, table));
        self
    }

    /// Declares an index.
    ///
    /// To add one to a running cluster, prefer [`Schema::index_in`]. Otherwise the index is dropped
    /// whenever a release without it leads, and has to be built again.
    pub fn index<K, V, I>(&mut self, index: Index<K, V, I>) -> &mut Self
    where
        K: Key,
        V: Serialize + DeserializeOwned + 'static,
        I: Key,
    {
        self.index_in(.., index)
    }

    /// Declares an index that exists while the machine's active version is in a range. With `2..` it
    /// is built once all members support version 2, and with `..2` it is dropped then.
    pub fn index_in<K, V, I>(
        &mut self,
        versions: impl RangeBounds<u32>,
        index: Index<K, V, I>,
    ) -> &mut Self
    where
        K: Key,
        V: Serialize + DeserializeOwned + 'static,
        I: Key,
    {
        let versions = (versions.start_bound().cloned(), versions.end_bound().cloned());
        if versions.contains(&M::VERSION) {
            self.table(index.table);
        }
        self.declared.indexes.push(DeclaredIndex::new(&self.keys, index, versions));
        self
    }

    /// Lets clients write a table without a command: with [`crate::TableClient::insert`] and the like.
    /// Indexes and cascades apply to these writes, but nothing that [`StateMachine::apply`] checks.
    pub fn open<K: Key, V: Serialize + DeserializeOwned + 'static>(
        &mut self,
        table: Table<K, V>,
    ) -> &mut Self {
        self.declared.open_tables.push(OpenTable::new(table));
        self.table(table)
    }

    /// Deletes child rows with their parent, like SQL's `ON DELETE CASCADE`. The children of a row
    /// are those that a declared index lists under that row's key.
    ///
    /// The rule applies in the versions in which the index exists. It does not check that a new
    /// child has a parent.
    pub fn cascade<K: Key, V, C: Key, W>(
        &mut self,
        parents: Table<K, V>,
        children: Index<C, W, K>,
    ) -> &mut Self {
        self.declared.cascades.push(DeclaredCascade::new(&self.keys, parents, children.id()));
        self
    }

    /// Declares a timer, and the command that runs when the deadline of one of its keys has passed.
    ///
    /// The deadline is removed together with the command's effects, so they happen exactly once. A
    /// rejection removes it, too. If the command panics or fails, it is tried again later.
    pub fn timer<K: Key>(
        &mut self,
        timer: Timer<K>,
        command: impl Fn(K) -> M::Command + Send + Sync + 'static,
    ) -> &mut Self {
        let machine = Arc::clone(&self.machine);
        self.declared.timers.push(DeclaredTimer::new(&self.keys, timer, machine, command));
        self
    }

    /// Declares a migration, which begins once this version of the machine is active. Migrations run
    /// one after the other: by version, and then in the order of their declaration.
    pub fn migration(&mut self, version: u32, migration: Migration<M::Value>) -> &mut Self {
        self.declared.migrations.push(migration.declare(&self.keys, version));
        self.declared.migrations.sort_by_key(|migration| migration.version);
        self
    }

    /// What a machine declares.
    pub(crate) fn collect(machine: Arc<M>) -> Declared {
        let mut schema = Self { machine, keys: Keys::of(M::NAME), declared: Declared::default() };
        M::schema(&mut schema);
        schema.declared
    }
}

impl<M> fmt::Debug for Schema<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Schema").finish_non_exhaustive()
    }
}
