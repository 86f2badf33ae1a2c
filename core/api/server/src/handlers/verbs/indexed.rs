//! Finds the objects of a list in the indexes of the controllers' cache, instead of reading all of their kind.
//!
//! Invariants: the result is that of a scan of the store at the same revision, apart from objects that the selection
//! rejects. Only keys are kept, so a slow client holds no former versions of objects in memory.

use super::chunks::{CHUNK_BYTES, following, newest};
use crate::protocol::request::{Selection, Target};
use crate::served::Served;
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::{Error, KindInfo, ObjectKey, Objects, PageRequest, Revision, StoredPage};
use quorate_seams::timeout;
use quorate_store::{Consistency, KeyValue, RangeRequest};
use std::sync::Arc;
use std::time::Duration;

/// The most keys that one list keeps. With more matches than these, a scan wastes little.
const MAX_KEYS: usize = 8192;
/// How long a list waits for a cache that is behind the store, before it reads the store.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// The objects that an index has for a selection.
#[derive(Debug)]
pub(super) struct Indexed {
    cache: Arc<Cache>,
    info: Arc<KindInfo>,
    pub(super) revision: Revision,
    /// Whether all of them are selected.
    pub(super) is_exact: bool,
    /// In the order of the store.
    keys: Vec<Arc<ObjectKey>>,
}

impl Indexed {
    /// `None` if no index helps, or the cache is not at the revision of the request.
    pub(super) async fn look_up(
        api: &Served,
        target: &Target<'_>,
        selection: &Selection,
        request: &PageRequest,
    ) -> Result<Option<Self>, Error> {
        // The cache has other kinds with the defaults of the time at which it saw them.
        let is_as_stored = target.info.is_built_in() && target.info.custom.is_none();
        let Some(cache) = api.cache().filter(|_| is_as_stored) else { return Ok(None) };
        if candidates(&cache.snapshot(), target, selection, 0).is_none() {
            return Ok(None);
        }
        let objects = api.objects(false);
        let at_least = match (request.revision, request.consistency) {
            (Revision::NONE, Consistency::Linearizable) => newest(objects).await?,
            (Revision::NONE, _) => objects.store().status().revision,
            (exactly, _) => exactly,
        };
        let snapshot = timeout(&*objects.seams().clock, MAX_WAIT, cache.wait_for(at_least)).await;
        let Some(snapshot) = snapshot.filter(|it| {
            (request.revision == Revision::NONE || request.revision == it.revision())
                && !it.has_damaged(&request.kind)
        }) else {
            return Ok(None);
        };
        let found = candidates(&snapshot, target, selection, MAX_KEYS + 1);
        let Some(mut keys) = found.filter(|keys| keys.len() <= MAX_KEYS) else { return Ok(None) };
        keys.sort_by(|a, b| stored_order(a).cmp(stored_order(b)));
        Ok(Some(Self {
            cache: Arc::clone(cache),
            info: api.registry().shared(&request.kind)?,
            revision: snapshot.revision(),
            is_exact: selection.requirements() == 1,
            keys,
        }))
    }

    /// The objects from a position on. Those that have changed since the list began are read from the store.
    pub(super) async fn page(
        &self,
        objects: &Objects,
        request: &PageRequest,
    ) -> Result<StoredPage, Error> {
        let after = request.after.as_deref().unwrap_or_default();
        let first = self.keys.partition_point(|key| self.info.storage_key(key).as_bytes() < after);
        let (rest, snapshot) = (&self.keys[first..], self.cache.snapshot());
        let mut page = StoredPage { revision: self.revision, items: Vec::new(), next: None };
        let mut bytes = 0;
        for key in rest {
            if page.items.len() == request.limit || bytes > CHUNK_BYTES {
                page.next = page.items.last().map(|last| following(&last.key));
                break;
            }
            let (cached, key) = (snapshot.stored(&request.kind, key), self.info.storage_key(key));
            let found = match cached.filter(|kv| kv.mod_revision <= self.revision) {
                Some(kv) => Some(KeyValue { key: key.into(), ..kv }),
                None => {
                    objects.store().range(RangeRequest::key(key).at(self.revision)).await?.kvs.pop()
                }
            };
            bytes += found.as_ref().map_or(0, |kv| kv.value.len());
            page.items.extend(found);
        }
        Ok(page)
    }
}

/// The keys of the objects that meet one of the requirements, up to a number; `None` if none of them has an index.
fn candidates(
    snapshot: &Snapshot,
    target: &Target<'_>,
    selection: &Selection,
    most: usize,
) -> Option<Vec<Arc<ObjectKey>>> {
    let (kind, namespace) = (target.info.group_kind(), target.namespace.as_deref());
    let namespace = namespace.filter(|_| target.info.namespaced);
    let by_field = selection
        .equalities()
        .find_map(|(field, value)| snapshot.keys_by_field(&kind, field, value));
    if let Some(keys) = by_field {
        let keys = keys.filter(|key| namespace.is_none() || key.namespace.as_deref() == namespace);
        return Some(keys.take(most).cloned().collect());
    }
    let keys = snapshot.keys_by_label(&kind, namespace, selection.labels())?;
    Some(keys.take(most).cloned().collect())
}

/// The end of an object's key in the store. There the namespace `a-b` comes before `a`.
fn stored_order(key: &ObjectKey) -> impl Iterator<Item = u8> {
    key.namespace.iter().flat_map(|name| name.bytes().chain([b'/'])).chain(key.name.bytes())
}
