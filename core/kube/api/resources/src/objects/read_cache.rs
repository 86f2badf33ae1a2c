//! Serializable reads that are repeated only after an object of their kind has changed.
//!
//! Admission reads eight kinds for each new pod, and these rarely change.
//!
//! Invariant: a response includes every change that the member had applied when it was requested. A remote store
//! is read each time. It is watched all the same: during a failover, a local one looks remote until its next watch.

use super::Objects;
use crate::{Error, KindInfo, RangeWatcher};
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use quorate_store::{KeyRange, RangeRequest, RangeResponse};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most responses of one kind.
const MAX_RESPONSES: usize = 1024;
/// The most bytes of the values in one response.
const MAX_BYTES: usize = 8 * 1024;
/// The store answers reads of this many keys inline. Larger ones go to another thread, which costs more than the read.
const INLINE_KEYS: usize = 100;

/// The responses, by the prefix of their kind.
#[derive(Debug, Default)]
pub(super) struct ReadCache(Mutex<BTreeMap<String, Arc<Responses>>>);

type Read = (KeyRange, Arc<RangeResponse>);

#[derive(Debug)]
struct Responses {
    watcher: RangeWatcher,
    by_start: Mutex<BTreeMap<Bytes, Read>>,
}

impl ReadCache {
    fn of(&self, info: &KindInfo) -> Arc<Responses> {
        let new = |prefix: &String| {
            let watcher = RangeWatcher::new(KeyRange::prefix(prefix.clone()));
            Arc::new(Responses { watcher, by_start: Mutex::default() })
        };
        Arc::clone(self.0.lock().entry(info.storage_prefix()).or_insert_with_key(new))
    }
}

impl Objects {
    /// Reads keys of one kind from this process's member of the store.
    #[doc(hidden)]
    pub async fn read_local(
        &self,
        info: &KindInfo,
        range: KeyRange,
    ) -> Result<Arc<RangeResponse>, Error> {
        let (store, responses) = (self.store(), self.inner.reads.of(info));
        let Responses { watcher, by_start } = &*responses;
        if let Some((_, found)) = by_start.lock().get(range.start()).filter(|it| it.0 == range)
            && watcher.unchanged_until(found.revision, store.status().revision).is_some()
            && !watcher.is_remote()
        {
            return Ok(Arc::clone(found));
        }
        let request = RangeRequest::new(range.clone()).serializable();
        let found = Arc::new(store.range(request.clone().limit(INLINE_KEYS)).await?);
        if found.more {
            return Ok(Arc::new(store.range(request).await?));
        }
        if found.kvs.iter().map(|kv| kv.value.len()).sum::<usize>() <= MAX_BYTES {
            watcher.follow(store, found.revision);
            let mut by_start = by_start.lock();
            if by_start.len() >= MAX_RESPONSES {
                by_start.clear();
            }
            by_start.insert(range.start().clone(), (range, Arc::clone(&found)));
        }
        Ok(found)
    }
}
