//! Detects whether objects have changed since they were last read, without reading them.

use crate::served::storage::RangeWatcher;
use quorate_resources::Error;
use quorate_seams::sync::Mutex;
use quorate_store::{Consistency, KeyRange, RangeRequest, SharedStore, Sort, SortTarget};
use quorate_types::Revision;

/// The number of objects in a range of keys, and the revision of their last change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RangeVersion {
    count: u64,
    changed: Revision,
}

/// Reads the version of a range. As long as a watch reports no change, that costs no read.
#[derive(Debug)]
pub(crate) struct RangeVersionCache {
    range: KeyRange,
    watcher: RangeWatcher,
    /// The latest version, and the revision up to which it is valid.
    latest: Mutex<(Revision, RangeVersion)>,
}

impl RangeVersionCache {
    pub(crate) fn new(range: KeyRange) -> Self {
        Self { watcher: RangeWatcher::new(range.clone()), range, latest: Mutex::default() }
    }

    /// The current version, as this server's member of the store knows it.
    pub(crate) async fn now(&self, store: &SharedStore) -> Result<RangeVersion, Error> {
        let (seen, version) = *self.latest.lock();
        let wanted = store.status().revision;
        // Writes through this server count at once, even if the store is remote.
        let known = self.watcher.unchanged_until(seen, wanted).filter(|until| *until >= wanted);
        let (seen, version) = match known {
            Some(seen) => (seen, version),
            None => {
                let (seen, version) = self.read(store).await?;
                self.watcher.follow(store, seen);
                (seen, version)
            }
        };
        let mut latest = self.latest.lock();
        if seen > latest.0 {
            *latest = (seen, version);
        }
        Ok(version)
    }

    async fn read(&self, store: &SharedStore) -> Result<(Revision, RangeVersion), Error> {
        let mut newest = RangeRequest::new(self.range.clone()).keys_only().limit(1);
        newest.sort = Some(Sort { target: SortTarget::ModRevision, descending: true });
        newest.consistency = Consistency::Serializable;
        let found = store.range(newest).await.map_err(Error::Store)?;
        let changed = found.kvs.first().map_or(Revision::NONE, |kv| kv.mod_revision);
        Ok((found.revision, RangeVersion { count: found.count, changed }))
    }
}
