//! Reads stored objects in pieces of similar size in bytes, however large the objects are, all at one revision.

use super::indexed::Indexed;
use super::list::one_key;
use crate::protocol::flow_control::{CpuPool, LARGE_BYTES};
use crate::protocol::request::{Selection, Target};
use crate::protocol::response::Failure;
use crate::served::Served;
use bytes::Bytes;
use quorate_resources::{Error, KindInfo, Object, Objects, PageRequest, Revision, StoredPage};
use quorate_store::{Consistency, Error as StoreError, KeyValue, RangeRequest};
use quorate_types::limits::PAGE_BYTES;
use std::sync::Arc;

/// The most bytes of a piece, unless it is a single object. The store's pages have the same limit.
pub(super) const CHUNK_BYTES: usize = PAGE_BYTES;
/// The most objects in a piece.
const MAX_CHUNK_OBJECTS: usize = 500;
/// The number of objects in the first piece, when their size is not known yet.
const FIRST_CHUNK_OBJECTS: usize = 32;
/// The expected size of a single object; few are larger.
pub(super) const OBJECT_BYTES: usize = 16 * 1024;

/// The objects of a list from a position on.
#[derive(Debug)]
pub(super) struct ChunkReader {
    objects: Objects,
    request: PageRequest,
    /// The expected size of the next piece.
    expected: usize,
    indexed: Option<Indexed>,
    is_one: bool,
    is_over: bool,
}

impl ChunkReader {
    /// All objects that the selection may match: if it names one object, only that is read, and if an index helps, only
    /// those in it. The caller must apply the rest of the selection.
    pub(super) async fn new(
        api: &Served,
        target: &Target<'_>,
        selection: &Selection,
        mut request: PageRequest,
    ) -> Result<Self, Error> {
        let after = request.after.take();
        let one = one_key(target, selection).filter(|_| after.is_none());
        let is_one = one.is_some();
        (request.after, request.limit) = (one.or(after), FIRST_CHUNK_OBJECTS);
        let indexed =
            if is_one { None } else { Indexed::look_up(api, target, selection, &request).await? };
        if let Some(indexed) = &indexed {
            (request.revision, request.limit) = (indexed.revision, MAX_CHUNK_OBJECTS);
        }
        let objects = api.objects(false).clone();
        let expected = if is_one { OBJECT_BYTES } else { CHUNK_BYTES };
        Ok(Self { objects, request, expected, indexed, is_one, is_over: false })
    }

    /// Settles the revision before the first object is read, and returns it.
    pub(super) async fn pin(&mut self) -> Result<Revision, Error> {
        if self.request.revision == Revision::NONE {
            self.request.revision = newest(&self.objects).await?;
        }
        Ok(self.request.revision)
    }

    /// Whether an index has applied the whole selection.
    pub(super) fn is_exact(&self) -> bool {
        self.indexed.as_ref().is_some_and(|indexed| indexed.is_exact)
    }

    /// The expected size of the next piece.
    pub(super) fn expected(&self) -> usize {
        self.expected
    }

    /// The next objects, up to a number. To answer a client, reserve memory first.
    pub(super) async fn next(
        &mut self,
        most: usize,
        cpu_pool: &CpuPool,
    ) -> Result<Vec<KeyValue>, Error> {
        let limit = if self.is_one { 1 } else { most.min(self.request.limit) };
        let request = PageRequest { limit, ..self.request.clone() };
        let mut page = self.read(request, cpu_pool).await?;
        if self.is_one {
            // If there is no object with that name, this is the next one.
            page.items.retain(|kv| Some(&kv.key) == self.request.after.as_ref());
        }
        let mut bytes = 0;
        let fits = page.items.iter().take_while(|kv| {
            bytes += kv.value.len();
            bytes <= CHUNK_BYTES
        });
        let fits = fits.count().max(1);
        if fits < page.items.len() {
            page.items.truncate(fits);
            page.next = page.items.last().map(|last| following(&last.key));
        }
        if let Some(average) = length(&page.items).checked_div(page.items.len()) {
            // Sizes vary, so aim below the limit.
            self.request.limit = (CHUNK_BYTES * 3 / 4 / average.max(1)).clamp(1, MAX_CHUNK_OBJECTS);
        }
        self.is_over = self.is_one || page.next.is_none();
        self.request.after = page.next;
        self.request.revision = page.revision;
        Ok(page.items)
    }

    /// Reads a page with a permit, because each read occupies a thread. The newest revision is determined before
    /// that, because it may require other members of the store.
    async fn read(&self, request: PageRequest, cpu_pool: &CpuPool) -> Result<StoredPage, Error> {
        if let Some(indexed) = &self.indexed {
            return indexed.page(&self.objects, &request).await;
        }
        let is_newest = request.consistency == Consistency::Linearizable;
        let at_least = match is_newest && request.revision == Revision::NONE {
            true => newest(&self.objects).await?,
            false => Revision::NONE,
        };
        let permit = cpu_pool.acquire().await;
        let here = PageRequest { consistency: Consistency::Serializable, ..request.clone() };
        let found = self.objects.stored_page(here).await;
        drop(permit);
        match found {
            Ok(page) if page.revision >= at_least => Ok(page),
            // This member of the store lags behind.
            Ok(_) | Err(Error::Store(StoreError::FutureRevision { .. })) => {
                self.objects.stored_page(request).await
            }
            Err(error) => Err(error),
        }
    }

    /// The revision of the objects.
    pub(super) fn revision(&self) -> Revision {
        self.request.revision
    }

    /// Whether all objects have been read.
    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    /// The key at which the next piece begins; `None` if there is none.
    pub(super) fn position(&self) -> Option<&Bytes> {
        self.request.after.as_ref().filter(|_| !self.is_over)
    }
}

/// The size of stored objects.
pub(super) fn length(stored: &[KeyValue]) -> usize {
    stored.iter().map(|kv| kv.value.len()).sum()
}

/// What a piece of a list counts for in its user's rate limit. Short pieces are rounded up, because each is a read of a
/// range on another thread.
pub(super) fn cost(stored: &[KeyValue]) -> usize {
    length(stored).max(LARGE_BYTES)
}

/// Decodes the selected objects; returns each with its size. To answer a client, hold a permit.
pub(super) async fn selected(
    info: &Arc<KindInfo>,
    selection: &Arc<Selection>,
    stored: Vec<KeyValue>,
    cpu_pool: &CpuPool,
) -> Result<Vec<(Object, usize)>, Failure> {
    let (info, selection, bytes) = (Arc::clone(info), Arc::clone(selection), length(&stored));
    let read = move |kv: &KeyValue| {
        let object = info.decode_listed(kv)?.filter(|object| selection.matches(object));
        Ok(object.map(|object| (object, kv.value.len())))
    };
    let read_all = move || stored.iter().filter_map(|kv| read(kv).transpose()).collect();
    cpu_pool.process(bytes, read_all).await
}

/// The store's revision.
pub(super) async fn newest(objects: &Objects) -> Result<Revision, Error> {
    let probe = RangeRequest::key("/").count_only();
    Ok(objects.store().range(probe).await.map_err(Error::Store)?.revision)
}

/// The next key after this one.
pub(super) fn following(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}
