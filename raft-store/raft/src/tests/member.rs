//! A member in the simulated world, with a database and a transport supplied by the test.

use crate::consensus::{Consensus, Parts};
use crate::error::Error;
use crate::options::{Options, Retention, Timing};
use crate::transport::{CallError, Inbound, Method, Peer, Transport};
use crate::types::{TypeConfig, Vote};
use crate::wire::{self, Envelope, HelloResponse};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use openraft::raft::AppendEntriesRequest;
use quorate_log::{Identity, RaftLog};
use quorate_mvcc::{MemoryDb, Mvcc, StateDb};
use quorate_seams::{Clock, Host, ManualClock, Seams, SharedClock, SimDisk, World};
use quorate_types::{ClusterId, MemberId};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The transport of a member without peers.
#[derive(Debug)]
pub(crate) struct NoPeers;

#[quorate_macros::async_impl]
impl UnaryTransport for NoPeers {
    async fn unary(&self, _: &Peer, _: Method, _: Duration) -> Result<Bytes, CallError> {
        panic!("there is nobody to call")
    }
}

/// A transport for a member that must replicate to nobody.
#[async_trait]
pub(crate) trait UnaryTransport: std::fmt::Debug + Send + Sync + 'static {
    async fn unary(&self, to: &Peer, method: Method, limit: Duration) -> Result<Bytes, CallError>;
}

#[async_trait]
impl<T: UnaryTransport> Transport for T {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        _: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        self.unary(to, method, limit).await
    }

    async fn append(
        &self,
        _: &Peer,
        _: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        panic!("there is nobody to append to")
    }

    async fn snapshot(&self, _: &Peer, _: BoxStream<'static, Bytes>) -> Result<Bytes, CallError> {
        panic!("there is nobody to send to")
    }
}

/// The options of member 1 of a cluster of this size.
pub(crate) fn options_of(members: u64, scratch: &Path) -> Options {
    Options {
        cluster: ClusterId(7),
        id: MemberId(1),
        peers: (1..=members).map(|id| (MemberId(id), format!("m{id}"))).collect(),
        form: true,
        timing: Timing::default(),
        request_timeout: Duration::from_secs(5),
        snapshot_after: 1000,
        keep_entries: 1000,
        retention: Retention::default(),
        scratch: scratch.to_owned(),
    }
}

/// A simulated world, and the scratch directory of its members.
pub(crate) struct Stage {
    world: World,
    pub(crate) scratch: tempfile::TempDir,
}

/// Runs a test in a new world, which must not get stuck.
pub(crate) fn simulate(seed: u64, test: impl AsyncFnOnce(&Stage)) {
    let stage = Stage { world: World::new(seed), scratch: tempfile::tempdir().unwrap() };
    assert_eq!(stage.world.block_on(test(&stage)), Ok(()));
}

impl Stage {
    pub(crate) fn clock(&self) -> SharedClock {
        self.world.clock(Host::HARNESS)
    }

    /// Starts member 1 of a new cluster of this size.
    pub(crate) async fn first_of(&self, members: u64, transport: impl Transport) -> Consensus {
        self.start(options_of(members, self.scratch.path()), MemoryDb::new(), transport).await.0
    }

    /// Starts a member with these options; also returns its log.
    pub(crate) async fn start(
        &self,
        options: Options,
        db: impl StateDb,
        transport: impl Transport,
    ) -> (Consensus, RaftLog) {
        let disk = SimDisk::new().shared();
        let identity = Identity { cluster: options.cluster, member: options.id };
        let log = RaftLog::open(disk, Path::new("/log"), identity, Default::default()).unwrap();
        self.start_with(options, log, db, transport).await
    }

    /// Starts a member with a log that it may have used before.
    pub(crate) async fn start_with(
        &self,
        options: Options,
        log: RaftLog,
        db: impl StateDb,
        transport: impl Transport,
    ) -> (Consensus, RaftLog) {
        (self.try_start(options, log.clone(), db, transport).await.unwrap(), log)
    }

    /// The same for a start that may be refused.
    pub(crate) async fn try_start(
        &self,
        options: Options,
        log: RaftLog,
        db: impl StateDb,
        transport: impl Transport,
    ) -> Result<Consensus, Error> {
        let disk = SimDisk::new().shared();
        let state = Mvcc::open(Arc::new(db), quorate_mvcc::Options::default()).unwrap();
        let seams = Seams { clock: self.clock(), random: self.world.random("member"), disk };
        let parts = Parts { log, state, transport: Arc::new(transport), seams };
        Consensus::start(options, parts).await
    }

    /// Makes a member follow another one, once it knows the incarnation of that one's log.
    pub(crate) async fn follow(&self, leader: MemberId, consensus: &Consensus) {
        while !consensus.recognises(leader) {
            self.clock().sleep(Duration::from_millis(1)).await;
        }
        let heartbeat = heartbeat(5, leader.0, &Envelope::default());
        consensus.call(Method::Append, heartbeat).await.unwrap();
        let mut known = consensus.leadership();
        known.wait_for(|view| view.leader == Some(leader)).await.unwrap();
    }
}

/// The answer to [`Method::Hello`] of a running member whose log is empty and has this incarnation.
pub(crate) fn hello_answer(incarnation: u64) -> Bytes {
    let answer = wire::encode_hello_response(&HelloResponse::new(incarnation, false, None));
    let now = ManualClock::new().wall();
    wire::fitness::complete_hello(&answer, Bytes::new(), now).unwrap()
}

/// A request of a leader without entries.
pub(crate) fn heartbeat(term: u64, leader: u64, envelope: &Envelope) -> Bytes {
    let request = AppendEntriesRequest::<TypeConfig> {
        vote: Vote::new_committed(term, leader),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    wire::encode_append(&request, envelope)
}
