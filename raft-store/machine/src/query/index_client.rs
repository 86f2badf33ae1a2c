//! The type [`IndexClient`].

use super::reader::Reader;
use crate::span::Span;
use crate::tables::Keyspace;
use crate::wire::Outcome;
use crate::{AsKey, Client, Error, Index, Prefix, Query, StateMachine};
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::ops::RangeBounds;

/// Finds rows by their index keys, from [`Client::index`]. It returns each with its key in the table.
pub struct IndexClient<K, V, I> {
    reader: Reader,
    index: Index<K, V, I>,
}

impl<M: StateMachine> Client<M> {
    /// Reads a table of the machine by an index that its [schema](crate::Schema) declares.
    #[must_use]
    pub fn index<K, V, I>(&self, index: Index<K, V, I>) -> IndexClient<K, V, I> {
        let entries = Keyspace::index(self.machine().keys.index(&index.id().path()));
        IndexClient { reader: Reader::new(self, entries, Some(index.id())), index }
    }
}

impl<K: Key, V: Serialize + DeserializeOwned + 'static, I: Key> IndexClient<K, V, I> {
    /// The first row with an index key; in a unique index, the only one.
    ///
    /// # Errors
    /// See [`Query`].
    pub async fn get(&self, key: &(impl AsKey<I> + ?Sized)) -> Result<Option<(K, V)>, Error> {
        self.get_all(key).first().await
    }

    /// All rows with an index key.
    pub fn get_all(&self, key: &(impl AsKey<I> + ?Sized)) -> Query<K, V> {
        self.query(self.reader.keyspace.equal(key))
    }

    /// All rows, in the order of their index keys.
    pub fn all(&self) -> Query<K, V> {
        self.range(..)
    }

    /// The rows with index keys in a range.
    pub fn range(&self, range: impl RangeBounds<I>) -> Query<K, V> {
        self.query(self.reader.keyspace.range(&range))
    }

    /// The rows whose index keys begin with a [`Prefix`].
    pub fn prefix<const FIELDS: usize>(
        &self,
        prefix: &(impl Prefix<I, FIELDS> + ?Sized),
    ) -> Query<K, V> {
        self.query(self.reader.keyspace.beginning_with(prefix))
    }

    fn query(&self, span: Result<Span, Outcome>) -> Query<K, V> {
        Query::new(self.reader.clone(), self.index.table, span)
    }
}

impl<K, V, I> Clone for IndexClient<K, V, I> {
    fn clone(&self) -> Self {
        Self { reader: self.reader.clone(), index: self.index }
    }
}

impl<K, V, I> fmt::Debug for IndexClient<K, V, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("IndexClient").field(&self.reader.machine.name).field(&self.index).finish()
    }
}
