//! How a client waits for indexes and migrations.

use crate::apply::Registered;
use crate::schema::{Catalog, check_indexes};
use crate::wire::{Kind, Outcome};
use crate::{Client, Error, StateMachine, versions};
use bytes::Bytes;
use futures::StreamExt;
use quorate_seams::{Clock, Monotonic};
use quorate_store::{
    Consistency, KeyRange, KeyValue, Op, OpResponse, RangeRequest, Store, Txn, WatchRequest,
};
use quorate_types::Revision;
use std::time::Duration;

/// The pauses between the attempts of a command or a query that is not ready.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
const MAX_PAUSE: Duration = Duration::from_millis(500);

impl<M: StateMachine> Client<M> {
    /// Waits, without a time limit, until this release's version of the machine is active, its
    /// migrations have run and its indexes are complete.
    ///
    /// That takes all members to be upgraded, so a rolling upgrade must not wait for it.
    ///
    /// # Errors
    /// [`Error::Stuck`], or the store failed.
    pub async fn wait_for_schema(&self) -> Result<(), Error> {
        wait_for_schema(&**self.store(), self.machine()).await
    }
}

async fn wait_for_schema(store: &dyn Store, machine: &Registered) -> Result<(), Error> {
    loop {
        let status = SchemaStatus::read(store, machine, Consistency::Linearizable).await?;
        let awaited = if status.version < machine.version {
            machine.keys.active.clone().into()
        } else if machine.schema.indexes.iter().any(|index| status.catalog.is_unchecked(index)) {
            check_indexes(store, None, machine).await?;
            continue;
        } else {
            match status.catalog.check_all(&machine.schema, status.version) {
                Err(failure) if failure.kind() == Kind::NotReady => machine.keys.catalog.clone(),
                verdict => return verdict.map_err(|failure| failure.error(machine.name)),
            }
        };
        let request = WatchRequest::new(KeyRange::Key(awaited)).from(status.revision.next());
        // If the watch has failed for good, the next read reports why.
        store.watch(request).await?.next().await;
    }
}

/// The catalog and the active version of a machine at one revision.
pub(crate) struct SchemaStatus {
    pub(crate) catalog: Catalog,
    pub(crate) version: u32,
    pub(crate) revision: Revision,
}

impl SchemaStatus {
    pub(crate) async fn read(
        store: &dyn Store,
        machine: &Registered,
        consistency: Consistency,
    ) -> Result<Self, Error> {
        let reads = Self::keys(machine)
            .map(|key| Op::Range(RangeRequest { consistency, ..RangeRequest::key(key) }));
        let done = store.txn(Txn::ops(reads)).await?;
        let found = done.responses.into_iter().filter_map(|response| match response {
            OpResponse::Range(mut found) => found.kvs.pop(),
            _ => None,
        });
        Self::of(machine, &found.collect::<Vec<_>>(), done.revision)
    }

    /// The keys that hold it.
    pub(crate) fn keys(machine: &Registered) -> [Bytes; 2] {
        [machine.keys.catalog.clone(), machine.keys.active.clone().into()]
    }

    /// Decodes those of its keys that exist at a revision.
    pub(crate) fn of(
        machine: &Registered,
        found: &[KeyValue],
        revision: Revision,
    ) -> Result<Self, Error> {
        let value = |key: &[u8]| found.iter().find(|kv| kv.key == key).map(|kv| &kv.value[..]);
        let version = value(machine.keys.active.as_bytes()).map_or(0, versions::parse);
        let catalog = Catalog::decode(value(&machine.keys.catalog));
        Ok(Self {
            catalog: catalog.map_err(|failure| failure.error(machine.name))?,
            version,
            revision,
        })
    }
}

/// Paces the attempts of a request that needs an unfinished index or migration.
pub(crate) struct Retry<'a> {
    clock: &'a dyn Clock,
    timeout: Duration,
    /// Set at the first failure, so that other requests do not read the clock.
    deadline: Option<Monotonic>,
    pause: Duration,
}

impl<'a> Retry<'a> {
    pub(crate) fn new(clock: &'a dyn Clock, timeout: Duration) -> Self {
        Self { clock, timeout, deadline: None, pause: FIRST_PAUSE }
    }

    /// Pauses and returns true if a request with this outcome should be sent again.
    pub(crate) async fn pause_after(&mut self, outcome: &Outcome) -> bool {
        if outcome.kind() != Kind::NotReady {
            return false;
        }
        let now = self.clock.now();
        let deadline = *self.deadline.get_or_insert(now + self.timeout);
        if now >= deadline {
            return false;
        }
        self.clock.sleep_until(deadline.min(now + self.pause)).await;
        self.pause = MAX_PAUSE.min(self.pause * 2);
        true
    }
}
