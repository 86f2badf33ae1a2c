//! The type [`TableClient`].

use super::reader::Reader;
use crate::span::Span;
use crate::tables::Keyspace;
use crate::wire::Outcome;
use crate::{AsKey, Client, Error, Prefix, Query, StateMachine, Table};
use bytes::Bytes;
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::ops::RangeBounds;

/// Reads a table, from [`Client::table`]. It also writes one that the machine has [opened](crate::Schema::open).
pub struct TableClient<M: StateMachine, K, V> {
    pub(crate) client: Client<M>,
    pub(crate) table: Table<K, V>,
}

impl<M: StateMachine> Client<M> {
    /// Reads a table of the machine.
    #[must_use]
    pub fn table<K, V>(&self, table: Table<K, V>) -> TableClient<M, K, V> {
        TableClient { client: self.clone(), table }
    }
}

impl<M: StateMachine, K: Key, V: Serialize + DeserializeOwned + 'static> TableClient<M, K, V> {
    /// The row with a key.
    ///
    /// # Errors
    /// See [`Query`].
    pub async fn get(&self, key: &(impl AsKey<K> + ?Sized)) -> Result<Option<V>, Error> {
        let reader = self.reader().checking(self.table);
        let encoded = reader.check(reader.keyspace.encode(key))?;
        let row = reader.get(&encoded).await?;
        reader.check_keys().await?;
        let row = row.map(|row| self.table.decode(&row)).transpose();
        reader.check(row.map_err(|error| self.table.invalid(&reader.keyspace, &encoded, &error)))
    }

    /// All rows, in the order of their keys.
    pub fn all(&self) -> Query<K, V> {
        self.range(..)
    }

    /// The rows with keys in a range.
    pub fn range(&self, range: impl RangeBounds<K>) -> Query<K, V> {
        self.query(|rows| rows.range(&range))
    }

    /// The rows whose keys begin with a [`Prefix`].
    pub fn prefix<const FIELDS: usize>(
        &self,
        prefix: &(impl Prefix<K, FIELDS> + ?Sized),
    ) -> Query<K, V> {
        self.query(|rows| rows.beginning_with(prefix))
    }

    /// What the keys of the rows begin with in the store; `None` for [`Table::map`], whose rows
    /// have another encoding.
    #[doc(hidden)]
    #[must_use]
    pub fn key_prefix(&self) -> Option<Bytes> {
        (!self.table.name().is_empty()).then(|| self.reader().keyspace.prefix)
    }

    fn query(&self, find: impl FnOnce(&Keyspace) -> Result<Span, Outcome>) -> Query<K, V> {
        let reader = self.reader();
        let span = find(&reader.keyspace);
        Query::new(reader, self.table, span)
    }

    fn reader(&self) -> Reader {
        Reader::new(&self.client, self.table.keyspace(&self.client.machine().keys), None)
    }
}

impl<M: StateMachine, K, V> Clone for TableClient<M, K, V> {
    fn clone(&self) -> Self {
        self.client.table(self.table)
    }
}

impl<M: StateMachine, K, V> fmt::Debug for TableClient<M, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TableClient").field(&M::NAME).field(&self.table.name()).finish()
    }
}
