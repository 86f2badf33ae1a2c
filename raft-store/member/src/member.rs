//! Starting a member, and stopping it cleanly or abruptly.

use crate::data_dir::DataDir;
use crate::error::Error;
use crate::log_repair::FoundLog;
use crate::measured::{Durations, Histograms, MeasuredDisk, MeasuredState, MeasuredTransport};
use crate::member_store::MemberStore;
use crate::options::MemberOptions;
use crate::peer_network::{Bound, Serving};
use crate::platform::Platform;
use crate::rebuild::{self, Replacement};
use crate::{memory, repair, restoring, watchdog};
use quorate_log::RaftLog;
use quorate_mvcc::{DigestLog, HashKv, History, Inspection, Mvcc, RocksDb, RocksOptions};
use quorate_raft::Error::NoOtherMember;
use quorate_raft::{Parts, StartingInbound, Transport};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, SharedClock, Task, spawn, spawn_blocking};
use quorate_store::{SharedStore, Status};
use quorate_types::{ClusterId, LogIndex, MemberId, Revision};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Bytes of state up to which a start verifies every checksum, which takes a fraction of a second.
/// The watchdog reads larger states while the member serves.
const VERIFIED_AT_START: u64 = 64 * 1024 * 1024;
const OPENING: &str = "opening the data directory";

/// One running member of a replicated store. Clones share it. It implements
/// [`Store`](quorate_store::Store), and every member accepts every request, whichever member leads.
///
/// Dropping the last clone closes its sockets and stops it without handing over leadership; use
/// [`Member::shutdown`] instead.
#[derive(Clone, Debug)]
pub struct Member {
    pub(crate) inner: Arc<Inner>,
}

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) core: MemberStore,
    options: MemberOptions,
    addr: SocketAddr,
    state_dir: PathBuf,
    times: Arc<Histograms>,
    running: Mutex<Option<Running>>,
}

/// What a running member holds open and releases when it stops.
#[derive(Debug)]
struct Running {
    watchdog: Task<()>,
    releasing_memory: Task<()>,
    state: Arc<Mvcc>,
    server: Serving,
    dir: DataDir,
}

impl Member {
    /// Starts a member. If the directory is new, it forms the cluster with its peers, otherwise it
    /// resumes from what the directory holds. Returns before there is a leader; see
    /// [`Member::wait_ready`].
    ///
    /// A damaged state is moved to `damaged-state` in the directory and rebuilt: from the log if that
    /// has every entry, otherwise from another member, for which the call waits up to 30 election
    /// timeouts. A damaged log is repaired likewise: from the state, or else from another member.
    /// The only member of a cluster goes on without its history if nothing else is damaged;
    /// otherwise see [`crate::salvage()`].
    ///
    /// ```no_run
    /// # use quorate_member::{Member, MemberOptions};
    /// # async fn run(options: MemberOptions) -> Result<(), Box<dyn std::error::Error>> {
    /// let member = Member::start(options, quorate_seams::Seams::system()).await?;
    /// let status = member.wait_ready(std::time::Duration::from_secs(30)).await?;
    /// assert!(status.leader.is_some());
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The address or the directory is in use; the directory belongs to another member, or was
    /// restored from an older copy; the log or the state is damaged beyond repair;
    /// or the options are invalid. Nothing has been overwritten then.
    #[quorate_macros::boxed]
    pub async fn start(options: MemberOptions, seams: Seams) -> Result<Self, Error> {
        options.check()?;
        let network = Bound::bind(&options, Arc::clone(&seams.clock)).await?;
        let (opened, within) = (options.clone(), seams.clone());
        let (opened, found) = blocking(OPENING, move || Opened::open(&opened, &within)).await?;
        Self::assemble(options, seams, network, opened, found).await
    }

    async fn assemble(
        options: MemberOptions,
        seams: Seams,
        network: Bound,
        opened: Opened<FoundLog>,
        found: Option<Inspection>,
    ) -> Result<Self, Error> {
        let (addr, transport) = network.ends(&options);
        let inbound = StartingInbound::new(options.timing, Arc::clone(&seams.clock));
        let server = network.serve(&options, Arc::new(inbound.clone()), Arc::clone(&seams.clock));
        let (state_dir, times) = (opened.dir.state(), Arc::clone(&opened.times));
        let started = Self::start_store(&options, seams, (addr, transport), opened, found).await;
        let (core, state, dir) = match started {
            Ok(started) => started,
            Err(error) => {
                server.stop().await;
                return Err(error);
            }
        };
        inbound.started(core.service());
        let watchdog = spawn(watchdog::run(core.clone()));
        let releasing_memory = spawn(memory::release_periodically(core.clone()));
        let running = Mutex::new(Some(Running { watchdog, releasing_memory, state, server, dir }));
        let inner = Inner { core, options, addr, state_dir, times, running };
        Ok(Self { inner: Arc::new(inner) })
    }

    async fn start_store(
        options: &MemberOptions,
        seams: Seams,
        (addr, transport): (SocketAddr, Arc<dyn Transport>),
        opened: Opened<FoundLog>,
        mut found: Option<Inspection>,
    ) -> Result<(MemberStore, Arc<Mvcc>, DataDir), Error> {
        let (clock, state_dir) = (Arc::clone(&seams.clock), opened.dir.state());
        let raft = raft_options(options, addr, &opened.dir);
        let (log, mut fetched) =
            opened.log.repair(&raft, found.as_ref(), &*transport, &*clock).await?;
        let mut opened = Opened { log, times: opened.times, dir: opened.dir };
        let mut may_retry = found.is_some();
        let ready = loop {
            let mut replacement = None;
            if let Some(found) = found.clone() {
                let own = (&raft, &opened.log);
                let planned = match fetched.take() {
                    Some(fetched) => Ok(Some(Replacement::by(fetched, &found))),
                    None => {
                        rebuild::replacement(&state_dir, found, own, &*transport, &*clock).await
                    }
                };
                match planned {
                    Err(lost @ Error::StateLost { source: NoOtherMember, .. }) => {
                        let digests = open_digests(options, &seams, &opened.log).await?;
                        if !repair::repair(&state_dir, state_options(options), digests, own).await?
                        {
                            return Err(lost);
                        }
                        may_retry = false;
                    }
                    other => replacement = other?,
                }
            }
            may_retry &= replacement.is_none();
            let (with, timed) = (options.clone(), Arc::clone(&clock));
            let open = move || Ok((opened.state(&with, timed, replacement), opened));
            match blocking(OPENING, open).await? {
                // Building the index reads more of a large state than the inspection did.
                (
                    Err(Error::State { source: quorate_mvcc::Error::Corrupt { reason }, .. }),
                    same,
                ) if may_retry => {
                    found.get_or_insert_default().damage = Some(reason);
                    opened = same;
                }
                (state, opened) => break (state?, opened),
            }
        };
        // The directory is bound first, so that a start that fails unlocks it last.
        let Opened { dir, log, times } = ready.1;
        let state = ready.0;
        if state.machines().names().next().is_some() {
            state.guard_replay(open_digests(options, &seams, &log).await?);
        }
        let measured = Arc::new(MeasuredTransport { transport, clock, times });
        let parts = Parts { log, state: Arc::clone(&state), transport: measured, seams };
        let version = if options.defers_cluster_version {
            quorate_mvcc::OLDEST_VERSION
        } else {
            quorate_mvcc::supported_version()
        };
        let core =
            MemberStore::start_up_to(raft, parts, options.quota_or_default(), version).await?;
        Ok((core, state, dir))
    }

    /// The store that this member serves, as a shared trait object.
    #[must_use]
    pub fn store(&self) -> SharedStore {
        Arc::new(self.clone())
    }

    /// The id of this member.
    #[must_use]
    pub fn id(&self) -> MemberId {
        self.inner.options.id
    }

    /// The id of its cluster.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.inner.options.cluster
    }

    /// Its heartbeat interval and election timeouts.
    #[must_use]
    pub fn timing(&self) -> quorate_raft::Timing {
        self.inner.options.timing
    }

    /// The address on which it listens for other members.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.inner.addr
    }

    /// The voters and their addresses.
    #[must_use]
    pub fn voters(&self) -> std::collections::BTreeMap<MemberId, String> {
        self.inner.core.consensus().voters()
    }

    /// Whether the membership records which log a member has, so that an emptied directory would be
    /// noticed: true soon after a cluster was formed, and before a learner gets a vote.
    #[must_use]
    pub fn recognises(&self, id: MemberId) -> bool {
        self.inner.core.consensus().recognises(id)
    }

    /// Waits until there is a leader and this member has applied everything committed before the
    /// call.
    ///
    /// # Errors
    /// The time limit passed, or the member has stopped.
    pub async fn wait_ready(&self, limit: Duration) -> Result<Status, quorate_store::Error> {
        self.inner.core.wait_ready(limit).await
    }

    /// Waits until the member has ended: `Ok` once it was shut down or killed.
    ///
    /// On an error, the process that runs the member should call [`Member::kill`] and exit. After a
    /// failed write or sync the member acknowledges nothing more, and only a restart, which checks
    /// what is really on disk, can continue. The same holds for damage in the state, whichever
    /// request or background work has found it.
    ///
    /// # Errors
    /// The fatal failure that the member met: a failed or full disk, or damaged data.
    pub async fn ended(&self) -> Result<(), Error> {
        Ok(self.inner.core.consensus().ended().await?)
    }

    /// The hash of all keys and their history at a revision. It is equal on all members that have
    /// applied the revision, and comparable with etcd's.
    ///
    /// # Errors
    /// The revision is compacted or not yet applied here, or the member has stopped.
    pub async fn hash_kv(&self, revision: Revision) -> Result<HashKv, quorate_store::Error> {
        self.inner.core.hash_kv(revision).await
    }

    /// Calls `visit` on a blocking thread with a consistent view of everything that this member has
    /// applied; the member keeps serving meanwhile. [`Member::shutdown`] does not wait for `visit`:
    /// let it return first.
    ///
    /// # Errors
    /// The state cannot be read, `visit` failed, or the member has stopped.
    pub async fn history<T: Send + 'static>(
        &self,
        visit: impl FnOnce(&History<'_>) -> Result<T, quorate_mvcc::Error> + Send + 'static,
    ) -> Result<T, quorate_store::Error> {
        self.inner.core.history(visit).await
    }

    /// Checkpoints the leases and hands leadership to another voter. Does nothing if this member
    /// does not lead.
    pub async fn transfer_leadership(&self, to: MemberId) {
        self.inner.core.transfer_leadership(to).await;
    }

    /// Flushes the state to disk now, so that the log before it can be purged.
    pub async fn snapshot_now(&self) {
        self.inner.core.consensus().make_durable().await;
    }

    /// Counters of the raft log since it was opened.
    #[must_use]
    pub fn log_stats(&self) -> quorate_log::Stats {
        self.inner.core.log().stats()
    }

    /// How long disk, state and round trips to other members have taken since the start.
    #[must_use]
    pub fn durations(&self) -> Durations {
        self.inner.times.read()
    }

    /// The index of the last log entry, and of the last one applied here; 0 if there is none.
    #[must_use]
    pub fn log_position(&self) -> (LogIndex, LogIndex) {
        let last = self.inner.core.log().state().last.map(|id| id.index);
        let applied = *self.inner.core.consensus().applied().borrow();
        (last.unwrap_or_default(), applied.unwrap_or_default())
    }

    /// Stops cleanly: hands leadership over, closes the sockets, flushes the state, closes the log
    /// and releases the directory. Does nothing the second time.
    ///
    /// # Errors
    /// The state could not be flushed; the log still has the missing entries.
    #[quorate_macros::boxed]
    pub async fn shutdown(&self) -> Result<(), Error> {
        self.inner.core.hand_over().await;
        self.close().await
    }

    /// As [`Member::shutdown`], without handing leadership over.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn close(&self) -> Result<(), Error> {
        let Some(running) = self.take_running() else { return Ok(()) };
        let state = Arc::clone(&running.state);
        let dir = self.stop(running).await;
        let flushed = spawn_blocking(move || {
            let flushed = state.flush();
            drop(state);
            flushed
        })
        .await;
        drop(dir);
        match flushed {
            Some(Ok(_)) => Ok(()),
            Some(Err(source)) => Err(Error::State { path: self.inner.state_dir.clone(), source }),
            None => Err(Error::Damaged {
                path: self.inner.state_dir.clone(),
                reason: "flushing the state panicked".to_owned(),
            }),
        }
    }

    /// Stops as abruptly as a killed process, as far as that is possible from within: sockets close
    /// at once, requests fail, nothing is handed over or flushed. The directory can be opened again
    /// when the call returns.
    #[quorate_macros::boxed]
    pub async fn kill(&self) {
        let Some(running) = self.take_running() else { return };
        drop(self.stop(running).await);
    }

    fn take_running(&self) -> Option<Running> {
        // From here on, requests are refused.
        self.inner.core.refuse();
        self.inner.running.lock().take()
    }

    /// Stops everything that runs; the directory stays locked until the result is dropped.
    async fn stop(&self, running: Running) -> DataDir {
        let Running { watchdog, releasing_memory, state, server, dir } = running;
        releasing_memory.stop().await;
        watchdog.stop().await;
        server.stop().await;
        self.inner.core.stop().await;
        drop(state);
        dir
    }
}

/// Reads what the application's commands have changed when they first ran.
async fn open_digests(
    options: &MemberOptions,
    seams: &Seams,
    log: &RaftLog,
) -> Result<DigestLog, Error> {
    let disk = Arc::clone(&seams.disk);
    let path = options.data_dir.join("digests");
    let incarnation = log.incarnation();
    let last = log.state().last.map(|id| id.index);
    blocking(OPENING, move || {
        let opened = DigestLog::open(disk, path.clone(), incarnation, last);
        opened.map_err(|source| Error::State { path, source })
    })
    .await
}

fn raft_options(options: &MemberOptions, addr: SocketAddr, dir: &DataDir) -> quorate_raft::Options {
    let mut peers = options.peers.clone();
    if peers.is_empty() {
        peers.insert(options.id, addr.to_string());
    }
    quorate_raft::Options {
        cluster: options.cluster,
        id: options.id,
        peers,
        form: !options.join && dir.may_form(),
        timing: options.timing,
        request_timeout: options.request_timeout_or_default(),
        snapshot_after: options.snapshot_after,
        keep_entries: options.keep_entries,
        retention: options.retention,
        scratch: dir.transfer(),
    }
}

/// Runs a step on a blocking thread; `what` names it if it panics.
pub(crate) async fn blocking<T: Send + 'static>(
    what: &str,
    step: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let panicked = || Error::Options { reason: format!("{what} panicked; see the log") };
    spawn_blocking(step).await.ok_or_else(panicked)?
}

/// A locked data directory and its opened log.
struct Opened<Log = RaftLog> {
    log: Log,
    times: Arc<Histograms>,
    /// Last, so that a start that is given up unlocks the directory only once all else is closed.
    dir: DataDir,
}

impl Opened<FoundLog> {
    /// Opens the directory and the log, and inspects the state if it is RocksDB's.
    fn open(options: &MemberOptions, seams: &Seams) -> Result<(Self, Option<Inspection>), Error> {
        let times = Arc::<Histograms>::default();
        let disk = Arc::clone(&seams.disk);
        let (cluster, member) = (options.cluster, options.id);
        restoring::check(&*disk, &options.data_dir)?;
        let mut dir = DataDir::of_member(&disk, options, !options.join)?;
        let identity = quorate_log::Identity { cluster, member };
        let path = options.wal_dir.clone().unwrap_or_else(|| dir.log());
        dir.check_log(&disk, &path)?;
        let with = quorate_log::Options { birth: seams.random.next_u64(), ..options.log };
        let disk =
            MeasuredDisk { disk, clock: Arc::clone(&seams.clock), times: Arc::clone(&times) };
        let log = FoundLog::open(Arc::new(disk), &path, identity, with)?;
        dir.record_log(&seams.disk)?;
        let path = dir.state();
        repair::finish(&path)?;
        let verified = log.state_bytes_to_verify(VERIFIED_AT_START);
        let found = options.platform.is_none().then(|| RocksDb::inspect(&path, verified));
        let found = found.transpose().map_err(|source| Error::State { path, source })?;
        Ok((Self { log, times, dir }, found))
    }
}

impl Opened {
    /// Opens the state, or a new one in its place.
    fn state(
        &self,
        options: &MemberOptions,
        clock: SharedClock,
        replacement: Option<Replacement>,
    ) -> Result<Arc<Mvcc>, Error> {
        let path = self.dir.state();
        if let Some(platform) = &options.platform {
            return open_state(&path, state_options(options), Some(&**platform));
        }
        if let Some(replacement) = &replacement {
            replacement.clear(&path)?;
        }
        let failed = |source| Error::State { path: path.clone(), source };
        let db = RocksDb::open(&path, rocks_options(options)).map_err(failed)?;
        let db = MeasuredState { db, clock, times: Arc::clone(&self.times) };
        let state = Mvcc::open(Arc::new(db), state_options(options)).map_err(failed)?;
        if let Some(fetched) = replacement.and_then(|replacement| replacement.fetched) {
            state.install(&fetched.dir()).map_err(failed)?;
        }
        Ok(state)
    }
}

/// The options that a member's state is opened with.
pub(crate) fn state_options(options: &MemberOptions) -> quorate_mvcc::Options {
    quorate_mvcc::Options {
        cluster: Some(options.cluster),
        machines: options.machines.clone(),
        compaction_step: 0,
        ..Default::default()
    }
}

/// Write buffers count against the quota, so they get a small part of it.
fn rocks_options(options: &MemberOptions) -> RocksOptions {
    let defaults = RocksOptions::default();
    let part = usize::try_from(options.quota_or_default().bytes / 16).unwrap_or(usize::MAX);
    let write_buffer_bytes = part.max(1024 * 1024).min(defaults.write_buffer_bytes);
    RocksOptions { write_buffer_bytes, ..defaults }
}

/// Opens the state in a directory.
pub(crate) fn open_state(
    path: &Path,
    options: quorate_mvcc::Options,
    platform: Option<&dyn Platform>,
) -> Result<Arc<Mvcc>, Error> {
    let failed = |source| Error::State { path: path.to_owned(), source };
    let db = match platform {
        Some(platform) => platform.state(path),
        None => RocksDb::open(path, RocksOptions::default()).map(|db| Arc::new(db) as _),
    };
    Mvcc::open(db.map_err(failed)?, options).map_err(failed)
}
