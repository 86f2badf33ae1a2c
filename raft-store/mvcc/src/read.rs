//! Reading ranges, now and at old revisions.
//!
//! Shared by client reads, reads inside transactions and compares. The index counts, filters and
//! sorts; the database is asked only for the values that are returned or sorted by.

use crate::Error;
use crate::db::meta::Meta;
use crate::db::{Family, View};
use crate::index::{Found, Index, Scan};
use crate::layout::{Head, damaged, decode_kv, put_key};
use bytes::Bytes;
use quorate_seams::bug;
use quorate_store::{
    Error as Refusal, KeyValue, RangeRequest, RangeResponse, RevisionFilter, Sort, SortTarget,
};
use quorate_types::Revision;
use std::cmp::Ordering;

/// Values that are read together in order to sort by them.
const SORTED_TOGETHER: usize = 32;

/// A view of the database with its index.
#[derive(Clone, Copy)]
pub(crate) struct Keyspace<'a> {
    pub(crate) view: &'a dyn View,
    pub(crate) index: &'a Index,
}

/// Determines the revision to read; `None` for the current one.
///
/// # Errors
/// The key is empty, the revision is compacted or in the future.
pub(crate) fn check(request: &RangeRequest, meta: &Meta) -> Result<Option<Revision>, Refusal> {
    request.range.check()?;
    let requested = request.revision;
    if requested <= Revision::NONE {
        return Ok(None);
    }
    if requested > meta.revision {
        return Err(Refusal::FutureRevision { requested, current: meta.revision });
    }
    if requested < meta.compacted {
        return Err(Refusal::Compacted { requested, compacted: meta.compacted });
    }
    Ok((requested < meta.revision).then_some(requested))
}

impl Keyspace<'_> {
    /// Answers a checked request.
    pub(crate) fn range(
        self,
        request: &RangeRequest,
        at: Option<Revision>,
        revision: Revision,
    ) -> Result<RangeResponse, Error> {
        let at = at.map(|at| if bug("mvcc-past-read-sees-the-future") { at.next() } else { at });
        let (found, count, more) =
            select(&mut self.index.scan(&request.range, at.unwrap_or(revision)), request);
        let kvs = match by_value(request) {
            None => self.key_values(&found, request.keys_only)?,
            Some(sort) => self.sorted_by_value(&found, sort, request)?,
        };
        Ok(RangeResponse { revision, kvs, count, more: more && !bug("mvcc-forgets-more") })
    }

    /// Bytes of the keys and values that a checked request reads; `None` if it takes more than this
    /// many steps in the index.
    pub(crate) fn cost(self, request: &RangeRequest, at: Revision, steps: usize) -> Option<usize> {
        let mut scan = self.index.scan(&request.range, at);
        scan.steps.set(steps.saturating_add(1));
        let (found, ..) = select(&mut scan, request);
        let keys_only = request.keys_only && by_value(request).is_none();
        (scan.steps.get() > 0).then(|| found.iter().map(|found| bytes(found, keys_only)).sum())
    }

    /// The key-value pair that a put has written.
    pub(crate) fn key_value(self, key: &[u8], head: Head) -> Result<KeyValue, Error> {
        self.complete(&self.index.found(key, head))
    }

    /// The key-value pair of a key that a scan has found.
    pub(crate) fn complete(self, found: &Found<'_>) -> Result<KeyValue, Error> {
        found.value.map_or_else(|| self.in_history(found.head), |value| Ok(found.with_value(value)))
    }

    /// The value that a put has written.
    pub(crate) fn value(self, key: &[u8], head: Head) -> Result<Bytes, Error> {
        self.value_of(&self.index.found(key, head))
    }

    /// The value of a key that a scan has found.
    pub(crate) fn value_of(self, found: &Found<'_>) -> Result<Bytes, Error> {
        match found.value {
            Some(value) => Ok(Bytes::copy_from_slice(value)),
            None => Ok(self.in_history(found.head)?.value),
        }
    }

    /// As [`Keyspace::key_value`], for a value that the index does not have.
    pub(crate) fn in_history(self, head: Head) -> Result<KeyValue, Error> {
        let key = put_key(head.change);
        decode(&key, self.view.value(Family::Rev, &key)?)
    }

    pub(crate) fn key_values(
        self,
        found: &[Found<'_>],
        keys_only: bool,
    ) -> Result<Vec<KeyValue>, Error> {
        // The keys of locks and elections often have no value.
        if keys_only || found.iter().all(|it| it.head.value_bytes == 0) {
            let alone = |it: &Found<'_>| it.head.key_value(it.key.to_vec().into(), Bytes::new());
            return Ok(found.iter().map(alone).collect());
        }
        if found.len() == 1 || found.iter().all(|it| it.value.is_some()) {
            return found.iter().map(|it| self.complete(it)).collect();
        }
        let keys: Vec<_> = found.iter().map(|it| put_key(it.head.change)).collect();
        let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
        let mut kvs = Vec::with_capacity(keys.len());
        for (key, value) in keys.iter().zip(self.view.values(Family::Rev, &keys)?) {
            kvs.push(decode(key, value)?);
        }
        Ok(kvs)
    }

    fn sorted_by_value(
        self,
        found: &[Found<'_>],
        sort: Sort,
        request: &RangeRequest,
    ) -> Result<Vec<KeyValue>, Error> {
        let mut first = First::new(limit(request), |a, b| sort.relate(a, b));
        for part in found.chunks(SORTED_TOGETHER) {
            self.key_values(part, false)?.into_iter().for_each(|kv| first.push(kv));
        }
        let mut kvs = first.finish();
        if request.keys_only {
            kvs.iter_mut().for_each(|kv| kv.value = Bytes::new());
        }
        Ok(kvs)
    }
}

/// Bytes that a key takes in an answer.
pub(crate) fn bytes(Found { key, head, .. }: &Found<'_>, keys_only: bool) -> usize {
    key.len() + if keys_only { 0 } else { head.value_bytes as usize }
}

fn decode(key: &[u8], value: Option<Bytes>) -> Result<KeyValue, Error> {
    decode_kv(value.ok_or_else(|| damaged("a missing revision", key))?, key)
}

fn limit(request: &RangeRequest) -> usize {
    if request.limit == 0 { usize::MAX } else { request.limit }
}

fn by_value(request: &RangeRequest) -> Option<Sort> {
    request.sort.filter(|sort| sort.target == SortTarget::Value)
}

/// The keys of the answer in order, or all candidates if values decide; the count; and whether the
/// limit leaves keys out.
fn select<'a>(scan: &mut Scan<'a>, request: &RangeRequest) -> (Vec<Found<'a>>, u64, bool) {
    if request.count_only {
        return (Vec::new(), scan.count(), false);
    }
    let Sort { target, descending } = request.sort.unwrap_or_default();
    let rank = |Found { head, .. }: &Found<'_>| match target {
        SortTarget::Version => head.version,
        SortTarget::CreateRevision => head.created.0,
        SortTarget::ModRevision => head.change.main.0,
        SortTarget::Key | SortTarget::Value => 0,
    };
    let (filter, limit) = (request.filter, limit(request));
    let kept = if target == SortTarget::Value { usize::MAX } else { limit };
    let mut first =
        First::new(
            kept,
            |a: &Found<'a>, b: &Found<'a>| {
                if descending { rank(b).cmp(&rank(a)) } else { rank(a).cmp(&rank(b)) }
            },
        );
    scan.descending = descending && target == SortTarget::Key;
    scan.changed_from = filter.min_mod.max(filter.min_create);
    let (admits_all, mut admitted) = (filter == RevisionFilter::default(), 0);
    scan.visit(|found| {
        if admits_all || filter.admits(&found.head.key_value(Bytes::new(), Bytes::new())) {
            admitted += 1;
            first.push(found);
        }
        target != SortTarget::Key || admitted <= limit
    });
    let more = admitted > limit;
    (first.finish(), if admits_all && !more { admitted as u64 } else { scan.count() }, more)
}

/// Finds the first items in an order without holding all of them. Equal ones keep their order.
struct First<T, F> {
    items: Vec<T>,
    limit: usize,
    order: F,
    /// Whether the first `limit` items are sorted.
    is_full: bool,
}

impl<T, F: Fn(&T, &T) -> Ordering> First<T, F> {
    fn new(limit: usize, order: F) -> Self {
        Self { items: Vec::new(), limit, order, is_full: false }
    }

    fn push(&mut self, item: T) {
        if self.is_full && (self.order)(&item, &self.items[self.limit - 1]).is_ge() {
            return;
        }
        self.items.push(item);
        if self.items.len() / 2 >= self.limit {
            self.cut();
            self.is_full = true;
        }
    }

    fn cut(&mut self) {
        self.items.sort_by(&self.order);
        self.items.truncate(self.limit);
    }

    fn finish(mut self) -> Vec<T> {
        self.cut();
        self.items
    }
}
