//! The definition of a secondary index.

use crate::Table;
use crate::keys::assert_name;
use quorate_codec::Key;
use std::fmt;

/// A secondary index: the rows of a [`Table<K, V>`], sorted by keys of type `I` that are computed
/// from them. Rows with equal index keys are sorted by their own keys.
///
/// Declare it in the machine's [schema](crate::Schema); every write to the table then keeps it up to
/// date. Its function must depend on nothing but the row. To change what it returns, give the index
/// a new name.
///
/// ```
/// use quorate_machine::{Index, Table};
///
/// struct User {
///     email: String,
///     team: Option<u32>,
/// }
///
/// const USERS: Table<u64, User> = Table::new("users");
/// const BY_EMAIL: Index<u64, User, String> = USERS.unique_index("email", |user| user.email.clone());
/// const BY_TEAM: Index<u64, User, u32> = USERS.partial_index("team", |user| user.team);
/// ```
pub struct Index<K, V, I> {
    pub(crate) table: Table<K, V>,
    name: &'static str,
    pub(crate) is_unique: bool,
    function: Function<V, I>,
}

/// What tells the indexes of a machine apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexId {
    pub(crate) table: &'static str,
    pub(crate) name: &'static str,
}

enum Function<V, I> {
    One(fn(&V) -> I),
    Optional(fn(&V) -> Option<I>),
    Many(fn(&V) -> Vec<I>),
}

/// The names of indexes follow the rule of [`Table::new`], and these functions panic as it does.
impl<K, V> Table<K, V> {
    /// An index with one key for each row.
    #[must_use]
    pub const fn index<I: Key>(self, name: &'static str, key: fn(&V) -> I) -> Index<K, V, I> {
        Index::new(self, name, Function::One(key))
    }

    /// An index with one key for each row, which [no two rows may share](Index::unique).
    #[must_use]
    pub const fn unique_index<I: Key>(
        self,
        name: &'static str,
        key: fn(&V) -> I,
    ) -> Index<K, V, I> {
        self.index(name, key).unique()
    }

    /// An index of only those rows for which the function returns a key.
    #[must_use]
    pub const fn partial_index<I: Key>(
        self,
        name: &'static str,
        key: fn(&V) -> Option<I>,
    ) -> Index<K, V, I> {
        Index::new(self, name, Function::Optional(key))
    }

    /// An index with any number of keys for each row, such as its tags. A range returns a row once
    /// for each of its distinct keys in that range.
    #[must_use]
    pub const fn multi_index<I: Key>(
        self,
        name: &'static str,
        keys: fn(&V) -> Vec<I>,
    ) -> Index<K, V, I> {
        Index::new(self, name, Function::Many(keys))
    }
}

impl<K, V, I> Index<K, V, I> {
    /// Forbids two rows to share a key. A command that inserts the second one fails with
    /// [`crate::Error::Duplicate`].
    #[must_use]
    pub const fn unique(mut self) -> Self {
        self.is_unique = true;
        self
    }

    /// Its name.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.name
    }

    const fn new(table: Table<K, V>, name: &'static str, function: Function<V, I>) -> Self {
        assert_name(name);
        Self { table, name, is_unique: false, function }
    }

    pub(crate) fn id(&self) -> IndexId {
        IndexId { table: self.table.name(), name: self.name }
    }

    /// Tells the functions of one program apart.
    pub(crate) fn function_address(&self) -> usize {
        match self.function {
            Function::One(key) => key as usize,
            Function::Optional(key) => key as usize,
            Function::Many(keys) => keys as usize,
        }
    }

    pub(crate) fn keys(&self, row: &V) -> Vec<I> {
        match self.function {
            Function::One(key) => vec![key(row)],
            Function::Optional(key) => key(row).into_iter().collect(),
            Function::Many(keys) => keys(row),
        }
    }
}

impl<K, V, I> Clone for Index<K, V, I> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K, V, I> Copy for Index<K, V, I> {}

impl<V, I> Clone for Function<V, I> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V, I> Copy for Function<V, I> {}

impl<K, V, I> fmt::Debug for Index<K, V, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Index").field(&self.table.name()).field(&self.name).finish()
    }
}

impl IndexId {
    /// Its name in the catalog and in the keys of the store.
    pub(crate) fn path(self) -> String {
        [self.table, self.name].join("/")
    }
}

impl fmt::Display for IndexId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.table {
            "" => write!(f, "the index {:?} of the map", self.name),
            table => write!(f, "the index {:?} of the table {table:?}", self.name),
        }
    }
}
