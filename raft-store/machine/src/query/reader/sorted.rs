//! Answers a query whose keys are not stored in their order: it reads all keys of the span, sorts them, and then reads the
//! rows of the page.
//!
//! Invariant: keys and rows are read at one revision.

use super::{MAX_RESTARTS, Reader, Selection};
use crate::span::{Direction, Span};
use crate::tables::{Entry, Sorter};
use crate::{Cursor, Error, Page};
use bytes::Bytes;
use futures::StreamExt;
use quorate_store::{
    Error as StoreError, KeyValue, Op, OpResponse, RangeRequest, Txn, WatchRequest,
};
use quorate_types::Revision;
use std::collections::BTreeMap;

const KEYS_PER_REQUEST: usize = 4096;
/// The default limit of etcd.
const ROWS_PER_TRANSACTION: usize = 128;

/// The answer to a query.
pub(in crate::query) struct Sorted {
    pub(in crate::query) page: Page<Bytes, Bytes>,
    /// The number of rows, regardless of the limit.
    pub(in crate::query) count: u64,
    /// `None` if the span is empty.
    revision: Option<Revision>,
}

impl Reader {
    /// The page that follows the store's key `after`. With a limit of 0, it only counts.
    pub(in crate::query) async fn sorted(
        &self,
        sorter: &dyn Sorter,
        selection: &Selection,
        after: Option<&Bytes>,
    ) -> Result<Sorted, Error> {
        let mut restarts = 0;
        loop {
            match self.read_sorted(sorter, selection, after).await {
                Err(Error::Store(
                    StoreError::Compacted { .. } | StoreError::FutureRevision { .. },
                )) if restarts < MAX_RESTARTS => restarts += 1,
                result => return result,
            }
        }
    }

    /// Waits until a span may have changed since an answer.
    pub(in crate::query) async fn wait_for_change(
        &self,
        span: &Span,
        since: &Sorted,
    ) -> Result<(), Error> {
        let Some(revision) = since.revision else { return std::future::pending().await };
        let watch = WatchRequest::new(Direction::Ascending.request(span).range);
        let changed = async {
            let mut batches = self.store.watch(watch.from(revision.next())).await?;
            batches.next().await.ok_or_else(|| StoreError::unavailable("the watch has ended"))?
        };
        match changed.await {
            Ok(_) | Err(StoreError::Compacted { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn read_sorted(
        &self,
        sorter: &dyn Sorter,
        selection: &Selection,
        after: Option<&Bytes>,
    ) -> Result<Sorted, Error> {
        let mut revision = self.ready_revision().await?;
        let stored = self.read_span(selection.span.clone(), &mut revision).await?;
        let mut entries = sorter.sort(self.entries_of(stored, revision).await?);
        if let Some(after) = after {
            // A cursor from a read in the stored order has the key of an entry, and not its position.
            let own = entries.iter().find(|entry| entry.key == after);
            let after = own.map_or(after, |entry| &entry.position).clone();
            let order = |entry: &Entry| sorter.compare(&entry.position, &after);
            match selection.direction {
                Direction::Ascending => {
                    entries.drain(..entries.partition_point(|entry| order(entry).is_le()));
                }
                Direction::Descending => {
                    entries.truncate(entries.partition_point(|entry| order(entry).is_lt()));
                }
            }
        }
        if selection.direction == Direction::Descending {
            entries.reverse();
        }
        let count = entries.len();
        entries.truncate(selection.limit);
        let last = if entries.len() < count { entries.last() } else { None };
        let next = last.map(|entry| Cursor::new(&self.keyspace, &entry.position));

        let keys: Vec<_> = entries.into_iter().map(|entry| entry.row).collect();
        let found = self.read_rows(&keys, revision).await?;
        let mut rows = Vec::new();
        for key in keys {
            match (found.get(&key), self.declared_index()?) {
                (Some(row), _) => rows.push((key, row.clone())),
                (None, Some(index)) => return self.check(Err(index.dangling(&key))),
                (None, None) => return Err(StoreError::unavailable("a listed row is gone").into()),
            }
        }
        Ok(Sorted { page: Page { rows, next }, count: count as u64, revision })
    }

    /// The entries of an index, or the keys of a table without their rows. The first request chooses the revision, if there is none.
    async fn read_span(
        &self,
        mut span: Span,
        revision: &mut Option<Revision>,
    ) -> Result<Vec<KeyValue>, Error> {
        let mut stored = Vec::new();
        while !span.is_empty() {
            let mut request = Direction::Ascending.request(&span).limit(KEYS_PER_REQUEST);
            if self.index.is_none() {
                request = request.keys_only();
            }
            let found = self.store.page(self.pin(request, *revision)).await?;
            revision.get_or_insert(found.revision);
            stored.extend(found.kvs);
            match stored.last() {
                Some(last) if found.more => Direction::Ascending.skip_key(&mut span, &last.key),
                _ => break,
            }
        }
        Ok(stored)
    }

    async fn entries_of(
        &self,
        stored: Vec<KeyValue>,
        revision: Option<Revision>,
    ) -> Result<Vec<Entry>, Error> {
        let Some(index) = self.declared_index()? else {
            return Ok(stored.into_iter().map(|kv| Entry::of_row(kv.key)).collect());
        };
        let hashed = stored.iter().filter(|kv| index.is_hashed(&kv.key, &kv.value));
        let keys: Vec<_> = hashed.map(|kv| index.row_key(&kv.value)).collect();
        let rows = self.read_rows(&keys, revision).await?;
        let entry = |kv: KeyValue| index.entry(kv.key, &kv.value, |row| rows.get(row).cloned());
        Ok(stored.into_iter().map(entry).collect())
    }

    async fn read_rows(
        &self,
        keys: &[Bytes],
        revision: Option<Revision>,
    ) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        let mut rows = BTreeMap::new();
        for part in keys.chunks(ROWS_PER_TRANSACTION) {
            let read = |key: &Bytes| Op::Range(self.pin(RangeRequest::key(key.clone()), revision));
            let txn = Txn::ops(part.iter().map(read));
            for response in self.store.txn(txn).await?.responses {
                if let OpResponse::Range(found) = response {
                    rows.extend(found.kvs.into_iter().map(|kv| (kv.key, kv.value)));
                }
            }
        }
        Ok(rows)
    }
}
