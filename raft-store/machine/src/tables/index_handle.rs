//! An index during a command.

use super::Keyspace;
use crate::draft::Draft;
use crate::schema::DeclaredIndex;
use crate::span::Span;
use crate::wire::Outcome;
use crate::{AsKey, Index, Prefix, Rows, TableHandle};
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::ops::RangeBounds;

/// An index that a command has opened with [`crate::State::index`]. It finds rows by their index
/// keys, and returns each with its key in the table.
pub struct IndexHandle<'a, K, V, I> {
    index: Index<K, V, I>,
    table: TableHandle<'a, K, V>,
    /// `None` if the index cannot be read, which has failed the command.
    declared: Option<&'a DeclaredIndex>,
}

impl<'a, K: Key, V: Serialize + DeserializeOwned, I: Key> IndexHandle<'a, K, V, I> {
    /// The first row with an index key; in a unique index, the only one.
    #[must_use]
    pub fn get(&self, key: &(impl AsKey<I> + ?Sized)) -> Option<(K, V)> {
        self.get_all(key).next()
    }

    /// All rows with an index key.
    pub fn get_all(&self, key: &(impl AsKey<I> + ?Sized)) -> Rows<'a, K, V> {
        self.rows(|entries| entries.equal(key))
    }

    /// All rows, in the order of their index keys.
    pub fn all(&self) -> Rows<'a, K, V> {
        self.iter()
    }

    /// [`Self::all`], by the name that Rust's collections have for it.
    pub fn iter(&self) -> Rows<'a, K, V> {
        self.range(..)
    }

    /// The rows with index keys in a range.
    pub fn range(&self, range: impl RangeBounds<I>) -> Rows<'a, K, V> {
        self.rows(|entries| entries.range(&range))
    }

    /// The rows whose index keys begin with a [`Prefix`].
    pub fn prefix<const FIELDS: usize>(
        &self,
        prefix: &(impl Prefix<I, FIELDS> + ?Sized),
    ) -> Rows<'a, K, V> {
        self.rows(|entries| entries.beginning_with(prefix))
    }

    fn rows(&self, find: impl FnOnce(&Keyspace) -> Result<Span, Outcome>) -> Rows<'a, K, V> {
        let span = self.declared.map_or_else(|| Ok(Span::default()), |index| find(&index.entries));
        Rows::new(self.table.clone(), self.declared, span)
    }
}

impl<'a, K, V, I> IndexHandle<'a, K, V, I> {
    pub(crate) fn new(draft: &'a Draft<'a>, index: Index<K, V, I>) -> Self {
        draft.require_leader();
        let declared = draft.check(draft.index(index.id()));
        Self { index, table: TableHandle::new(draft, index.table), declared }
    }
}

impl<K, V, I> fmt::Debug for IndexHandle<'_, K, V, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("IndexHandle").field(&self.index).finish()
    }
}
