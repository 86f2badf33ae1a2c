//! The definition of a table, and the encoding of its rows.

use super::Keyspace;
use crate::encode;
use crate::keys::{Keys, assert_name};
use crate::source::{Source, UNDECRYPTABLE};
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use quorate_codec::{Key, unknown_fields};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;

/// The name and types of a table: rows of type `V`, sorted by keys of type `K`.
///
/// A command opens it with [`crate::State::table`], and a client with [`crate::Client::table`]. It
/// needs no declaration, and is empty until a row is inserted.
///
/// ```
/// use quorate_machine::Table;
///
/// /// The minutes that a team has used on a day.
/// const USAGE: Table<(String, u32), u64> = Table::new("usage");
/// ```
pub struct Table<K, V> {
    name: &'static str,
    types: PhantomData<fn() -> (K, V)>,
}

impl<V> Table<String, V> {
    /// The machine's map, which [`crate::State::put`] writes, as a table with an empty name. This
    /// gives it pages, indexes and migrations.
    #[must_use]
    pub const fn map() -> Self {
        Self { name: "", types: PhantomData }
    }
}

impl<K, V> Table<K, V> {
    /// The table with this name in whichever machine opens it.
    ///
    /// # Panics
    /// The name is not 1 to 63 lower-case letters, digits, `-`, `_` and `.`. In a `const`, that is
    /// an error at compile time.
    #[must_use]
    pub const fn new(name: &'static str) -> Self
    where
        K: Key,
    {
        assert_name(name);
        Self { name, types: PhantomData }
    }

    /// Its name.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) fn is_map(self) -> bool {
        self.name.is_empty()
    }

    pub(crate) fn keyspace(self, keys: &Keys) -> Keyspace {
        if self.is_map() {
            Keyspace::text(keys.state.clone().into())
        } else {
            Keyspace::typed(keys.table(self.name))
        }
    }
}

impl<K: Key, V: Serialize + DeserializeOwned> Table<K, V> {
    pub(crate) fn encode(self, source: &dyn Source, row: &V) -> serde_json::Result<Bytes> {
        if self.is_map() {
            encode::value(source, row).map(Bytes::from)
        } else {
            quorate_codec::to_vec(row).map(Bytes::from).map_err(quorate_codec::Error::into_serde)
        }
    }

    pub(crate) fn decode(self, row: &[u8]) -> serde_json::Result<V> {
        if let Some(reason) = row.strip_prefix(UNDECRYPTABLE) {
            return Err(serde::de::Error::custom(String::from_utf8_lossy(reason)));
        }
        if self.is_map() {
            quorate_codec::tagged::from_slice(row)
        } else {
            quorate_codec::from_slice(row).map_err(quorate_codec::Error::into_serde)
        }
    }

    /// The fields of a stored row that `V` does not know, and that are not `removed`. A row that cannot be decoded has none.
    pub(crate) fn unknown_fields(self, stored: &[u8], removed: &[&str]) -> Vec<String> {
        let find = if self.is_map() { unknown_fields::find_tagged } else { unknown_fields::find };
        self.decode(stored).map(|row| find(&row, stored, removed)).unwrap_or_default()
    }

    /// The failure for a write that would drop such a field.
    pub(crate) fn dropped_field(self, key: &str, field: &str) -> Outcome {
        let reason = format!(
            "the row {key} of the table {:?} has the field `{field}`, which this release does not know and would drop: \
             finish the upgrade, or declare a former field with `Schema::removed_fields`",
            self.name
        );
        Outcome::new(Kind::NotReady, reason)
    }

    /// Decodes a key of the store and its value.
    pub(crate) fn decode_row(
        self,
        rows: &Keyspace,
        key: &[u8],
        row: &[u8],
    ) -> Result<(K, V), Outcome> {
        let row = self.decode(row).map_err(|error| self.invalid(rows, key, &error))?;
        Ok((rows.decode(key)?, row))
    }

    /// The failure for a row that cannot be encoded or decoded.
    pub(crate) fn invalid(self, rows: &Keyspace, key: &[u8], error: &serde_json::Error) -> Outcome {
        let reason = if self.is_map() {
            format!("invalid value of {:?}: {error}", String::from_utf8_lossy(key))
        } else {
            format!("invalid row {} of the table {:?}: {error}", rows.describe::<K>(key), self.name)
        };
        if reason.ends_with(quorate_codec::unstable::TOO_DEEP) {
            Outcome::new(Kind::InvalidInput, reason)
        } else {
            Outcome::refused(reason)
        }
    }
}

impl<K, V> Clone for Table<K, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K, V> Copy for Table<K, V> {}

impl<K, V> fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Table").field(&self.name).finish()
    }
}
