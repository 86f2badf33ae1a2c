//! Machines on a store that is not replicated.
//!
//! A command reads synchronously and a store does not, so each machine has a copy of its keys.
//!
//! Invariant: effects are committed only if the copy was current. Every command that writes also
//! writes one marker key, whose revision is compared. If its transaction has no room for that, it
//! sets the marker to [`UNSETTLED`] beforehand. No copy is used with such a marker: whoever finds it
//! writes it again, which fails that transaction if it is still to come.

use crate::apply::{Registered, Unsupported, check_size, check_writes, ops};
use crate::pace::{MachineTime, Pace};
use crate::source::{Source, Writes};
use crate::span::{Direction, Span};
use crate::versions::Versions;
use crate::wire::Envelope;
use crate::{Error, Machines, Proposer, cluster_version};
use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use quorate_macros::async_impl;
use quorate_seams::{Monotonic, SharedClock, Task, WallTime, spawn};
use quorate_store::{
    Compare, Error as StoreError, EventKind, KeyRange, KeyValue, Op, OpResponse, RangeRequest,
    SharedStore, Txn, WatchRequest,
};
use quorate_types::Revision;
use quorate_types::limits::MAX_TXN_OPS;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The value of the marker that announces a transaction which does not write it.
const UNSETTLED: &str = "unsettled";

impl Machines {
    /// Runs the machines in this process, on a store that does not replicate commands, such as
    /// [`quorate_store::MemoryStore`]. Their versions become active at once, unless they are held. Nothing but commands
    /// may write their keys. Timers, index builds and migrations run while the proposer exists.
    ///
    /// # Errors
    /// As [`Machines::check`] and [`crate::check_versions`], or [`Error::Incompatible`].
    pub async fn in_memory(&self, store: SharedStore) -> Result<Arc<dyn Proposer>, Error> {
        self.check()?;
        let store = self.decrypting(store);
        Versions::read(&*store).await?.check(&self.versions())?;
        self.check_keys(&*store).await?;
        let held_at = self.activate_unheld(&*store).await?;
        let machines = self.all.iter().map(|it| (Arc::clone(it), Mutex::default())).collect();
        let proposer: Arc<dyn Proposer> =
            Arc::new(InMemory { store: Arc::clone(&store), clock: self.clock(), machines });
        let maintenance = self.maintain(&store, &store, &proposer);
        let activation = self.clone().activate_later(store, held_at);
        let maintenance = spawn(async move {
            futures::future::join(maintenance, activation).await;
        });
        Ok(Arc::new(Maintained { _maintenance: maintenance, proposer }))
    }
}

/// Keys in memory.
#[derive(Default)]
pub(crate) struct Replica {
    pub(crate) keys: BTreeMap<Bytes, Bytes>,
    /// The revisions of the time and the deadlines, unless they were written after they were loaded.
    pub(crate) loaded: BTreeMap<Bytes, Revision>,
    /// The keys of the current command's fences, which are not the machine's own.
    pub(crate) fences: BTreeMap<Bytes, Bytes>,
    /// The create revisions of their subjects.
    pub(crate) subjects: BTreeMap<Bytes, Revision>,
    pub(crate) time: WallTime,
    pub(crate) monotonic: Monotonic,
    pub(crate) pace: Pace,
    pub(crate) revision: Revision,
}

impl Replica {
    /// Makes a version of a machine active, in a cluster of this release.
    pub(crate) fn activate(&mut self, machine: &Registered, version: u32) {
        self.keys.insert(machine.keys.active.clone().into(), version.to_string().into());
        self.keys.insert(
            cluster_version::KEY.into(),
            cluster_version::CLUSTER_VERSION.to_string().into(),
        );
    }

    pub(crate) fn write(&mut self, writes: Writes, revision: Revision) {
        for (key, json) in writes {
            self.loaded.remove(&key);
            match json {
                Some(json) => self.keys.insert(key, json),
                None => self.keys.remove(&key),
            };
        }
        self.revision = revision;
    }
}

impl Source for Replica {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.keys.get(key).or_else(|| self.fences.get(key)).cloned()
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)> {
        let mut within = self.keys.range(span.clone());
        let found = std::iter::from_fn(|| direction.next(&mut within)).take(limit);
        found.map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    fn create_revision(&self, key: &[u8]) -> Revision {
        self.subjects.get(key).copied().unwrap_or(Revision::NONE)
    }

    fn mod_revision(&self, key: &[u8]) -> Revision {
        self.loaded.get(key).copied().unwrap_or(self.revision)
    }

    fn wall_time(&self) -> Option<WallTime> {
        Some(self.time)
    }

    fn time_after(&self, key: &[u8], stored: MachineTime) -> MachineTime {
        self.pace.next(stored, || self.mod_revision(key), self.time, self.monotonic)
    }

    fn revision(&self) -> Revision {
        self.revision
    }
}

/// A proposer that keeps the maintenance of its machines running.
#[derive(Debug)]
struct Maintained {
    proposer: Arc<dyn Proposer>,
    _maintenance: Task<()>,
}

#[async_impl]
impl Proposer for Maintained {
    async fn propose(&self, name: &str, command: Bytes) -> Result<(Revision, Bytes), StoreError> {
        self.proposer.propose(name, command).await
    }
}

struct InMemory {
    store: SharedStore,
    clock: SharedClock,
    machines: Vec<(Arc<Registered>, Mutex<Option<Cached>>)>,
}

/// A machine's keys, and the revisions that tell whether they are current.
struct Cached {
    replica: Replica,
    marker: Revision,
    active: Revision,
}

#[async_impl]
impl Proposer for InMemory {
    async fn propose(&self, name: &str, command: Bytes) -> Result<(Revision, Bytes), StoreError> {
        let invalid = |reason| StoreError::Invalid { reason };
        let found = self.machines.iter().find(|(machine, _)| machine.name == name);
        let (machine, cache) = found.ok_or_else(|| invalid(format!("unknown machine {name:?}")))?;
        check_size(&command)?;
        let marker = format!("{}changed", machine.keys.root);
        let mut cache = cache.lock().await;
        loop {
            let cached = match &mut *cache {
                Some(cached) => cached,
                None => cache.insert(self.load(machine, &marker).await?),
            };
            if cached.replica.get(marker.as_bytes()).is_some_and(|value| value == UNSETTLED) {
                *cache = None;
                self.store.txn(Txn::put(marker.clone(), "")).await?;
                continue;
            }
            cached.replica.revision = cached.replica.revision.max(self.store.status().revision);
            let fences = self.load_fences(&command, &mut cached.replica).await?;
            cached.replica.time = self.clock.wall();
            cached.replica.monotonic = self.clock.now();
            let effects =
                machine.apply(&cached.replica, &command).map_err(|Unsupported(version)| {
                    invalid(format!("this program lacks version {version} of the machine {name:?}"))
                })?;
            let mut txn = Txn::ops(ops(effects.writes.clone()))
                .when(Compare::mod_revision(machine.keys.active.clone(), cached.active));
            txn.compares.extend(fences);
            let unchanged = Compare::mod_revision(marker.clone(), cached.marker);
            if effects.writes.len() >= MAX_TXN_OPS {
                check_writes(&effects.writes)?;
                *cache = None;
                let announced =
                    self.store.txn(Txn::put(marker.clone(), UNSETTLED).when(unchanged)).await?;
                if announced.succeeded {
                    let unchanged = Compare::mod_revision(marker.clone(), announced.revision);
                    let done = self.store.txn(txn.when(unchanged)).await?;
                    if done.succeeded {
                        return Ok((done.revision, effects.outcome.0));
                    }
                }
                continue;
            }
            if !effects.writes.is_empty() {
                txn.success.push(Op::put(marker.clone(), ""));
            }
            let done = self.store.txn(txn.when(unchanged)).await?;
            if done.succeeded {
                if !effects.writes.is_empty() {
                    cached.marker = done.revision;
                }
                cached.replica.write(effects.writes, done.revision);
                return Ok((done.revision, effects.outcome.0));
            }
            if let Some(outdated) = cache.take() {
                *cache = self.catch_up(machine, &marker, outdated).await;
            }
        }
    }
}

impl InMemory {
    /// Applies the commands of other instances to a copy. `None` if it has to be loaded again.
    async fn catch_up(
        &self,
        machine: &Registered,
        marker: &str,
        mut cached: Cached,
    ) -> Option<Cached> {
        let keys = &machine.keys;
        let latest =
            self.store.range(RangeRequest::key(marker.to_owned())).await.ok()?.kvs.pop()?;
        if latest.mod_revision <= cached.marker || latest.value == UNSETTLED {
            return None;
        }
        let request = WatchRequest::new(KeyRange::prefix(keys.root.clone()));
        let mut batches = self.store.watch(request.from(cached.marker.next())).await.ok()?;
        while cached.marker < latest.mod_revision {
            // A command must not depend on a watch, which may be slow.
            let batch = batches.next().now_or_never()??.ok()?;
            let replica = &mut cached.replica;
            for event in
                batch.events.iter().take_while(|it| it.kv.mod_revision <= latest.mod_revision)
            {
                let KeyValue { key, value, mod_revision, .. } = event.kv.clone();
                if event.kind == EventKind::Delete {
                    replica.loaded.remove(&key);
                    replica.keys.remove(&key);
                    continue;
                }
                if key == keys.time || key.starts_with(&keys.timers) {
                    replica.loaded.insert(key.clone(), mod_revision);
                }
                replica.keys.insert(key, value);
            }
            cached.marker = batch.revision.min(latest.mod_revision);
        }
        cached.replica.pace = Pace::default();
        Some(cached)
    }

    /// Copies the keys of a command's fences, and returns the conditions that they have not changed since.
    async fn load_fences(
        &self,
        command: &[u8],
        replica: &mut Replica,
    ) -> Result<Vec<Compare>, StoreError> {
        let mut unchanged = Vec::new();
        replica.fences.clear();
        replica.subjects.clear();
        let Some(command) = Envelope::decode(command) else { return Ok(unchanged) };
        for (key, _) in command.fences {
            let found = self.read(key, &mut unchanged).await?;
            replica.fences.extend(found.map(entry));
        }
        for (key, _) in command.subjects {
            let found = self.read(key, &mut unchanged).await?;
            replica.subjects.extend(found.map(|kv| (kv.key, kv.create_revision)));
        }
        Ok(unchanged)
    }

    /// Reads a key, and adds the condition that it has not changed since.
    async fn read(
        &self,
        key: &[u8],
        unchanged: &mut Vec<Compare>,
    ) -> Result<Option<KeyValue>, StoreError> {
        let key = Bytes::copy_from_slice(key);
        let found = self.store.range(RangeRequest::key(key.clone())).await?.kvs.pop();
        let revision = found.as_ref().map_or(Revision::NONE, |kv| kv.mod_revision);
        unchanged.push(Compare::mod_revision(key, revision));
        Ok(found)
    }

    async fn load(&self, machine: &Registered, marker: &str) -> Result<Cached, StoreError> {
        let keys = &machine.keys;
        let reads = [
            RangeRequest::key(keys.active.clone()),
            RangeRequest::key(cluster_version::KEY),
            RangeRequest::prefix(keys.root.clone()),
        ];
        let done = self.store.txn(Txn::ops(reads.map(Op::Range))).await?;
        let found = done.responses.into_iter().flat_map(|response| match response {
            OpResponse::Range(found) => found.kvs,
            _ => Vec::new(),
        });
        let kvs: Vec<KeyValue> = found.collect();
        let changed = |key: &str| {
            kvs.iter().find(|kv| kv.key == key).map_or(Revision::NONE, |kv| kv.mod_revision)
        };
        let (marker, active) = (changed(marker), changed(&keys.active));
        let times = kvs.iter().filter(|kv| kv.key == keys.time || kv.key.starts_with(&keys.timers));
        let replica = Replica {
            loaded: times.map(|kv| (kv.key.clone(), kv.mod_revision)).collect(),
            keys: kvs.into_iter().map(entry).collect(),
            revision: done.revision,
            ..Replica::default()
        };
        Ok(Cached { replica, marker, active })
    }
}

impl fmt::Debug for InMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InMemory").finish_non_exhaustive()
    }
}

pub(crate) fn entry(kv: KeyValue) -> (Bytes, Bytes) {
    (kv.key, kv.value)
}
