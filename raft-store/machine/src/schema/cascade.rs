//! A rule that deletes child rows with their parent, without its types.

use super::DeclaredIndex;
use crate::Table;
use crate::keys::Keys;
use crate::span::Span;
use crate::tables::{IndexId, Keyspace};
use crate::wire::Outcome;
use quorate_codec::Key;

pub(crate) struct DeclaredCascade {
    /// The name of the parents' table.
    pub(crate) parent: &'static str,
    /// The index of the children by their parent's key.
    pub(crate) index: IndexId,
    parents: Keyspace,
    entries: Entries,
}

type Entries = fn(&Keyspace, &DeclaredIndex, &[u8]) -> Result<Span, Outcome>;

impl DeclaredCascade {
    pub(super) fn new<K: Key, V>(keys: &Keys, parent: Table<K, V>, index: IndexId) -> Self {
        Self {
            parent: parent.name(),
            index,
            parents: parent.keyspace(keys),
            entries: |parents, index, stored| index.entries.equal(&parents.decode::<K>(stored)?),
        }
    }

    /// Where the index lists the children of a row.
    pub(crate) fn entries(&self, index: &DeclaredIndex, parent: &[u8]) -> Result<Span, Outcome> {
        (self.entries)(&self.parents, index, parent)
    }
}
