//! The state as one value: apply, read, watch, copy, replace.
//!
//! Connects the pure parts to the database. There is one writer at a time (`writer`). What readers
//! see (a view of the database, its index and metadata, and the ring) is published after the write,
//! never before. `stages` has the code that applies entries.

mod health;
mod stages;
mod stored;
mod sweep;
mod watching;

pub use stages::{Announcement, Prepared};

use crate::apply::{self, Growth, attached};
use crate::auth::{self, AuthGate, SharedAuth};
use crate::cache::CachedView;
use crate::db::meta::{Meta, bootstrap_batch, identify};
use crate::db::{Family, MapView, StateDb, Step, View, migration};
use crate::hash::{self, HashKv};
use crate::index::Index;
use crate::layout::{decode_lease, lease_key, parse_lease_key, prefix_bounds};
use crate::lease_changes::{LeaseChanges, LeaseFeed};
use crate::operations::{Counter, Operations};
use crate::published::Published;
use crate::read::Keyspace;
use crate::replay::ReplayGuard;
use crate::space::Space;
use crate::version::refused_version_limit;
use crate::watch::Ring;
use crate::{Alarm, Applied, Error, Installation, Options, StoredLease, db, page, read};
use bytes::Bytes;
use quorate_auth::{AuthState, TokenSink};
use quorate_seams::bug;
use quorate_seams::sync::{Mutex, RwLock};
use quorate_store::{Error as Refusal, KeyRange, RangeRequest, RangeResponse, Txn, TxnResponse};
use quorate_types::{ClusterId, LeaseId, LogIndex, Revision};
use stages::Newest;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Least number of bytes that justifies a defragmentation.
const WORTH_FREEING: u64 = 4 * 1024 * 1024;

/// The replicated state over a database. All methods may be called from any thread, and wait for
/// nothing but the database.
#[derive(Debug)]
pub struct Mvcc {
    db: Arc<dyn StateDb>,
    options: Options,
    /// Held while entries are computed and while the state is replaced; locked before `writer`.
    newest: Mutex<Newest>,
    /// Held while writing, copying and replacing.
    writer: Mutex<()>,
    now: RwLock<Arc<Published>>,
    durable: Mutex<Option<LogIndex>>,
    installation: Mutex<Option<Installation>>,
    replay: ReplayGuard,
    ring: Arc<Ring>,
    leases: LeaseFeed,
    auth: SharedAuth,
    space: Space,
    /// Whether the alarm for exceeding a quota is raised: a copy of the value in `now`, readable
    /// without its lock.
    full: AtomicBool,
    /// Whether long-running work should stop.
    closing: AtomicBool,
    counter: Counter,
}

impl Mvcc {
    /// Opens the state in a database, as of its last flush. Reads the whole history, to index it.
    ///
    /// # Errors
    /// The database failed, or the state belongs to another cluster or has another format, or
    /// [`Error::VersionLimit`].
    pub fn open(db: Arc<dyn StateDb>, options: Options) -> Result<Arc<Self>, Error> {
        if let Some(value) = refused_version_limit() {
            return Err(Error::VersionLimit { value });
        }
        let view = db.view();
        let (meta, identity) = (Meta::load(&*view)?, identify(&*view, options.cluster)?);
        let auth = auth::load(&*view)?;
        let index = Index::load(&*view, drop)?;
        let view = match migration::batch(&*view, &meta, index.record())? {
            // Not flushed: if this start fails, the release that has written the state can go on.
            Some(batch) => db.write(&batch).map(|()| db.view())?,
            None => view,
        };
        let view = Arc::new(CachedView::load(view)?);
        if !identity.is_empty() {
            db.write(&identity)?;
            db.flush()?;
        }
        let ring = Ring::new(meta.revision, options.ring_events, options.ring_bytes);
        let full = meta.is_full();
        Ok(Arc::new(Self {
            db,
            options,
            newest: Mutex::default(),
            writer: Mutex::default(),
            // A database opens in its last flushed state, so what it has applied is durable.
            durable: Mutex::new(meta.applied.index),
            now: RwLock::new(Arc::new(Published { view, index, meta, epoch: 0 })),
            installation: Mutex::default(),
            replay: ReplayGuard::default(),
            ring: Arc::new(ring),
            leases: LeaseFeed::default(),
            auth: SharedAuth::new(auth),
            space: Space::default(),
            full: AtomicBool::new(full),
            closing: AtomicBool::new(false),
            counter: Counter::default(),
        }))
    }

    /// How far the log has been applied.
    #[must_use]
    pub fn applied(&self) -> Applied {
        self.now().meta.applied.clone()
    }

    /// Whether a write or a sweep would have to wait now, for another writer or for the database.
    /// In that case call it from a thread that may block.
    #[must_use]
    pub fn is_held_up(&self) -> bool {
        self.writer.try_lock().is_none() || self.db.is_held_up()
    }

    /// The revision of the last applied change.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.now.read().meta.revision
    }

    /// The oldest revision that can be read; [`Revision::NONE`] before the first compaction.
    #[must_use]
    pub fn compacted(&self) -> Revision {
        self.now.read().meta.compacted
    }

    /// The cluster version: the newest version whose formats all members can read. It never
    /// decreases; see [`crate::begin_version`].
    #[must_use]
    pub fn version(&self) -> u8 {
        self.now.read().meta.version
    }

    /// Reads what is applied here; the caller has to take care of [`RangeRequest::consistency`].
    ///
    /// # Errors
    /// [`Refusal::EmptyKey`], [`Refusal::Compacted`], [`Refusal::FutureRevision`], or
    /// [`Refusal::Fatal`] if the database fails.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Refusal> {
        self.counter.read();
        let now = self.now();
        let at = read::check(request, &now.meta)?;
        Ok(now.keyspace().range(request, at, now.meta.revision)?)
    }

    /// Bytes of the keys and values that [`Mvcc::range`] would read, from the index alone; 0 if it
    /// would be refused. `None` if it has to look at more than `most_keys` keys and nodes there.
    #[must_use]
    pub fn range_cost(&self, request: &RangeRequest, most_keys: usize) -> Option<usize> {
        let now = self.now();
        let Ok(at) = read::check(request, &now.meta) else { return Some(0) };
        now.keyspace().cost(request, at.unwrap_or(now.meta.revision), most_keys)
    }

    /// The first keys of a range in byte order, up to the limit. Ignores sorting and filters.
    /// Unlike [`Mvcc::range`] it also stops at a number of bytes, and counts only the returned keys.
    ///
    /// # Errors
    /// As [`Mvcc::range`].
    pub fn page(&self, request: &RangeRequest) -> Result<RangeResponse, Refusal> {
        self.counter.read();
        let now = self.now();
        let at = read::check(request, &now.meta)?;
        // A range that starts right after a key continues a long list.
        let further = request.range.start().ends_with(b"\0").then(|| now.view.without_filling());
        let view: &CachedView = further.as_ref().unwrap_or(&now.view);
        Ok(page::page(Keyspace { view, index: &now.index }, request, at, now.meta.revision)?)
    }

    /// Answers a read-only transaction with the response that applying it would give.
    ///
    /// # Errors
    /// As [`Mvcc::range`], or [`Refusal::Invalid`] if the transaction would write.
    pub fn read_txn(&self, txn: Txn) -> Result<TxnResponse, Refusal> {
        let now = self.now();
        let response = apply::read_txn(now.keyspace(), &now.meta, txn)?;
        self.counter.read_txn(&response);
        Ok(response)
    }

    /// The number of keys that exist.
    #[must_use]
    pub fn key_count(&self) -> u64 {
        let now = self.now();
        now.index.scan(&KeyRange::From(Bytes::new()), now.meta.revision).count()
    }

    /// Counters of operations since the state was opened.
    #[must_use]
    pub fn operations(&self) -> Operations {
        self.counter.counts()
    }

    /// All leases, sorted by id.
    ///
    /// # Errors
    /// The database failed.
    pub fn leases(&self) -> Result<Vec<StoredLease>, Error> {
        let mut leases = Vec::new();
        let (start, end) = prefix_bounds(b"l".to_vec());
        self.now().view.scan(Family::Lease, &start, end.as_deref(), &mut |key, value| {
            leases.push(decode_lease(parse_lease_key(key)?, value, key)?);
            Ok(Step::Next)
        })?;
        Ok(leases)
    }

    /// A lease; `None` if it does not exist.
    ///
    /// # Errors
    /// The database failed.
    pub fn lease(&self, id: LeaseId) -> Result<Option<StoredLease>, Error> {
        let key = lease_key(id);
        let value = self.now().view.value(Family::Lease, &key)?;
        value.map(|value| decode_lease(id, &value, &key)).transpose()
    }

    /// Users and roles as of the last applied entry.
    #[must_use]
    pub fn auth(&self) -> Arc<AuthState> {
        self.auth.state()
    }

    /// The revision of users and roles while authentication is on, otherwise 0. This is all that a
    /// request costs while authentication is off: one atomic load.
    #[must_use]
    pub fn auth_gate(&self) -> u64 {
        self.auth.gate().revision()
    }

    /// A handle that always has the current value of [`Mvcc::auth_gate`].
    #[must_use]
    pub fn follow_auth_gate(&self) -> AuthGate {
        self.auth.gate().clone()
    }

    /// Subscribes to the changes of tokens as entries are applied. Returns `false` if there is a
    /// subscriber already.
    pub fn follow_tokens(&self, sink: Arc<dyn TokenSink>) -> bool {
        self.auth.follow(sink)
    }

    /// The raised alarms, sorted.
    #[must_use]
    pub fn alarms(&self) -> Vec<Alarm> {
        self.now().meta.alarms.iter().copied().collect()
    }

    /// Whether a [`crate::Machine`] is registered under this name.
    #[must_use]
    pub fn has_machine(&self, name: &str) -> bool {
        self.options.machines.get(name).is_some()
    }

    /// The registered machines.
    #[must_use]
    pub fn machines(&self) -> &crate::Machines {
        &self.options.machines
    }

    /// The keys attached to a lease, sorted; empty if the lease does not exist.
    ///
    /// # Errors
    /// The database failed.
    pub fn lease_keys(&self, id: LeaseId) -> Result<Vec<Bytes>, Error> {
        attached(&*self.now().view, id)
    }

    /// Subscribes to grants and revocations. Subscribe before reading [`Mvcc::leases`]: a change
    /// may then be seen twice, but none is missed.
    #[must_use]
    pub fn lease_changes(&self) -> LeaseChanges {
        self.leases.follow()
    }

    /// The checksum of the history up to a revision, or up to the current one for
    /// [`Revision::NONE`]. Reads the whole history.
    ///
    /// # Errors
    /// [`Refusal::Compacted`], [`Refusal::FutureRevision`], or [`Refusal::Fatal`] if the database
    /// fails.
    pub fn hash_kv(&self, revision: Revision) -> Result<HashKv, Refusal> {
        let now = self.now();
        let revision = hash::check(revision, &now.meta)?;
        Ok(hash::hash(now.keyspace(), revision, &now.meta)?)
    }

    /// Approximate bytes of the state, on disk and in buffers that are not flushed yet; or of its
    /// key index in memory if that is more, as it is with very small values. The index that a state
    /// had when it was imported, or last written by a release up to 0.3, is not counted.
    ///
    /// # Errors
    /// The database failed.
    pub fn size(&self) -> Result<u64, Error> {
        Ok(self.db.size()?.max(self.now().index.counted_bytes()))
    }

    /// Whether the state takes at least `quota_bytes`. Cheap: asks the database only if the bytes
    /// written since the last time could make a difference.
    ///
    /// # Errors
    /// The database failed.
    pub fn exceeds(&self, quota_bytes: u64) -> Result<bool, Error> {
        self.space.exceeds(quota_bytes, || self.size())
    }

    /// By how much a transaction would grow the keys if it were applied now.
    ///
    /// # Errors
    /// The database failed.
    pub fn growth(&self, txn: Txn) -> Result<Growth, Error> {
        apply::growth(self.now().keyspace(), txn)
    }

    /// Bytes of overwritten or deleted keys and values that are still kept as history. `None` if
    /// [`Mvcc::forgot`] was not called since the state was opened or replaced, because the amount
    /// of older history is unknown then.
    #[must_use]
    pub fn outdated(&self) -> Option<u64> {
        self.space.outdated()
    }

    /// Bytes of keys and values that were overwritten or deleted since the state was opened,
    /// whether they are still kept or not.
    #[must_use]
    pub fn outdated_ever(&self) -> u64 {
        self.space.outdated_ever()
    }

    /// Records that this many of the bytes in [`Mvcc::outdated_ever`] are compacted and their space
    /// is free.
    pub fn forgot(&self, outdated: u64) {
        self.space.forgot(outdated);
    }

    /// Whether [`Mvcc::defragment`] is worthwhile: it would free at least a quarter of the state
    /// and 4 MiB.
    ///
    /// # Errors
    /// The database failed.
    pub fn is_fragmented(&self) -> Result<bool, Error> {
        let garbage = self.db.garbage()?;
        Ok(garbage >= WORTH_FREEING && garbage >= self.db.size()? / 4)
    }

    /// Frees the space of deleted and compacted data now, instead of waiting for background
    /// compaction. This takes as long as rewriting the state; reads and applies continue meanwhile.
    ///
    /// # Errors
    /// The database failed.
    pub fn defragment(&self) -> Result<(), Error> {
        self.db.flush()?;
        self.db.defragment_while(&|| !self.closing.load(Ordering::Relaxed))?;
        self.space.forget();
        Ok(())
    }

    /// Frees what the caches and write buffers hold and nobody has used since the last call. Call it
    /// about once a minute, from a thread that may block.
    ///
    /// # Errors
    /// The database failed.
    pub fn release_memory(&self) -> Result<(), Error> {
        self.now().view.evict_unused();
        self.ring.evict_old();
        self.db.release_memory()
    }

    /// Makes a running [`Mvcc::defragment`] stop soon with part of its work done, and later ones at
    /// once; call this before closing the state.
    pub fn stop_defragmenting(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    /// Whether the alarm is raised that makes all members refuse growth.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// Makes everything applied so far durable and returns its last index: the log may be purged up
    /// to there. `None` if nothing was applied yet.
    ///
    /// # Errors
    /// The database failed; what is durable is unknown.
    pub fn flush(&self) -> Result<Option<LogIndex>, Error> {
        let applied = self.now().meta.applied.index;
        self.db.flush()?;
        let mut durable = self.durable.lock();
        *durable = (*durable).max(applied);
        Ok(*durable)
    }

    /// The last index that is known to be durable.
    #[must_use]
    pub fn durable_index(&self) -> Option<LogIndex> {
        *self.durable.lock()
    }

    /// Makes a durable copy of the state in a directory that does not exist yet, with hard links if
    /// the database supports them. Everything in the copy is then durable here as well.
    ///
    /// # Errors
    /// The database failed, or the directory exists or cannot be written.
    pub fn checkpoint(&self, dir: &Path) -> Result<Applied, Error> {
        // Flushing first keeps the time short during which apply has to wait.
        self.flush()?;
        let _writer = self.writer.lock();
        self.db.checkpoint(dir)?;
        let applied = self.applied();
        *self.durable.lock() = applied.index;
        Ok(applied)
    }

    /// Replaces the whole state by a checkpoint, whose directory must be on the same file system
    /// and is consumed. The result is durable on return; a crash leaves either the old state or the
    /// new one. Watchers continue from the new history without a gap, or end with an error.
    ///
    /// # Errors
    /// The directory is no checkpoint of this format and cluster; the old state stays.
    pub fn install(&self, dir: &Path) -> Result<Applied, Error> {
        *self.installation.lock() = Some(Installation::default());
        let installed = self.replace(dir);
        *self.installation.lock() = None;
        installed
    }

    /// How far [`Mvcc::install`] has come, while it runs.
    #[doc(hidden)]
    #[must_use]
    pub fn installation(&self) -> Option<Installation> {
        *self.installation.lock()
    }

    fn replace(&self, dir: &Path) -> Result<Applied, Error> {
        let (mut newest, _writer) = (self.newest(), self.writer.lock());
        let mut installed = Meta::default();
        let mut identity = db::Batch::default();
        let mut migration = None;
        let mut auth = AuthState::default();
        let (mut index, mut leases) = (Index::default(), MapView::default());
        // Also on failure, because the state may have been replaced already.
        *newest = Newest::default();
        self.db.replace(dir, &mut |view| {
            identity = identify(view, self.options.cluster)?;
            installed = Meta::load(view)?;
            auth = auth::load(view)?;
            index = Index::load(view, |progress| *self.installation.lock() = Some(progress))?;
            leases = CachedView::leases_of(view)?;
            migration = migration::batch(view, &installed, index.record())?;
            Ok(())
        })?;
        if let Some(batch) = migration {
            self.db.write(&batch)?;
        }
        self.auth.replace(auth);
        let applied = installed.applied.clone();
        let revision = installed.revision;
        *self.durable.lock() = applied.index;
        if bug("mvcc-remembers-a-replaced-state") {
            index = self.now().index.clone();
        }
        self.publish_epoch(CachedView::new(self.db.view(), leases), index, installed);
        self.leases.reload();
        self.space.replaced();
        if !bug("watch-ignores-replaced-state") {
            self.ring.replace(revision);
        }
        if !identity.is_empty() {
            self.db.write(&identity)?;
            self.db.flush()?;
        }
        Ok(applied)
    }

    /// Turns the state into the initial state of a new cluster: keeps the keys and drops everything
    /// that referred to the old log. Durable on return. For restoring a backup, before any entry is
    /// applied.
    /// # Errors
    /// The database failed.
    pub fn bootstrap(&self, cluster: ClusterId, applied: Applied) -> Result<(), Error> {
        let _writer = self.writer.lock();
        let meta = Meta { applied, ..self.now().meta.clone() };
        let index = meta.applied.index;
        self.db.write(&bootstrap_batch(&meta, self.now().index.record(), cluster))?;
        self.db.flush()?;
        self.publish_epoch(CachedView::load(self.db.view())?, self.now().index.clone(), meta);
        *self.durable.lock() = index;
        Ok(())
    }

    /// Raises the revision by `distance` and compacts all history, as etcd does with
    /// `--bump-revision` and `--mark-compacted`. For restoring a backup, before any entry is applied.
    ///
    /// # Errors
    /// The database failed.
    pub fn bump_revision(&self, distance: u32) -> Result<(), Error> {
        self.bump_revision_to(Revision(self.revision().0.saturating_add(distance.into())))
    }

    /// As [`Mvcc::bump_revision`], to this revision unless the state has a later one.
    ///
    /// # Errors
    /// The database failed.
    pub fn bump_revision_to(&self, revision: Revision) -> Result<(), Error> {
        let meta = self.now().meta.clone();
        let revision = revision.max(meta.revision);
        self.begin_at(Meta { revision, compacted: revision, ..meta }, self.now().index.clone())
    }

    /// Sets the metadata of a state whose changes were not written by applying entries.
    pub(crate) fn begin_at(&self, meta: Meta, index: Index) -> Result<(), Error> {
        let (mut newest, _writer) = (self.newest(), self.writer.lock());
        *newest = Newest::default();
        self.db.write(&meta.to_batch(index.record()))?;
        self.db.flush()?;
        self.auth.replace(auth::load(&*self.db.view())?);
        let revision = meta.revision;
        self.publish_epoch(CachedView::load(self.db.view())?, index, meta);
        self.leases.reload();
        self.space.forget();
        self.ring.replace(revision);
        Ok(())
    }

    pub(crate) fn now(&self) -> Arc<Published> {
        Arc::clone(&self.now.read())
    }

    /// Shows readers what was written. The caller holds `writer`.
    fn publish(&self, now: Published) {
        self.full.store(now.meta.is_full(), Ordering::Relaxed);
        let now = Arc::new(now);
        let before = std::mem::replace(&mut *self.now.write(), now);
        // This may be the last reference, and dropping a view can take time in the database, so it
        // happens outside the lock.
        drop(before);
    }

    /// The same for a change that no entry has made.
    fn publish_epoch(&self, view: CachedView, index: Index, meta: Meta) {
        let epoch = self.now().epoch + 1;
        self.publish(Published { view: Arc::new(view), index, meta, epoch });
    }

    pub(crate) fn db(&self) -> &dyn StateDb {
        &*self.db
    }
}

impl Drop for Mvcc {
    fn drop(&mut self) {
        self.ring.close();
    }
}
