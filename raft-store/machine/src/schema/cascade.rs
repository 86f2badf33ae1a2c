//! A rule that deletes child rows with their parent, without its types.

use super::DeclaredIndex;
use crate::Table;
use crate::keys::Keys;
use crate::overlay::Overlay;
use crate::tables::{IndexId, Keyspace, Lookup, is_ambiguous};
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

type Entries = fn(&Keyspace, &Overlay<'_>, &DeclaredIndex, &[u8]) -> Result<Lookup, Outcome>;

impl DeclaredCascade {
    pub(super) fn new<K: Key, V>(keys: &Keys, parent: Table<K, V>, index: IndexId) -> Self {
        Self {
            parent: parent.name(),
            index,
            parents: parent.keyspace(keys),
            entries: |parents, overlay, index, stored| {
                let key: K = parents.decode(stored)?;
                // Of two stored parents with equal keys, each has the children that spell its key as it does.
                if is_ambiguous(&key) && parents.equal_keys(overlay, &key).any(|it| it != stored) {
                    return index.entries.equal(&key).map(Lookup::from);
                }
                index.entries.entries::<K, ()>(index.is_unique).equal(&key)
            },
        }
    }

    /// Where the index lists the children of a row.
    pub(crate) fn entries(
        &self,
        overlay: &Overlay<'_>,
        index: &DeclaredIndex,
        parent: &[u8],
    ) -> Result<Lookup, Outcome> {
        (self.entries)(&self.parents, overlay, index, parent)
    }
}
