//! The request to the store that answers a query. Only a large answer takes further ones.
//!
//! Invariant: the catalog, the entries of an index and their rows are read at one revision, so no
//! answer comes from an incomplete index or shows half of a command.

use crate::apply::Registered;
use crate::readiness::{Retry, SchemaStatus};
use crate::schema::{DeclaredIndex, check_index};
use crate::span::{Direction, Span};
use crate::tables::{IndexId, Keyspace, TableKeys};
use crate::wire::{Kind, Outcome};
use crate::{Client, Cursor, Error, Page, Proposer, StateMachine, Table, outdated};
use bytes::Bytes;
use futures::StreamExt;
use quorate_codec::Key;
use quorate_seams::SharedClock;
use quorate_store::join::{JoinRequest, JoinResponse};
use quorate_store::{
    Consistency, Error as StoreError, RangeRequest, RangeResponse, SharedStore, WatchRequest,
};
use quorate_types::Revision;
use std::sync::Arc;
use std::time::Duration;

/// How often a query starts over because its revision is not available.
const MAX_RESTARTS: usize = 3;

/// Reads a table or an index.
#[derive(Clone)]
pub(super) struct Reader {
    pub(super) machine: Arc<Registered>,
    /// The rows of the table, or the entries of the index.
    pub(super) keyspace: Keyspace,
    index: Option<IndexId>,
    /// The keys whose shape is checked; the map has none.
    table_keys: Option<Arc<TableKeys>>,
    store: SharedStore,
    proposer: Arc<dyn Proposer>,
    consistency: Consistency,
    under_lease: bool,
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
            table_keys: None,
            store: Arc::clone(client.store()),
            proposer: Arc::clone(client.proposer()),
            consistency: client.consistency(),
            under_lease: client.under_lease,
            clock: Arc::clone(client.clock()),
            timeout: client.activation_timeout,
        }
    }

    /// The same reader, which checks the keys of this table.
    pub(super) fn checking<K: Key, V>(self, table: Table<K, V>) -> Self {
        Self { table_keys: self.machine.table_types.keys(&self.machine.keys, table), ..self }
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
        self.at_one_revision(|| self.read_page(selection.clone())).await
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
    pub(super) async fn check_keys(&self) -> Result<(), Error> {
        let Some(keys) = &self.table_keys else { return Ok(()) };
        keys.check(self.machine.name, &*self.store, self.consistency, &*self.clock).await
    }

    pub(super) fn check<T>(&self, result: Result<T, Outcome>) -> Result<T, Error> {
        let machine = self.machine.name;
        result.map_err(|failure| match failure.kind() {
            Kind::Refused => Error::Query { machine, reason: failure.text() },
            _ => failure.error(machine),
        })
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let join = self.join(request, None);
        Ok(self.at_one_revision(|| self.read_when_ready(join.clone())).await?.range)
    }

    async fn at_one_revision<T, F>(&self, read: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut restarts = 0;
        loop {
            match read().await {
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

    /// Sends the first request of a query, which chooses its revision. It brings the catalog along, and
    /// its answer counts only if that allows the query.
    async fn read_when_ready(&self, mut request: JoinRequest) -> Result<JoinResponse, Error> {
        request.range = self.pin(request.range, None);
        if !self.needs_catalog() {
            return Ok(self.read_with_shape(request).await?);
        }
        let keys = SchemaStatus::keys(&self.machine).into();
        let response = self.read_with_shape(JoinRequest { keys, ..request.clone() }).await?;
        let status = SchemaStatus::of(&self.machine, &response.keys, response.range.revision)?;
        if self.verdict(&status).await?.is_ok() {
            return Ok(response);
        }
        request.range = self.pin(request.range, self.ready_revision().await?);
        Ok(self.store.read_join(request).await?)
    }

    /// Brings the shape of the table's keys along, if that has to be checked.
    async fn read_with_shape(&self, request: JoinRequest) -> Result<JoinResponse, StoreError> {
        let now = self.clock.now();
        if let Some(table_keys) = &self.table_keys
            && let Some(record) = table_keys.due_record(now)
        {
            let mut extended = request.clone();
            extended.keys.push(record.clone());
            match self.store.read_join(extended).await {
                // A record that cannot be decrypted must not keep anybody from the rows that can.
                Err(StoreError::Invalid { .. }) => {}
                result => return result.inspect(|response| table_keys.note(&response.keys, now)),
            }
        }
        self.store.read_join(request).await
    }

    /// Whether there can be revisions at which the query may not be answered.
    fn needs_catalog(&self) -> bool {
        self.index.is_some() || self.machine.schema.has_blocking_migrations()
    }

    /// Whether the query may be answered at the revision of a status, and if not, why.
    async fn verdict(&self, status: &SchemaStatus) -> Result<Result<(), Outcome>, Error> {
        let SchemaStatus { catalog, version, .. } = status;
        let verdict = catalog.check_blocking_migrations(&self.machine.schema, *version);
        let Some(index) = self.declared_index()? else { return Ok(verdict) };
        if catalog.is_unchecked(index) {
            let proposer =
                (self.consistency == Consistency::Linearizable).then_some(&*self.proposer);
            // Boxed, so that the future of most queries stays small.
            Box::pin(check_index(&*self.store, proposer, &self.machine, index, self.consistency))
                .await?;
        }
        Ok(verdict.and_then(|()| catalog.check_index(index, *version)))
    }

    /// Waits for a revision at which the query may be answered; `None` if it may be at all of them.
    async fn ready_revision(&self) -> Result<Option<Revision>, Error> {
        self.declared_index()?;
        if !self.needs_catalog() {
            return Ok(None);
        }
        let mut retry = Retry::new(&*self.clock, self.timeout);
        loop {
            let status = SchemaStatus::read(&*self.store, &self.machine, self.consistency).await?;
            let Err(failure) = self.verdict(&status).await? else {
                return Ok(Some(status.revision));
            };
            if !retry.pause_after(&failure).await {
                let failure = outdated::explain(&*self.store, &self.machine, failure).await;
                return self.check(Err(failure));
            }
        }
    }

    async fn read_page(&self, selection: Selection) -> Result<Page<Bytes, Bytes>, Error> {
        let Selection { mut span, direction, limit } = selection;
        if span.is_empty() {
            self.ready_revision().await?;
        }
        let row_prefix = self.declared_index()?.map(|index| index.rows.absolute(&[]));
        let mut rows = Vec::new();
        let mut revision = None;
        let mut continues_after = None;
        while rows.len() < limit && !span.is_empty() {
            let range = self.pin(direction.request(&span).limit(limit - rows.len()), revision);
            let request = self.join(range, row_prefix.clone());
            let response = match revision {
                None => self.read_when_ready(request).await?,
                Some(_) => self.store.read_join(request).await?,
            };
            let found = &response.range;
            revision.get_or_insert(found.revision);
            continues_after =
                if found.more { found.kvs.last().map(|kv| kv.key.clone()) } else { None };
            rows.extend(self.rows_of(response)?);
            let Some(last) = &continues_after else { break };
            direction.skip_key(&mut span, last);
        }
        Ok(Page { rows, next: continues_after.map(|key| Cursor::new(&self.keyspace, &key)) })
    }

    /// The rows that the keys of [`Reader::keyspace`] in a response stand for.
    fn rows_of(&self, response: JoinResponse) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let Some(index) = self.declared_index()? else {
            return Ok(response.range.kvs.into_iter().map(|kv| (kv.key, kv.value)).collect());
        };
        let mut found = response.rows.into_iter();
        let rows = response.range.kvs.iter().map(|entry| {
            let key = index.row_key(&entry.value);
            match found.next() {
                Some(row) if row.key == key => Ok((key, row.value)),
                _ => Err(index.dangling(&key)),
            }
        });
        self.check(rows.collect())
    }

    fn join(&self, range: RangeRequest, row_prefix: Option<Bytes>) -> JoinRequest {
        JoinRequest { keys: Vec::new(), range, row_prefix, under_lease: self.under_lease }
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
