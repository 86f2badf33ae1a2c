//! Runs the migrations and index builds of this release on a copy of the stored state.
//!
//! Invariant: it takes the same steps as a leader, and writes nothing to the store.

use super::{Maintenance, Report};
use crate::apply::{Registered, Unsupported};
use crate::memory::{Replica, entry};
use crate::schema::{Catalog, check_indexes, check_keys};
use crate::source::Source;
use crate::span::{Direction, prefixed};
use crate::versions::Versions;
use crate::{Client, Error, StateMachine};
use quorate_seams::{Clock, spawn_blocking};
use quorate_store::{Error as StoreError, RangeRequest, Store};
use std::sync::Arc;

/// How many keys one request copies.
const PAGE_KEYS: usize = 256;

impl<M: StateMachine> Client<M> {
    /// Tries what would happen if this release's version became active now: it copies the machine's state into the memory of this
    /// process, and runs the migrations and index builds that are due on the copy. The cluster is only read, and may still run the
    /// former release.
    ///
    /// # Errors
    /// [`Error::Stuck`] with the first row at which one of them would stop, [`Error::Incompatible`], or the store failed.
    pub async fn dry_run(&self) -> Result<(), Error> {
        check_release(&**self.store(), self.machine()).await?;
        run_on_copy(&**self.store(), self.machine(), &**self.clock()).await
    }
}

/// As [`Client::dry_run`], without the machine's types. Describes what it has tried, and makes no copy if nothing is due.
pub(crate) async fn dry_run(
    store: &dyn Store,
    machine: &Arc<Registered>,
    clock: &dyn Clock,
) -> Result<Vec<String>, Error> {
    check_release(store, machine).await?;
    let stored = store.range(RangeRequest::key(machine.keys.catalog.clone())).await?.kvs;
    let catalog = Catalog::decode(stored.first().map(|it| &it.value[..]))
        .map_err(|failure| Error::Stuck { machine: machine.name, reason: failure.text() })?;
    let due = catalog.due(&machine.schema, machine.version);
    if !due.is_empty() {
        run_on_copy(store, machine, clock).await?;
    }
    Ok(due)
}

/// Fails if this release cannot run the machine at all.
async fn check_release(store: &dyn Store, machine: &Registered) -> Result<(), Error> {
    let active = Versions::read(store).await?.active(machine.name);
    if active > machine.version {
        return Err(unsupported(machine, active));
    }
    check_keys(store, machine).await?;
    check_indexes(store, None, machine).await.map(drop)
}

async fn run_on_copy(
    store: &dyn Store,
    machine: &Arc<Registered>,
    clock: &dyn Clock,
) -> Result<(), Error> {
    let mut copy = copy(store, machine).await?;
    loop {
        copy.time = clock.wall();
        copy.monotonic = clock.now();
        let machine = Arc::clone(machine);
        let stepped = spawn_blocking(move || step(&machine, copy)).await;
        match stepped.ok_or_else(|| StoreError::unavailable("the dry run has stopped"))?? {
            Some(rest) => copy = rest,
            None => return Ok(()),
        }
    }
}

/// The machine's keys at one revision, with this release's version active.
async fn copy(store: &dyn Store, machine: &Registered) -> Result<Replica, StoreError> {
    let mut copy = Replica::default();
    let mut span = prefixed(machine.keys.root.clone().into());
    let mut found = store.page(Direction::Ascending.request(&span).limit(PAGE_KEYS)).await?;
    let revision = found.revision;
    while let Some(last) = found.kvs.last() {
        Direction::Ascending.skip_key(&mut span, &last.key);
        let writes = found.kvs.into_iter().map(entry).map(|(key, value)| (key, Some(value)));
        copy.write(writes.collect(), revision);
        let request = Direction::Ascending.request(&span).limit(PAGE_KEYS);
        found = store.page(request.at(revision).serializable()).await?;
    }
    copy.activate(machine, machine.version);
    copy.revision = revision;
    Ok(copy)
}

/// Returns the copy if more is to be done.
fn step(machine: &Registered, mut copy: Replica) -> Result<Option<Replica>, Error> {
    let effects = machine.apply(&copy, &Maintenance::Schema.encode());
    let effects = effects.map_err(|Unsupported(active)| unsupported(machine, active))?;
    let report = Report::decode(machine.name, &effects.outcome)?;
    copy.write(effects.writes, copy.revision.next());
    if let Some(reason) = report.failures.into_iter().next() {
        return Err(Error::Stuck { machine: machine.name, reason });
    }
    if report.next.is_some() {
        return Ok(Some(copy));
    }
    let verdict = Catalog::decode(copy.get(&machine.keys.catalog).as_deref())
        .and_then(|catalog| catalog.check_all(&machine.schema, machine.version));
    verdict.map_err(|failure| Error::Stuck { machine: machine.name, reason: failure.text() })?;
    Ok(None)
}

fn unsupported(machine: &Registered, active: u32) -> Error {
    Error::Unsupported { machine: machine.name.to_owned(), active, supported: machine.version }
}
