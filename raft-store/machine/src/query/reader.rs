//! The requests to the store that answer a query.
//!
//! Invariant: the catalog, the entries of an index and their rows are read at one revision, so no
//! answer comes from an incomplete index or shows half of a command.

use crate::apply::Registered;
use crate::readiness::{Retry, SchemaStatus, read_keys};
use crate::schema::DeclaredIndex;
use crate::span::{Direction, Span};
use crate::tables::{IndexId, Keyspace};
use crate::wire::{Kind, Outcome};
use crate::{Client, Cursor, Error, Page, StateMachine, outdated};
use bytes::Bytes;
use futures::StreamExt;
use quorate_seams::SharedClock;
use quorate_store::{
    Consistency, Error as StoreError, KeyValue, RangeRequest, RangeResponse, SharedStore,
    WatchRequest,
};
use quorate_types::Revision;
use std::sync::Arc;
use std::time::Duration;

/// The most keys that the first request of a query asks for. Each later one doubles what it has,
/// because a store may count the rest of the range for each.
const FIRST_REQUEST_KEYS: usize = 256;
/// The most rows that one transaction reads, which is etcd's default limit.
const TRANSACTION_ROWS: usize = 128;
/// How often a query starts over because its revision is not available.
const MAX_RESTARTS: usize = 3;

/// Reads a table or an index.
#[derive(Clone)]
pub(super) struct Reader {
    pub(super) machine: Arc<Registered>,
    /// The rows of the table, or the entries of the index.
    pub(super) keyspace: Keyspace,
    index: Option<IndexId>,
    store: SharedStore,
    consistency: Consistency,
    clock: SharedClock,
    timeout: Duration,
}

#[derive(Clone)]
pub(super) struct Selection {
    pub(super) span: Span,
    pub(super) direction: Direction,
    pub(super) limit: usize,
}

impl Reader {
    pub(super) fn new<M: StateMachine>(
        client: &Client<M>,
        keyspace: Keyspace,
        index: Option<IndexId>,
    ) -> Self {
        Self {
            machine: Arc::clone(client.machine()),
            keyspace,
            index,
            store: Arc::clone(client.store()),
            consistency: client.consistency(),
            clock: Arc::clone(client.clock()),
            timeout: client.activation_timeout,
        }
    }

    pub(super) async fn get(&self, key: &Bytes) -> Result<Option<Bytes>, Error> {
        let mut found = self.range(RangeRequest::key(key.clone())).await?;
        Ok(found.kvs.pop().map(|kv| kv.value))
    }

    pub(super) async fn count(&self, span: &Span) -> Result<u64, Error> {
        if span.is_empty() {
            return Ok(0);
        }
        Ok(self.range(Direction::Ascending.request(span).count_only()).await?.count)
    }

    pub(super) async fn page(&self, selection: &Selection) -> Result<Page<Bytes, Bytes>, Error> {
        if selection.limit == 0 {
            let reason = "the limit of a page must be at least 1".to_owned();
            return Err(Error::InvalidInput { machine: self.machine.name, reason });
        }
        self.at_one_revision(|revision| self.page_at(selection.clone(), revision)).await
    }

    /// Waits until a span may have a key.
    pub(super) async fn wait_for_key(&self, span: &Span) -> Result<(), Error> {
        if span.is_empty() {
            return std::future::pending().await;
        }
        // Not pinned, so that the revision of the answer is the one that was read.
        let request = self.pin(Direction::Ascending.request(span).count_only(), None);
        let watch = WatchRequest::new(request.range.clone());
        let found = self.store.range(request).await?;
        if found.count > 0 {
            return Ok(());
        }
        let changed = async {
            let mut batches = self.store.watch(watch.from(found.revision.next())).await?;
            batches.next().await.ok_or_else(|| StoreError::unavailable("the watch has ended"))?
        };
        match changed.await {
            Ok(_) | Err(StoreError::Compacted { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Fails if the stored keys of the table have another type.
    pub(super) async fn check_keys<K: quorate_codec::Key, V>(
        &self,
        table: crate::Table<K, V>,
    ) -> Result<(), Error> {
        self.machine.check_query(table, &*self.store, self.consistency, &*self.clock).await
    }

    pub(super) fn check<T>(&self, result: Result<T, Outcome>) -> Result<T, Error> {
        let machine = self.machine.name;
        result.map_err(|failure| match failure.kind() {
            Kind::Refused => Error::Query { machine, reason: failure.text() },
            _ => failure.error(machine),
        })
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.at_one_revision(|revision| {
            let request = self.pin(request.clone(), revision);
            async { Ok(self.store.range(request).await?) }
        })
        .await
    }

    async fn at_one_revision<T, F>(&self, read: impl Fn(Option<Revision>) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut restarts = 0;
        loop {
            match read(self.ready_revision().await?).await {
                // A revision is in the future if the store has switched to a member that lags.
                Err(Error::Store(
                    StoreError::Compacted { .. } | StoreError::FutureRevision { .. },
                )) if restarts < MAX_RESTARTS => {
                    restarts += 1;
                }
                result => return result,
            }
        }
    }

    /// Waits for a revision at which the query may be answered; `None` if it may be at all of them.
    async fn ready_revision(&self) -> Result<Option<Revision>, Error> {
        let schema = &self.machine.schema;
        let index = self.declared_index()?;
        if index.is_none() && !schema.has_blocking_migrations() {
            return Ok(None);
        }
        let mut retry = Retry::new(&*self.clock, self.timeout);
        loop {
            let status = SchemaStatus::read(&*self.store, &self.machine, self.consistency).await?;
            let SchemaStatus { ref catalog, version, revision } = status;
            let mut verdict = catalog
                .check_blocking_migrations(schema, version)
                .and_then(|()| index.map_or(Ok(()), |index| catalog.check_index(index, version)));
            if let (Ok(()), Some(index)) = (&verdict, index) {
                let entries =
                    status.check_entries(&self.machine, index, &*self.store, &*self.clock);
                verdict = entries.await?;
            }
            let Err(failure) = verdict else { return Ok(Some(revision)) };
            if !retry.pause_after(&failure).await {
                let failure = outdated::explain(&*self.store, &self.machine, failure).await;
                return self.check(Err(failure));
            }
        }
    }

    async fn page_at(
        &self,
        Selection { mut span, direction, limit }: Selection,
        mut revision: Option<Revision>,
    ) -> Result<Page<Bytes, Bytes>, Error> {
        let mut rows = Vec::new();
        let mut continues_after = None;
        while rows.len() < limit && !span.is_empty() {
            let wanted = FIRST_REQUEST_KEYS.max(rows.len()).min(limit - rows.len());
            let request = self.pin(direction.request(&span).limit(wanted), revision);
            let found = match direction {
                Direction::Ascending => self.store.page(request).await?,
                // A member takes the count of this answer from the totals in its tree of keys.
                Direction::Descending => self.store.range(request).await?,
            };
            revision.get_or_insert(found.revision);
            continues_after =
                if found.more { found.kvs.last().map(|kv| kv.key.clone()) } else { None };
            for part in found.kvs.chunks(TRANSACTION_ROWS) {
                rows.extend(self.rows_of(part, revision).await?);
            }
            let Some(last) = &continues_after else { break };
            direction.skip_key(&mut span, last);
        }
        Ok(Page { rows, next: continues_after.map(|key| Cursor::new(&self.keyspace, &key)) })
    }

    /// The rows that keys of [`Reader::keyspace`] stand for.
    async fn rows_of(
        &self,
        found: &[KeyValue],
        revision: Option<Revision>,
    ) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let Some(index) = self.declared_index()? else {
            return Ok(found.iter().map(|kv| (kv.key.clone(), kv.value.clone())).collect());
        };
        let keys: Vec<_> = found.iter().map(|entry| index.row_key(&entry.value)).collect();
        let requests =
            keys.iter().map(|key| self.pin(RangeRequest::key(key.clone()), revision)).collect();
        let (_, rows) = read_keys(&*self.store, requests).await?;
        let rows = keys.into_iter().zip(rows).map(|(key, row)| match row {
            Some(row) => Ok((key, row)),
            None => Err(index.dangling(&key)),
        });
        self.check(rows.collect())
    }

    /// Only the first request of a query has to be linearizable: it chooses the revision.
    fn pin(&self, request: RangeRequest, revision: Option<Revision>) -> RangeRequest {
        match revision {
            Some(revision) => request.at(revision).serializable(),
            None => RangeRequest { consistency: self.consistency, ..request },
        }
    }

    fn declared_index(&self) -> Result<Option<&DeclaredIndex>, Error> {
        self.check(self.index.map(|id| self.machine.schema.index(id)).transpose())
    }
}
