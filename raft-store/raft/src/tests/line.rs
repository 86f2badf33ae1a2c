//! Three members in the simulated world, and the lines between them.

use super::member::{Stage, options_of};
use crate::{CallError, Consensus, Inbound, Method, Options, Peer, Retention, Timing, Transport};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::pending;
use futures::stream::BoxStream;
use quorate_log::RaftLog;
use quorate_mvcc::{Command, MemoryDb};
use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, SharedClock, sleep_until, timeout};
use quorate_store::Txn;
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

pub(super) const LOG_BYTES: u64 = 64 * 1024;

pub(super) async fn connect(stage: &Stage, round_trip: Duration, timing: Timing) -> Arc<Cluster> {
    let cluster = Arc::new(Cluster { round_trip, ..Cluster::default() });
    for id in [3, 2, 1] {
        let options = Options {
            id: MemberId(id),
            timing,
            retention: Retention { snapshot_bytes: LOG_BYTES, keep_bytes: LOG_BYTES },
            ..options_of(3, &stage.scratch.path().join(id.to_string()))
        };
        let line = Line(id, cluster.clone(), stage.clock());
        let started = stage.start(options, MemoryDb::new(), line).await;
        cluster.members.lock().insert(id, started);
    }
    cluster
}

#[derive(Debug, Default)]
pub(super) struct Cluster {
    pub(super) members: Mutex<BTreeMap<u64, (Consensus, RaftLog)>>,
    /// Messages from and to this member vanish without an error.
    pub(super) cut_off: AtomicU64,
    /// What each message takes in addition.
    pub(super) congestion: Mutex<Duration>,
    /// How many requests the streams of appends have carried.
    pub(super) appends: AtomicU64,
    round_trip: Duration,
}

impl Cluster {
    pub(super) fn member(&self, id: u64) -> Consensus {
        self.members.lock()[&id].0.clone()
    }

    /// Stops a member, and starts it again with its log.
    pub(super) async fn restart(self: &Arc<Self>, stage: &Stage, id: u64) {
        let (member, log) = self.members.lock()[&id].clone();
        member.shutdown().await;
        let options = member.inner.node.options.clone();
        let line = Line(id, Arc::clone(self), stage.clock());
        let started = stage.start_with(options, log, MemoryDb::new(), line).await;
        self.members.lock().insert(id, started);
    }

    async fn carry<T>(self: Arc<Self>, ends: [u64; 2], message: T) -> T {
        if ends.contains(&self.cut_off.load(Relaxed)) {
            pending::<()>().await;
        }
        let congestion = *self.congestion.lock();
        sleep(self.round_trip / 2 + congestion).await;
        message
    }

    pub(super) async fn put(&self, at: u64, bytes: usize) {
        let put = Command::Txn(Txn::put("k", vec![7; bytes])).encode().unwrap();
        self.member(at).propose(put).await.unwrap();
    }
}

pub(super) async fn sleep(time: Duration) {
    sleep_until(Moment::now() + time).await;
}

#[derive(Debug)]
struct Line(u64, Arc<Cluster>, SharedClock);

impl Line {
    fn delayed<T: Send + 'static>(
        &self,
        to: &Peer,
        messages: BoxStream<'static, T>,
    ) -> BoxStream<'static, T> {
        let (cluster, ends) = (self.1.clone(), [self.0, to.id.0]);
        messages.map(move |it| cluster.clone().carry(ends, it)).buffered(1024).boxed()
    }
}

fn lost(reason: String) -> CallError {
    CallError::Lost { peer: String::new(), reason }
}

#[quorate_macros::async_impl]
impl Transport for Line {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let ends = [self.0, to.id.0];
        let call = async {
            let body = self.1.clone().carry(ends, body).await;
            let reply = self.1.member(to.id.0).call(method, body).await;
            self.1.clone().carry(ends, reply).await
        };
        timeout(&*self.2, limit, call).await.unwrap_or_else(|| Err("late".into())).map_err(lost)
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        let cluster = Arc::clone(&self.1);
        let count = move |_: &Bytes| {
            cluster.appends.fetch_add(1, Relaxed);
        };
        let requests = requests.inspect(count).boxed();
        let replies = self.1.member(to.id.0).append(self.delayed(to, requests));
        Ok(self.delayed(to, replies).map(|reply| reply.map_err(lost)).boxed())
    }

    async fn snapshot(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError> {
        let frames = self.delayed(to, frames).map(Ok).boxed();
        self.1.member(to.id.0).snapshot(frames).await.map_err(lost)
    }
}
