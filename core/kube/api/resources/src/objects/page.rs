//! Reads objects in pages, all at one revision.

use super::{Objects, position};
use crate::{Error, GroupKind, Object, Revision};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_store::{Consistency, KeyRange, KeyValue, RangeRequest};

/// A request for a page of objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageRequest {
    /// Their kind.
    pub kind: GroupKind,
    /// Their namespace; `None` for all.
    pub namespace: Option<String>,
    /// The revision to read; [`Revision::NONE`] for the current one.
    pub revision: Revision,
    /// The end of the last page ([`ObjectPage::next`]); `None` for the first page.
    pub after: Option<Bytes>,
    /// The most objects to read; zero for all.
    pub limit: usize,
    /// The consistency of the read.
    pub consistency: Consistency,
}

impl PageRequest {
    /// All objects of a kind at the current revision.
    #[must_use]
    pub fn new(kind: GroupKind, namespace: Option<&str>) -> Self {
        Self {
            kind,
            namespace: namespace.map(str::to_owned),
            revision: Revision::NONE,
            after: None,
            limit: 0,
            consistency: Consistency::Linearizable,
        }
    }
}

/// A page of objects.
#[derive(Clone, Debug, PartialEq)]
pub struct ObjectPage {
    /// The revision of the read.
    pub revision: Revision,
    /// The objects, sorted by namespace and name.
    pub items: Vec<Object>,
    /// The end of the page, if there are more objects.
    pub next: Option<Bytes>,
    /// The number of objects after this page.
    pub remaining: u64,
}

/// A page of objects in their stored form. `decode_stored` decodes one, `write_stored` converts it to JSON.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredPage {
    /// The revision of the read.
    pub revision: Revision,
    /// The objects, sorted by namespace and name.
    pub items: Vec<KeyValue>,
    /// The end of the page, if there are more objects.
    pub next: Option<Bytes>,
}

/// The objects of a page, and the request for the next one, if there is one.
type PageAndNext = (Vec<Object>, Option<PageRequest>);

impl Objects {
    /// Reads a page. The first one counts all objects, the others only what they read.
    ///
    /// # Errors
    /// [`Error::UnknownKind`], the revision was compacted or does not exist yet, or the store failed.
    pub async fn page(&self, mut request: PageRequest) -> Result<ObjectPage, Error> {
        let (wanted, kind) = (request.revision, request.kind.clone());
        let objects = self.for_kind(&kind).await?;
        let info = objects.registry().require(&kind)?;
        let end = request.after.take().map(|end| position::read(end, wanted));
        let left = end.as_ref().and_then(|(_, left)| *left);
        request.after = end.map(|(start, _)| start);
        let must_count = request.limit > 0 && left.is_none();
        let read = objects.range_of(request)?;
        let found = if must_count { self.store().range(read) } else { self.store().page(read) };
        let found = found.await?;
        let at = if wanted == Revision::NONE { found.revision } else { wanted };
        let items = found.kvs.iter().filter_map(|kv| info.decode_listed(kv).transpose());
        let items = items.collect::<Result<Vec<_>, _>>()?;
        let last = found.kvs.last().filter(|_| found.more);
        let count = u64::try_from(found.kvs.len()).unwrap_or(u64::MAX);
        let remaining = last.map_or(0, |_| left.unwrap_or(found.count).saturating_sub(count));
        let next = last.map(|kv| position::after(&kv.key, at, remaining));
        Ok(ObjectPage { revision: at, items, next, remaining })
    }

    /// The objects of this page and of each later one, all at one revision.
    pub(crate) fn pages(
        &self,
        first: PageRequest,
    ) -> BoxStream<'static, Result<Vec<Object>, Error>> {
        let objects = self.clone();
        stream::try_unfold(Some(first), move |request| objects.clone().next_page(request)).boxed()
    }

    /// Reads the requested page; `None` after the last one.
    async fn next_page(self, request: Option<PageRequest>) -> Result<Option<PageAndNext>, Error> {
        let Some(request) = request else { return Ok(None) };
        let ObjectPage { revision, items, next, .. } = self.page(request.clone()).await?;
        let next = next.map(|after| PageRequest { revision, after: Some(after), ..request });
        Ok(Some((items, next)))
    }

    /// Reads a page without decoding the objects or counting the remaining ones.
    ///
    /// # Errors
    /// As for [`Objects::page`].
    pub async fn stored_page(&self, request: PageRequest) -> Result<StoredPage, Error> {
        let wanted = request.revision;
        let objects = self.for_kind(&request.kind).await?;
        let found = self.store().page(objects.range_of(request)?).await?;
        let revision = if wanted == Revision::NONE { found.revision } else { wanted };
        let next = found.kvs.last().filter(|_| found.more).map(|kv| following(&kv.key));
        Ok(StoredPage { revision, items: found.kvs, next })
    }

    fn range_of(&self, request: PageRequest) -> Result<RangeRequest, Error> {
        let all = self.key_range(&request.kind, request.namespace.as_deref())?;
        let range = match (request.after, all.end()) {
            (Some(after), Some(end)) if all.contains(&after) => KeyRange::Span(after, end),
            _ => all,
        };
        let mut read = RangeRequest::new(range).at(request.revision).limit(request.limit);
        read.consistency = request.consistency;
        Ok(read)
    }

    /// The range of the store's keys for a kind, in one namespace or all.
    ///
    /// # Errors
    /// [`Error::UnknownKind`].
    pub fn key_range(&self, kind: &GroupKind, namespace: Option<&str>) -> Result<KeyRange, Error> {
        let info = self.registry().require(kind)?;
        let prefix = match namespace {
            Some(namespace) if info.namespaced => format!("{}{namespace}/", info.storage_prefix()),
            _ => info.storage_prefix(),
        };
        Ok(KeyRange::prefix(prefix))
    }
}

/// The next key after this one.
fn following(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
