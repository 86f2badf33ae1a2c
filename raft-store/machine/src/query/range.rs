//! The type [`Query`].

use super::reader::{Reader, Selection};
use crate::span::{Direction, Span};
use crate::wire::Outcome;
use crate::{Cursor, Error, Page, Table};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

/// A read of a range of a table or an index. Awaiting it gives a [`Page`], which has the whole range
/// unless there is a [limit](Query::limit).
///
/// It fails with [`Error::NotReady`] or [`Error::Stuck`] if its index is incomplete or a migration
/// blocks it, with [`Error::InvalidCursor`], with [`Error::Query`], or because the store failed.
#[must_use = "a query does nothing until it is awaited"]
pub struct Query<K, V> {
    reader: Reader,
    table: Table<K, V>,
    span: Result<Span, Outcome>,
    direction: Direction,
    after: Option<Cursor>,
    limit: usize,
}

impl<K: Key, V: Serialize + DeserializeOwned + 'static> Query<K, V> {
    /// Reverses the order.
    pub fn rev(mut self) -> Self {
        self.direction = self.direction.reversed();
        self
    }

    /// Continues after the page whose [`Page::next`] this is; from the start if it is `None`.
    pub fn after(mut self, cursor: impl Into<Option<Cursor>>) -> Self {
        self.after = cursor.into();
        self
    }

    /// Returns at most this many rows. With 0 the query fails with [`Error::InvalidInput`], because
    /// its pages would never advance.
    pub fn limit(mut self, rows: usize) -> Self {
        self.limit = rows;
        self
    }

    /// The first row.
    ///
    /// # Errors
    /// See [`Query`].
    pub async fn first(self) -> Result<Option<(K, V)>, Error> {
        Ok(self.limit(1).await?.rows.pop())
    }

    /// Waits until there is a row, and returns the first. It watches the range, so it costs nothing
    /// meanwhile. It has no time limit, and is cancel-safe.
    ///
    /// All who wait get the same row. To have it for yourself, claim it with a command.
    ///
    /// # Errors
    /// See [`Query`].
    pub async fn wait_for_first(self) -> Result<(K, V), Error> {
        let selection = Selection { limit: 1, ..self.selection()? };
        loop {
            if let Some(row) = self.page(&selection).await?.rows.pop() {
                return Ok(row);
            }
            self.reader.wait_for_key(&selection.span).await?;
        }
    }

    /// The number of rows, regardless of the limit. They are not read.
    ///
    /// # Errors
    /// See [`Query`].
    pub async fn count(self) -> Result<u64, Error> {
        let count = self.reader.count(&self.selection()?.span).await?;
        self.reader.check_keys().await?;
        Ok(count)
    }

    pub(super) fn new(reader: Reader, table: Table<K, V>, span: Result<Span, Outcome>) -> Self {
        Self {
            reader: reader.checking(table),
            table,
            span,
            direction: Direction::Ascending,
            after: None,
            limit: usize::MAX,
        }
    }

    async fn page(&self, selection: &Selection) -> Result<Page<K, V>, Error> {
        let Page { rows, next } = self.reader.page(selection).await?;
        self.reader.check_keys().await?;
        let keyspace = self.table.keyspace(&self.reader.machine.keys);
        let rows = rows.iter().map(|(key, row)| self.table.decode_row(&keyspace, key, row));
        Ok(Page { rows: self.reader.check(rows.collect())?, next })
    }

    fn selection(&self) -> Result<Selection, Error> {
        let mut span = self.reader.check(self.span.clone())?;
        if let Some(cursor) = self.cursor()? {
            self.direction.skip_key(&mut span, &cursor);
        }
        Ok(Selection { span, direction: self.direction, limit: self.limit })
    }

    fn cursor(&self) -> Result<Option<Bytes>, Error> {
        self.after.as_ref().map(|cursor| cursor.key(&self.reader.keyspace)).transpose()
    }
}

impl<K: Key, V: Serialize + DeserializeOwned + 'static> IntoFuture for Query<K, V> {
    type Output = Result<Page<K, V>, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.page(&self.selection()?).await })
    }
}

impl<K, V> fmt::Debug for Query<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Query").field("table", &self.table).finish_non_exhaustive()
    }
}
