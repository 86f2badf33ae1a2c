//! What readers see of the state.

use crate::Error;
use crate::cache::CachedView;
use crate::db::meta::Meta;
use crate::index::Index;
use crate::layout::Change;
use crate::read::Keyspace;
use quorate_store::{Error as Refusal, KeyValue, WatchRequest};
use quorate_types::Revision;
use std::sync::Arc;

/// A view with everything applied so far, its index and its metadata.
pub(crate) struct Published {
    pub(crate) view: Arc<CachedView>,
    pub(crate) index: Index,
    pub(crate) meta: Meta,
    /// Rises whenever the state changes other than by entries.
    pub(crate) epoch: u64,
}

impl Published {
    pub(crate) fn keyspace(&self) -> Keyspace<'_> {
        Keyspace { view: &*self.view, index: &self.index }
    }

    /// The previous key-value pair of an event: the key as it was when the revision began.
    pub(crate) fn previous(
        &self,
        view: &CachedView,
        kv: &KeyValue,
        tombstone: bool,
        change: Change,
    ) -> Result<Option<KeyValue>, Error> {
        if !tombstone && kv.create_revision == change.main {
            return Ok(None);
        }
        let before = self.index.at(&kv.key, change.main.prev());
        before
            .map(|head| Keyspace { view, index: &self.index }.key_value(&kv.key, head))
            .transpose()
    }

    /// The first revision from `from` on that put or deleted a key.
    pub(crate) fn next_change(&self, key: &[u8], from: Revision) -> Option<Revision> {
        self.index.next_change(key, from)
    }
}

impl std::fmt::Debug for Published {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Published").field("meta", &self.meta).finish_non_exhaustive()
    }
}

/// What watchers ask of the state.
pub(crate) trait Watched: Send + Sync {
    fn published(&self) -> Arc<Published>;

    fn current_revision(&self) -> Revision;

    /// The first revision that a watch covers, unless it is refused.
    fn first_watched(&self, request: &WatchRequest) -> Result<Revision, Refusal>;
}
