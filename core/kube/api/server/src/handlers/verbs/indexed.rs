//! Finds the objects of a list in the controllers' cache: by an index, or else by the attributes of each object.
//!
//! Invariants: the result is that of a scan of the store at the same revision, apart from objects that the selection
//! rejects. Only keys are kept, so a slow client holds no former versions of objects in memory.

use super::chunks::{Located, present};
use crate::protocol::flow_control::{CpuPool, LARGE_BYTES};
use crate::protocol::request::Selection;
use crate::protocol::response::Failure;
use crate::served::Served;
use crate::served::storage::Item;
use bytes::Bytes;
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::{Error, KindInfo, ObjectKey, Objects, PageRequest, Revision};
use quorate_seams::timeout;
use quorate_store::RangeRequest;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The most keys that one list keeps. With more matches than these, a scan wastes little.
const MAX_KEYS: usize = 8192;
/// How long a list waits for a cache that is behind the store, before it reads the store.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// The objects that the cache has for a selection.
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
    /// `None` if too many objects match, or the cache is not at the revision of the request.
    pub(super) async fn look_up(
        api: &Served,
        selection: &Selection,
        request: &PageRequest,
        cpu_pool: &CpuPool,
    ) -> Result<Option<Self>, Failure> {
        let Some(cache) = api.cache() else { return Ok(None) };
        if selection.is_everything() {
            return Ok(None);
        }
        let info = api.registry().shared(&request.kind)?;
        let Some(snapshot) = snapshot_for(cache, api.objects(false), &info, request).await? else {
            return Ok(None);
        };
        let revision = snapshot.revision();
        let namespace = if info.namespaced { request.namespace.clone() } else { None };
        let mut found = candidates(&snapshot, &info, namespace.as_deref(), selection);
        let mut is_exact = selection.requirements() == 1;
        // Further requirements may leave few enough of an index's objects.
        if found.as_ref().is_none_or(|keys| keys.len() > MAX_KEYS && !is_exact) {
            is_exact = !selection.needs_conversion();
            let info = Arc::clone(&info);
            let selection = selection.clone();
            let scan = move || Ok(matching(&snapshot, &info, namespace.as_deref(), &selection));
            let _permit = cpu_pool.acquire().await;
            found = cpu_pool.process(LARGE_BYTES, scan).await?;
        }
        let Some(mut keys) = found.filter(|keys| keys.len() <= MAX_KEYS) else { return Ok(None) };
        keys.sort_by(|a, b| stored_order(a).cmp(stored_order(b)));
        Ok(Some(Self { cache: Arc::clone(cache), info, revision, is_exact, keys }))
    }

    /// The objects from a key of the store on, up to a number, and whether there are more.
    pub(super) fn page(&self, start: &[u8], limit: usize) -> (Vec<Located>, bool) {
        let first = self.keys.partition_point(|key| self.info.storage_key(key).as_bytes() < start);
        let rest = &self.keys[first..];
        let snapshot = self.cache.snapshot();
        let kind = self.info.group_kind();
        let located = rest.iter().take(limit).map(|key| {
            let entry = snapshot.entry(&kind, key).filter(|it| it.revision() <= self.revision);
            (Bytes::from(self.info.storage_key(key)), entry)
        });
        (located.collect(), rest.len() > limit)
    }
}

/// A snapshot that has all objects of a kind, at a revision that the request accepts.
async fn snapshot_for(
    cache: &Cache,
    objects: &Objects,
    info: &KindInfo,
    request: &PageRequest,
) -> Result<Option<Snapshot>, Error> {
    let at_least = match request.revision {
        Revision::NONE => present(objects, request.consistency).await?,
        exactly => exactly,
    };
    let waited = timeout(&*objects.seams().clock, MAX_WAIT, cache.wait_for(at_least)).await;
    let Some(snapshot) = waited else { return Ok(None) };
    let is_later = request.revision != Revision::NONE && request.revision != snapshot.revision();
    if is_later || snapshot.has_damaged(&request.kind) {
        return Ok(None);
    }
    if !info.is_built_in() || info.custom.is_some() {
        // The cache lacks objects that were in the store before their kind was defined.
        let all = RangeRequest::prefix(info.storage_prefix()).at(snapshot.revision());
        let stored = objects.store().range(all.count_only().serializable()).await;
        if !stored.is_ok_and(|it| it.count == snapshot.count(&request.kind) as u64) {
            return Ok(None);
        }
    }
    Ok(Some(snapshot))
}

/// The keys of the objects that meet one requirement, by the index that has the fewest, up to one more than a list
/// keeps; `None` if none of the requirements has an index.
fn candidates(
    snapshot: &Snapshot,
    info: &KindInfo,
    namespace: Option<&str>,
    selection: &Selection,
) -> Option<Vec<Arc<ObjectKey>>> {
    let kind = info.group_kind();
    let mut indexes: Vec<Keys<'_>> = Vec::new();
    // One for each field, however often a selector repeats it.
    let equalities: BTreeMap<&str, &str> = selection.equalities().collect();
    for (field, value) in equalities {
        if let Some(keys) = snapshot.keys_by_field_in(&kind, namespace, field, value) {
            indexes.push(Box::new(keys));
        }
    }
    if let Some(keys) = snapshot.keys_by_label(&kind, namespace, selection.labels()) {
        indexes.push(Box::new(keys));
    }
    Some(shortest(indexes)?.into_iter().cloned().collect())
}

type Keys<'a> = Box<dyn Iterator<Item = &'a Arc<ObjectKey>> + 'a>;

/// Reads the iterators in turn, and returns the items of the first that ends or has more than a list keeps.
fn shortest<I: Iterator>(iterators: Vec<I>) -> Option<Vec<I::Item>> {
    let mut read: Vec<_> = iterators.into_iter().map(|rest| (rest, Vec::new())).collect();
    for _ in 0..=MAX_KEYS {
        for (rest, items) in &mut read {
            match rest.next() {
                Some(item) => items.push(item),
                None => return Some(std::mem::take(items)),
            }
        }
    }
    read.pop().map(|(_, items)| items)
}

/// The keys of the objects whose attributes match; `None` if they are too many, or the cache cannot tell.
fn matching(
    snapshot: &Snapshot,
    info: &Arc<KindInfo>,
    namespace: Option<&str>,
    selection: &Selection,
) -> Option<Vec<Arc<ObjectKey>>> {
    let mut keys = Vec::new();
    for entry in snapshot.entries(&info.group_kind(), namespace) {
        if Item::entry_matches(info, &entry, selection)? {
            keys.push(Arc::clone(entry.key()));
        }
        if keys.len() > MAX_KEYS {
            return None;
        }
    }
    Some(keys)
}

/// The end of an object's key in the store. There the namespace `a-b` comes before `a`.
fn stored_order(key: &ObjectKey) -> impl Iterator<Item = u8> {
    key.namespace.iter().flat_map(|name| name.bytes().chain([b'/'])).chain(key.name.bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_index_is_read_much_further_than_the_shortest() {
        let mut long = 0..1_000_000;
        assert_eq!(shortest(vec![&mut long, &mut (7..9)]), Some(vec![7, 8]));
        assert_eq!(long.start, 3);
    }

    #[test]
    fn reading_ends_once_all_indexes_have_too_many_keys() {
        let length = |end: usize| shortest(vec![0..end, 0..usize::MAX]).unwrap().len();
        assert_eq!([length(MAX_KEYS), length(usize::MAX)], [MAX_KEYS, MAX_KEYS + 1]);
    }
}
