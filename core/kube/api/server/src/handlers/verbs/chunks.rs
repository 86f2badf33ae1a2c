//! Reads stored objects in pieces of similar size in bytes, however large the objects are, all at one revision.
//!
//! The keys come from an index of the cache, or else from the store. A value is read from the store only if the cache
//! does not have that version.

use super::indexed::Indexed;
use super::list::{everything, one_key};
use crate::protocol::flow_control::CpuPool;
use crate::protocol::request::{Selection, Target};
use crate::protocol::response::Failure;
use crate::served::Served;
use crate::served::storage::Item;
use bytes::Bytes;
use quorate_reconcile::{Cache, StoredEntry};
use quorate_resources::{Error, KindInfo, Objects, PageRequest, Revision};
use quorate_store::{Consistency, Error as StoreError, KeyRange, RangeRequest, RangeResponse};
use quorate_types::limits::PAGE_BYTES;
use std::sync::Arc;

/// The most bytes of a piece, unless it is a single object. The store's pages have the same limit.
pub(super) const CHUNK_BYTES: usize = PAGE_BYTES;
/// The same for objects in the cache whose bodies are not sent.
const BRIEF_CHUNK_BYTES: usize = 64 * CHUNK_BYTES;
/// The most objects in a piece.
const MAX_CHUNK_OBJECTS: usize = 500;
/// The number of objects in the first piece, when their size is not known yet.
const FIRST_CHUNK_OBJECTS: usize = 32;
/// The expected size of a single object; few are larger.
pub(super) const OBJECT_BYTES: usize = 16 * 1024;

/// The objects of a list from a position on.
#[derive(Clone, Debug)]
pub(super) struct ChunkReader {
    objects: Objects,
    info: Arc<KindInfo>,
    cache: Option<Arc<Cache>>,
    indexed: Option<Arc<Indexed>>,
    /// The keys that are left.
    range: KeyRange,
    revision: Revision,
    consistency: Consistency,
    /// The number of objects in the next piece.
    limit: usize,
    max_limit: usize,
    is_exact: bool,
    is_over: bool,
}

/// The key of an object in the store, and the object if the cache has the version that the list needs.
pub(super) type Located = (Bytes, Option<StoredEntry>);

struct Chunk {
    revision: Revision,
    items: Vec<Item>,
    has_more: bool,
}

impl ChunkReader {
    /// All objects that the selection may match: if it names one object, only that is read, and if the cache can select,
    /// only those that it finds. The caller must ask [`ChunkReader::selects`] for each.
    pub(super) async fn new(
        api: &Served,
        target: &Target<'_>,
        selection: &Selection,
        request: PageRequest,
        cpu_pool: &CpuPool,
    ) -> Result<Self, Failure> {
        let objects = api.objects(false);
        let mut reader = Self {
            objects: objects.clone(),
            info: api.registry().shared(&request.kind)?,
            cache: api.cache().cloned(),
            indexed: None,
            range: objects.key_range(&request.kind, request.namespace.as_deref())?,
            revision: request.revision,
            consistency: request.consistency,
            limit: FIRST_CHUNK_OBJECTS,
            max_limit: MAX_CHUNK_OBJECTS,
            is_exact: selection.is_everything(),
            is_over: false,
        };
        if let Some(start) = request.after.clone().filter(|key| reader.range.contains(key)) {
            reader.range = reader.rest_from(start);
        } else if let Some(key) = one_key(target, selection) {
            reader.range = KeyRange::Key(key);
            reader.is_exact = selection.requirements() == 1;
            return Ok(reader);
        }
        if let Some(indexed) = Indexed::look_up(api, selection, &request, cpu_pool).await? {
            reader.revision = indexed.revision;
            reader.limit = MAX_CHUNK_OBJECTS;
            reader.is_exact = indexed.is_exact;
            reader.indexed = Some(Arc::new(indexed));
        }
        Ok(reader)
    }

    /// Settles the revision before the first object is read, and returns it.
    pub(super) async fn pin(&mut self) -> Result<Revision, Error> {
        if self.revision == Revision::NONE {
            self.revision = present(&self.objects, self.consistency).await?;
        }
        Ok(self.revision)
    }

    /// Whether the selection matches all objects that are read.
    pub(super) fn is_exact(&self) -> bool {
        self.is_exact
    }

    /// Whether an object that was read belongs in the list, as far as that can be told without a conversion webhook.
    /// A damaged one is logged and left out, unless its kind is built in.
    pub(super) fn selects(&self, selection: &Selection, item: &Item) -> Result<bool, Error> {
        let matches =
            if self.is_exact { item.check().map(|()| true) } else { item.matches(selection) };
        match matches {
            Err(error) if !self.info.is_built_in() => {
                tracing::error!(%error, "damaged object left out of a list: delete it");
                Ok(false)
            }
            matches => matches,
        }
    }

    /// The expected size of the next piece.
    pub(super) fn expected(&self) -> usize {
        if matches!(self.range, KeyRange::Key(_)) { OBJECT_BYTES } else { CHUNK_BYTES }
    }

    /// The next objects, up to a number. `is_brief` says that their bodies will not be copied.
    pub(super) async fn next(
        &mut self,
        most: usize,
        is_brief: bool,
        cpu_pool: &CpuPool,
    ) -> Result<Vec<Item>, Error> {
        let max_bytes =
            if is_brief && self.cache.is_some() { BRIEF_CHUNK_BYTES } else { CHUNK_BYTES };
        let Chunk { revision, mut items, has_more } =
            self.chunk(most.min(self.limit), cpu_pool).await?;
        let mut bytes = 0;
        let fits = items.iter().take_while(|item| {
            bytes += item.kv.value.len();
            bytes <= max_bytes
        });
        let fits = fits.count().max(1);
        self.revision = revision;
        self.is_over = items.is_empty() || (!has_more && fits == items.len());
        items.truncate(fits);
        if let Some(last) = items.last() {
            let average = (length(&items) / items.len()).max(1);
            // Sizes vary, so aim below the limit.
            self.limit = (max_bytes * 3 / 4 / average).clamp(1, self.max_limit);
            self.range = self.rest_from(following(&last.kv.key));
        }
        Ok(items)
    }

    /// Goes back to the objects after this one, because only `used` objects of the last piece could be used.
    pub(super) fn resume_after(&mut self, item: &Item, used: usize) {
        self.range = self.rest_from(following(&item.kv.key));
        self.max_limit = used.max(FIRST_CHUNK_OBJECTS);
        self.limit = self.limit.min(self.max_limit);
        self.is_over = false;
    }

    /// The revision of the objects.
    pub(super) fn revision(&self) -> Revision {
        self.revision
    }

    /// Whether all objects have been read.
    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    /// The keys that have not been read; `None` if there are none.
    pub(super) fn rest(&self) -> Option<&KeyRange> {
        if self.is_over { None } else { Some(&self.range) }
    }

    fn rest_from(&self, start: Bytes) -> KeyRange {
        match self.range.end() {
            Some(end) => KeyRange::Span(start, end),
            None => KeyRange::From(start),
        }
    }

    async fn chunk(&self, limit: usize, cpu_pool: &CpuPool) -> Result<Chunk, Error> {
        if let Some(indexed) = &self.indexed {
            let (located, has_more) = indexed.page(self.range.start(), limit);
            return self.fetch(&located, self.revision, has_more, cpu_pool).await;
        }
        let request = RangeRequest::new(self.range.clone()).at(self.revision).limit(limit);
        if let Some(cache) = &self.cache {
            let keys = self.read(request.clone().keys_only(), cpu_pool).await?;
            let located = locate(cache, &keys);
            match self.fetch(&located, keys.revision, keys.more, cpu_pool).await {
                // A full store keeps no history, so keys and values have to be read together.
                Err(Error::Store(StoreError::Compacted { .. })) => {}
                fetched => return fetched,
            }
        }
        let found = self.read(request, cpu_pool).await?;
        let items = found.kvs.into_iter().map(|kv| Item::new(&self.info, kv)).collect();
        Ok(Chunk { revision: found.revision, items, has_more: found.more })
    }

    /// The objects with these keys, or only the first ones if much has to be read from the store.
    async fn fetch(
        &self,
        located: &[Located],
        revision: Revision,
        has_more: bool,
        cpu_pool: &CpuPool,
    ) -> Result<Chunk, Error> {
        let mut items = Vec::with_capacity(located.len());
        let mut rest = located;
        let mut bytes = 0;
        while let Some(first) = rest.first()
            && bytes < CHUNK_BYTES
        {
            if let Some(item) = self.cached(first) {
                items.push(item);
                rest = &rest[1..];
                continue;
            }
            // The keys of an index are not neighbours in the store.
            let most = if self.indexed.is_some() { 1 } else { FIRST_CHUNK_OBJECTS };
            let missing = rest.iter().take(most).take_while(|it| self.cached(it).is_none()).count();
            let span = KeyRange::Span(first.0.clone(), following(&rest[missing - 1].0));
            let found =
                self.read(RangeRequest::new(span).at(revision).limit(missing), cpu_pool).await?;
            rest = &rest[found.kvs.len().max(1)..];
            bytes += found.kvs.iter().map(|kv| kv.value.len()).sum::<usize>();
            items.extend(found.kvs.into_iter().map(|kv| Item::new(&self.info, kv)));
        }
        Ok(Chunk { revision, items, has_more: has_more || !rest.is_empty() })
    }

    fn cached(&self, (key, entry): &Located) -> Option<Item> {
        Item::cached(&self.info, key.clone(), entry.as_ref()?)
    }

    /// Reads a page with a permit, because each read occupies a thread. The newest revision is determined before
    /// that, because it may require other members of the store. The response has the revision of its keys.
    async fn read(
        &self,
        request: RangeRequest,
        cpu_pool: &CpuPool,
    ) -> Result<RangeResponse, Error> {
        let wanted = request.revision;
        let at_least = match (wanted, self.consistency) {
            (Revision::NONE, Consistency::Linearizable) => newest(&self.objects).await?,
            _ => Revision::NONE,
        };
        let store = self.objects.store();
        let permit = cpu_pool.acquire().await;
        let found = store.page(request.clone().serializable()).await;
        drop(permit);
        let mut found = match found {
            Ok(page) if page.revision >= at_least => page,
            // This member of the store lags behind.
            Ok(_) | Err(StoreError::FutureRevision { .. }) => store.page(request).await?,
            Err(error) => return Err(error.into()),
        };
        if wanted != Revision::NONE {
            found.revision = wanted;
        }
        Ok(found)
    }
}

/// Passes each object that a selection matches now to a function, and returns the revision of the read.
pub(crate) async fn for_each_selected(
    api: &Served,
    target: &Target<'_>,
    selection: &Selection,
    mut visit: impl FnMut(&Item) -> Result<(), Error> + Send,
) -> Result<Revision, Failure> {
    let cpu_pool = CpuPool::default();
    let mut chunks =
        ChunkReader::new(api, target, selection, everything(target), &cpu_pool).await?;
    while !chunks.is_over() {
        for item in chunks.next(usize::MAX, false, &cpu_pool).await? {
            if chunks.selects(selection, &item)? {
                visit(&item)?;
            }
        }
    }
    Ok(chunks.revision())
}

/// Looks up the versions with these keys and revisions in the cache.
fn locate(cache: &Cache, keys: &RangeResponse) -> Vec<Located> {
    let snapshot = cache.snapshot();
    let located = keys.kvs.iter().map(|kv| {
        let id = snapshot.registry().parse_storage_key(&kv.key);
        let entry = id.and_then(|(kind, key)| snapshot.entry(&kind, &key));
        (kv.key.clone(), entry.filter(|entry| entry.revision() == kv.mod_revision))
    });
    located.collect()
}

/// The size of stored objects.
pub(super) fn length(items: &[Item]) -> usize {
    items.iter().map(|item| item.kv.value.len()).sum()
}

/// The revision that a read of the present must have reached.
pub(super) async fn present(
    objects: &Objects,
    consistency: Consistency,
) -> Result<Revision, Error> {
    let probe = RangeRequest { consistency, ..RangeRequest::key("/").count_only() };
    Ok(objects.store().range(probe).await.map_err(Error::Store)?.revision)
}

/// The store's revision.
pub(super) async fn newest(objects: &Objects) -> Result<Revision, Error> {
    present(objects, Consistency::Linearizable).await
}

/// The next key after this one.
fn following(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}
