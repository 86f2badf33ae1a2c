//! Members and other instances in a simulated world. An address is the number of its host.

use crate::calls::Calls;
use crate::counter::Counter;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use quorate_embedded::FailoverStore;
use quorate_embedded::remote::{
    CallError, CallErrorKind, Lineage, Network, Registration, RemoteStore, Replies, Services,
    serve_store,
};
use quorate_log::{Identity, RaftLog};
use quorate_macros::async_impl;
use quorate_member::MemberStore;
use quorate_mvcc::{Machines, MemoryDb, Mvcc};
use quorate_raft::{
    CallError as RaftError, Method, Options, Parts, Peer, Retention, Timing, Transport,
};
use quorate_seams::sync::Mutex;
use quorate_seams::{Host, Seams, SimDisk, World, timeout};
use quorate_store::Store;
use quorate_types::{ClusterId, MemberId};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::{Notify, watch};

pub(crate) const LINEAGE: Lineage = Lineage::new(ClusterId(7), 1);
/// The host of the instance under test, which is also the last one.
pub(crate) const OWN: u64 = 9;

pub(crate) fn failover(remote: &Arc<RemoteStore>, seams: &Seams) -> Arc<FailoverStore> {
    let store = FailoverStore::new(seams.clone(), Duration::from_secs(20));
    store.set_remote(remote.clone(), remote.clone());
    store
}

/// Runs a test beside three voters, and returns the hash of everything that happened.
pub(crate) fn simulate(seed: u64, test: impl AsyncFnOnce(&Arc<Cluster>)) -> u64 {
    let world = World::new(seed);
    let cluster = Arc::new(Cluster {
        seams: Seams {
            clock: world.clock(Host::HARNESS),
            random: world.random("all"),
            disk: SimDisk::new().shared(),
        },
        scratch: tempfile::tempdir().unwrap(),
        services: (1..=OWN).map(|host| (host, Services::default())).collect(),
        members: Mutex::default(),
        cuts: Mutex::default(),
        healed: Notify::new(),
        messages: AtomicUsize::new(0),
        calls: Calls::default(),
        heartbeats: AtomicUsize::new(0),
        without_entries: watch::Sender::default(),
        counter: Arc::default(),
    });
    let run = async {
        for id in 1..=3 {
            cluster.start(id).await;
        }
        for id in 1..=3 {
            cluster.member(id).wait_ready(Duration::from_secs(60)).await.unwrap();
        }
        timeout(&*cluster.seams.clock, Duration::from_secs(300), test(&cluster))
            .await
            .expect("the test hangs");
        let members = std::mem::take(&mut *cluster.members.lock());
        for (member, _) in members.values() {
            member.stop().await;
        }
    };
    world.block_on(run).unwrap();
    assert!(world.control().take_panics().is_empty());
    world.event_hash()
}

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) seams: Seams,
    scratch: TempDir,
    services: BTreeMap<u64, Services>,
    members: Mutex<BTreeMap<u64, (MemberStore, Registration)>>,
    /// The directions in which messages are held back.
    cuts: Mutex<BTreeSet<(u64, u64)>>,
    /// Wakes the held messages in a fixed order. A watch channel would wake them in random order.
    healed: Notify,
    /// How many messages [`OWN`] has sent and received.
    pub(crate) messages: AtomicUsize,
    pub(crate) calls: Calls,
    /// How many heartbeats the members have sent.
    pub(crate) heartbeats: AtomicUsize,
    /// The members for which entries are held back, while heartbeats arrive.
    pub(crate) without_entries: watch::Sender<BTreeSet<u64>>,
    /// A machine that all members have.
    pub(crate) counter: Arc<Counter>,
}

impl Cluster {
    /// Starts a member. The first three form the cluster.
    pub(crate) async fn start(self: &Arc<Self>, id: u64) {
        let options = Options {
            cluster: LINEAGE.cluster,
            id: MemberId(id),
            peers: (1..=id.max(3)).map(|id| (MemberId(id), id.to_string())).collect(),
            form: id <= 3,
            timing: Timing::default(),
            request_timeout: Timing::default().request_timeout(),
            snapshot_after: 10_000,
            keep_entries: 10_000,
            retention: Retention::default(),
            scratch: self.scratch.path().join(id.to_string()),
        };
        let identity = Identity { cluster: options.cluster, member: options.id };
        let log = quorate_log::Options { segment_bytes: 1 << 20, ..Default::default() };
        let machines = Machines::default().with(self.counter.clone());
        let state = quorate_mvcc::Options { machines, ..Default::default() };
        let parts = Parts {
            log: RaftLog::open(SimDisk::new().shared(), Path::new("/log"), identity, log).unwrap(),
            state: Mvcc::open(Arc::new(MemoryDb::new()), state).unwrap(),
            transport: self.end(id),
            seams: self.seams.clone(),
        };
        let member = MemberStore::start(options, parts).await.unwrap();
        let serving = serve_store(&*self.end(id), member.clone(), LINEAGE, &self.seams);
        self.members.lock().insert(id, (member, serving));
    }

    pub(crate) fn member(&self, id: u64) -> MemberStore {
        self.members.lock()[&id].0.clone()
    }

    pub(crate) fn remote(
        self: &Arc<Self>,
        host: u64,
        lineage: Lineage,
        seed: u64,
    ) -> Arc<RemoteStore> {
        RemoteStore::start(
            self.end(host),
            lineage,
            vec![seed.to_string()],
            Duration::from_secs(1),
            &self.seams,
        )
    }

    /// The handle of [`OWN`] once it has found all voters, and their leader.
    pub(crate) async fn connect(self: &Arc<Self>) -> (Arc<FailoverStore>, u64) {
        let store = failover(&self.remote(OWN, LINEAGE, 1), &self.seams);
        self.sleep(1).await;
        let leader = store.status().leader.unwrap();
        (store, leader.0)
    }

    pub(crate) fn cut(&self, from: u64, to: u64) {
        self.cuts.lock().insert((from, to));
    }

    pub(crate) fn isolate(&self, host: u64) {
        for other in 1..=OWN {
            self.cut(host, other);
            self.cut(other, host);
        }
    }

    pub(crate) fn heal(&self) {
        self.cuts.lock().clear();
        self.healed.notify_waiters();
    }

    pub(crate) async fn sleep(&self, seconds: u64) {
        self.seams.clock.sleep(Duration::from_secs(seconds)).await;
    }

    fn end(self: &Arc<Self>, host: u64) -> Arc<End> {
        Arc::new(End { cluster: Arc::clone(self), host })
    }

    async fn carry<T>(self: Arc<Self>, from: u64, to: u64, message: T) -> T {
        self.messages.fetch_add(usize::from(from == OWN || to == OWN), Ordering::Relaxed);
        self.seams.clock.sleep(Duration::from_millis(1)).await;
        while self.cuts.lock().contains(&(from, to)) {
            self.healed.notified().await;
        }
        message
    }

    fn carry_all<T: Send + 'static>(
        self: &Arc<Self>,
        from: u64,
        to: u64,
        messages: BoxStream<'static, T>,
    ) -> BoxStream<'static, T> {
        let cluster = Arc::clone(self);
        messages.then(move |message| Arc::clone(&cluster).carry(from, to, message)).boxed()
    }
}

/// One host's end of the network.
#[derive(Debug)]
struct End {
    cluster: Arc<Cluster>,
    host: u64,
}

impl Network for End {
    fn call(&self, address: &str, service: &str, request: Bytes) -> Replies {
        let to = address.parse().unwrap();
        let services = self.cluster.services[&to].clone();
        let missing = CallError::new(CallErrorKind::NoService, address, service);
        let service = service.to_owned();
        let rewrite = self.cluster.calls.record(to, &request);
        let replies = Arc::clone(&self.cluster).carry(self.host, to, request).map(move |request| {
            match services.dispatch(&service, request) {
                Some(replies) => replies.map(rewrite).map(Ok).boxed(),
                None => stream::iter([Err(missing)]).boxed(),
            }
        });
        self.cluster.carry_all(to, self.host, replies.flatten_stream().boxed())
    }

    fn services(&self) -> &Services {
        &self.cluster.services[&self.host]
    }
}

impl End {
    fn peer(&self, to: &Peer) -> Result<Arc<dyn quorate_raft::Inbound>, RaftError> {
        let service = self.cluster.members.lock().get(&to.id.0).map(|(member, _)| member.service());
        service
            .ok_or_else(|| RaftError::NotSent { peer: to.to_string(), reason: "it is down".into() })
    }
}

fn lost(reason: String) -> RaftError {
    RaftError::Lost { peer: "a member".into(), reason }
}

#[async_impl]
impl Transport for End {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, RaftError> {
        self.cluster.heartbeats.fetch_add(usize::from(method == Method::Append), Ordering::Relaxed);
        let call = async {
            let body = Arc::clone(&self.cluster).carry(self.host, to.id.0, body).await;
            let peer = self.peer(to)?;
            let reply = peer.call(method, body).await;
            Arc::clone(&self.cluster).carry(to.id.0, self.host, reply).await.map_err(lost)
        };
        timeout(&*self.cluster.seams.clock, limit, call)
            .await
            .ok_or_else(|| lost("timed out".into()))?
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, RaftError>>, RaftError> {
        let held = self.cluster.without_entries.subscribe();
        let id = to.id.0;
        let requests = requests.then(move |request| {
            let mut held = held.clone();
            async move {
                held.wait_for(|held| !held.contains(&id)).await.unwrap();
                request
            }
        });
        let requests = requests.boxed();
        let replies = self.peer(to)?.append(self.cluster.carry_all(self.host, to.id.0, requests));
        Ok(self
            .cluster
            .carry_all(to.id.0, self.host, replies)
            .map(|reply| reply.map_err(lost))
            .boxed())
    }

    async fn snapshot(&self, _: &Peer, _: BoxStream<'static, Bytes>) -> Result<Bytes, RaftError> {
        panic!("the logs are never purged")
    }
}
