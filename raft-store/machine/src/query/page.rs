//! The result of a query.

use crate::Cursor;
use serde::{Deserialize, Serialize};

/// The rows that a [`crate::Query`] has found, all between the same two commands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Page<K, V> {
    /// The rows, each with its key in the table.
    pub rows: Vec<(K, V)>,
    /// Where the next page begins; `None` if this is the last.
    pub next: Option<Cursor>,
}

impl<K, V> IntoIterator for Page<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.rows.into_iter()
    }
}
