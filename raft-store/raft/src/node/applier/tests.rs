use super::*;
use crate::tests::member::{NoPeers, options_of, simulate};
use bytes::Bytes;
use futures::FutureExt;
use quorate_log::Identity;
use quorate_mvcc::db::{self, SharedView, View};
use quorate_mvcc::{
    Command, Machine, MachineEffects, MachineError, MachineView, Machines, MemoryDb, Options,
    StateDb,
};
use quorate_seams::SimDisk;
use quorate_seams::sync::Mutex;
use quorate_store::{Op, RangeRequest, Txn};
use quorate_types::{ClusterId, MemberId, Revision};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

/// A database whose disk fails once when asked to, or that has a write backlog.
#[derive(Debug, Default)]
struct FaultyDb {
    db: MemoryDb,
    broken: Arc<AtomicBool>,
    panics: Arc<AtomicBool>,
    /// While it is set, writes block until the test releases them.
    is_behind: Arc<AtomicBool>,
    go_on: Option<Mutex<Receiver<()>>>,
}

impl StateDb for FaultyDb {
    fn write(&self, batch: &db::Batch) -> Result<(), Error> {
        assert!(!self.panics.load(Ordering::Relaxed), "a bug in the database");
        if self.broken.swap(false, Ordering::Relaxed) {
            return Err(Error::Database { operation: "write", reason: "the disk broke".into() });
        }
        if self.is_behind.load(Ordering::Relaxed) {
            self.go_on.as_ref().unwrap().lock().recv().unwrap();
        }
        self.db.write(batch)
    }

    fn is_held_up(&self) -> bool {
        self.is_behind.load(Ordering::Relaxed)
    }

    fn view(&self) -> SharedView {
        self.db.view()
    }

    fn flush(&self) -> Result<(), Error> {
        self.db.flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<(), Error> {
        self.db.checkpoint(dir)
    }

    fn replace(
        &self,
        dir: &Path,
        accept: &mut dyn FnMut(&dyn View) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.db.replace(dir, accept)
    }

    fn size(&self) -> Result<u64, Error> {
        self.db.size()
    }

    fn defragment(&self) -> Result<(), Error> {
        self.db.defragment()
    }
}

fn applier(db: impl StateDb, options: Options) -> Applier {
    Applier::new(StateHandle::new(Mvcc::open(Arc::new(db), options).unwrap()).0)
}

/// A database without a backlog yet, the switch that gives it one, and the channel that releases
/// one write at a time.
fn behind() -> (FaultyDb, Arc<AtomicBool>, Sender<()>) {
    let (let_go, go_on) = channel();
    let db = FaultyDb { go_on: Some(Mutex::new(go_on)), ..FaultyDb::default() };
    let is_behind = Arc::clone(&db.is_behind);
    (db, is_behind, let_go)
}

/// A batch of one entry that counts as this many bytes.
fn batch(index: u64, command: &Command, bytes: usize) -> Batch {
    let kind = EntryKind::Command(command.encode().unwrap());
    let entries = vec![ApplyEntry { index: LogIndex(index), term: Term(1), kind }];
    Batch { entries, responders: vec![None], bytes }
}

fn put() -> Command {
    Command::Txn(Txn::put("k", "v"))
}

/// A log whose entries up to this index are committed.
fn committed(index: u64) -> RaftLog {
    let identity = Identity { cluster: ClusterId(7), member: MemberId(1) };
    let (disk, options) = (SimDisk::new().shared(), quorate_log::Options::default());
    let log = RaftLog::open(disk, Path::new("/log"), identity, options).unwrap();
    let last = quorate_log::LogId { term: Term(1), index: LogIndex(index) };
    log.save_committed(Some(last)).unwrap();
    log
}

/// With a single runtime thread, a blocked write would deadlock the test.
#[tokio::test]
async fn a_write_stall_does_not_block_the_runtime() {
    let (db, is_behind, let_go) = behind();
    let mut applier = applier(db, Options::default());
    is_behind.store(true, Ordering::Relaxed);
    let others = async { let_go.send(()).unwrap() };
    let (applied, ()) = futures::join!(applier.apply_batch(batch(1, &put(), 0)), others);
    applied.unwrap();
    assert_eq!(*applier.applied.borrow(), Some(LogIndex(1)));
}

/// An application's state machine that waits for the test.
#[derive(Debug)]
struct SlowMachine(Mutex<Receiver<()>>);

impl Machine for SlowMachine {
    fn name(&self) -> &str {
        "slow"
    }

    fn apply(&self, _: &MachineView<'_>, _: Bytes) -> Result<MachineEffects, MachineError> {
        self.0.lock().recv().unwrap();
        Ok(MachineEffects::default())
    }
}

/// With a single runtime thread, a command that ran inline would deadlock the test.
#[tokio::test]
async fn a_small_but_slow_command_does_not_block_the_runtime() {
    let (let_go, go_on) = channel();
    let machines = Machines::default().with(Arc::new(SlowMachine(Mutex::new(go_on))));
    let mut applier = applier(MemoryDb::new(), Options { machines, ..Options::default() });
    let command = Command::Custom { machine: "slow".to_owned(), body: Bytes::new() };
    let heartbeats = async { let_go.send(()).unwrap() };
    let (applied, ()) = futures::join!(applier.apply_batch(batch(1, &command, 0)), heartbeats);
    applied.unwrap();
}

/// An application's state machine that releases two writes of the database: that of its own batch
/// and the one before.
#[derive(Debug)]
struct ReleasingMachine(Sender<()>);

impl Machine for ReleasingMachine {
    fn name(&self) -> &str {
        "lets-go"
    }

    fn apply(&self, state: &MachineView<'_>, _: Bytes) -> Result<MachineEffects, MachineError> {
        let found = state.get(b"k")?.map(|kv| kv.value);
        for _ in 0..2 {
            self.0.send(()).unwrap();
        }
        Ok(MachineEffects::default().op(Op::put("found", found.unwrap_or_default())))
    }
}

/// If the second batch were computed only after the first was written, the first would never be
/// released.
#[tokio::test]
async fn a_batch_is_computed_on_the_one_that_is_being_written() {
    let (db, is_behind, let_go) = behind();
    let machines = Machines::default().with(Arc::new(ReleasingMachine(let_go)));
    let mut applier = applier(db, Options { machines, ..Options::default() });
    applier.check_against(committed(2));
    is_behind.store(true, Ordering::Relaxed);
    applier.apply_batch(batch(1, &put(), INLINE_BYTES + 1)).await.unwrap();
    assert_eq!(*applier.applied.borrow(), None, "nobody hears of it before it is written");
    assert_eq!(applier.state.revision(), Revision(1));
    let command = Command::Custom { machine: "lets-go".to_owned(), body: Bytes::new() };
    applier.apply_batch(batch(2, &command, INLINE_BYTES + 1)).await.unwrap();
    assert_eq!(*applier.applied.borrow(), Some(LogIndex(2)));
    assert_eq!(applier.state.range(&RangeRequest::key("found")).unwrap().kvs[0].value, "v");
}

#[tokio::test]
async fn a_batch_computed_on_a_failed_one_is_never_written() {
    let db = FaultyDb::default();
    let broken = Arc::clone(&db.broken);
    let mut applier = applier(db, Options::default());
    applier.check_against(committed(2));
    broken.store(true, Ordering::Relaxed);
    applier.apply_batch(batch(1, &put(), INLINE_BYTES + 1)).await.unwrap();
    let failed = applier.apply_batch(batch(2, &put(), INLINE_BYTES + 1)).await.unwrap_err();
    assert!(failed.to_string().contains("the disk broke"), "{failed}");
    assert_eq!((applier.state.revision(), *applier.applied.borrow()), (Revision(1), None));
}

#[tokio::test]
async fn a_panic_leaves_a_reason() {
    let db = FaultyDb::default();
    let panics = Arc::clone(&db.panics);
    let mut applier = applier(db, Options::default());
    panics.store(true, Ordering::Relaxed);
    let applied = AssertUnwindSafe(applier.apply_batch(batch(1, &put(), 0))).catch_unwind();
    assert!(applied.await.is_err());
    let reason = applier.fault().get().cloned();
    assert_eq!(reason.as_deref(), Some("applying committed entries panicked"));
}

/// openraft's own message depends on the order of events: sometimes it only reports that the state
/// machine is gone.
#[test]
fn a_member_whose_state_fails_says_why() {
    let db = FaultyDb::default();
    let broken = Arc::clone(&db.broken);
    simulate(1, async |stage| {
        let (consensus, _) = stage.start(options_of(1, stage.scratch.path()), db, NoPeers).await;
        let put = || put().encode().unwrap();
        consensus.propose(put()).await.unwrap();
        broken.store(true, Ordering::Relaxed);
        consensus.propose(put()).await.unwrap_err();
        let error = consensus.ended().await.unwrap_err().to_string();
        let reason = "applying committed entries: state database failed to write: the disk broke";
        assert_eq!(error, format!("member 1 no longer takes part in consensus: {reason}"));
    });
}
