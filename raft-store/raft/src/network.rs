//! openraft's network over [`Transport`]. Time limits come from [`crate::peers`], not from openraft.
//!
//! Replies are recorded as evidence for the detection of rolled back disks ([`crate::network::rollback`]).

pub(crate) mod candidacy;
pub(crate) mod commit_delay;
pub(crate) mod hello;
pub(crate) mod inquiry;
pub(crate) mod outages;
pub(crate) mod replication;
pub(crate) mod rollback;

use crate::node::Snapshot;
use crate::node::log_store::from_log;
use crate::node::state_machine::SnapshotData;
use crate::peers::Peers;
use crate::snapshot::{FRAME, OutgoingSnapshot, Snapshots};
use crate::span;
use crate::transport::{CallError, Lane, Method, Peer, Transport};
use crate::types::{LogProgress, Node, TypeConfig, Vote, is_transfer};
use crate::wire::{self, Envelope};
use bytes::Bytes;
use candidacy::Candidacy;
use commit_delay::{Forwarded, merge_commits};
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, future::BoxFuture};
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use outages::Outages;
use quorate_log::RaftLog;
use quorate_seams::sync::Mutex;
use quorate_seams::{Detached, Moment, bug, sleep_until, spawn_detached};
use quorate_types::MemberId;
use replication::replicate;
use rollback::RollbackDetector;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// Limit of unanswered [`Link::assert_leadership`] calls to one member.
const OPEN_HEARTBEATS: usize = 256;
/// Bytes that a slow disk reads in a second.
const DISK_BYTES: u64 = 16 << 20;

/// What the clients for other members share.
#[derive(Debug)]
pub(crate) struct Network {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) snapshots: Snapshots,
    pub(crate) rollback: Arc<RollbackDetector>,
    pub(crate) outages: Outages,
    pub(crate) candidacy: Candidacy,
    pub(crate) forwarded: Forwarded,
    /// This member's log; only for reading.
    pub(crate) log: RaftLog,
    /// The entries before this index must be purged now; set by [`crate::consensus::retention`].
    pub(crate) overdue: AtomicU64,
    pub(crate) open_heartbeats: Mutex<BTreeMap<u64, Arc<Semaphore>>>,
    /// Ends the calls in flight, which openraft would await even after its shutdown.
    pub(crate) is_stopped: watch::Sender<bool>,
}

impl Network {
    pub(crate) fn link(self: &Arc<Self>, target: u64, node: &Node, lane: Lane) -> Link {
        Link {
            network: Arc::clone(self),
            target,
            node: node.clone(),
            lane,
            min_time_limit: Duration::ZERO,
        }
    }

    /// Waits until this member stops.
    pub(crate) async fn stopped(&self) -> String {
        drop(self.is_stopped.subscribe().wait_for(|it| *it).await);
        "this member has stopped".to_owned()
    }
}

impl RaftNetworkFactory<TypeConfig> for Arc<Network> {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &Node) -> Link {
        self.link(target, node, Lane::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Node) -> Link {
        self.link(target, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Node) -> Link {
        self.link(target, node, Lane::Snapshot)
    }
}

/// The client for one member on one lane.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) network: Arc<Network>,
    target: u64,
    /// Every message is meant for the log with this node's incarnation alone. openraft replaces the
    /// link when the node changes.
    node: Node,
    lane: Lane,
    /// The least time that a call may take, whatever the round trip is.
    min_time_limit: Duration,
}

pub(crate) type Rpc<T> = Result<T, RPCError<TypeConfig>>;

/// A member that has accepted a heartbeat.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Follower {
    pub(crate) id: u64,
    /// See [`crate::leader_lease`].
    pub(crate) has_promised: bool,
}

impl Link {
    pub(crate) fn peer(&self, lane: Lane) -> Peer {
        Peer { id: MemberId(self.target), addr: self.node.addr.clone(), lane }
    }

    pub(crate) fn record_failure(&self) {
        self.network.peers.fitness.record_replication_failure(self.target);
    }

    pub(crate) fn lost(&self, reason: String) -> CallError {
        CallError::Lost { peer: self.peer(self.lane).to_string(), reason }
    }

    async fn call(&self, method: Method, body: Bytes) -> Rpc<Bytes> {
        let Network { transport, peers, .. } = &*self.network;
        let peer = self.peer(Lane::Control);
        let limit = match method == Method::Append && bug("raft-gives-up-on-late-heartbeats") {
            true => peers.timing().heartbeat * 3 / 4,
            false => peers.time_limit(peer.id).max(self.min_time_limit),
        };
        tokio::select! {
            biased;
            reason = self.network.stopped() => Err(rpc_error(&self.lost(reason))),
            reply = transport.call(&peer, method, body, limit) => self.noted(Lane::Control, reply),
        }
    }

    /// Passes on the outcome of a call, and logs an outage now and then.
    fn noted<T>(&self, lane: Lane, outcome: Result<T, CallError>) -> Rpc<T> {
        let outages = &self.network.outages;
        let error = match outcome {
            Ok(reply) => {
                outages.end(self.target, lane);
                return Ok(reply);
            }
            Err(error) => error,
        };
        if let Some(lasted) = outages.failure(self.target, lane, Moment::now()) {
            let member = self.node.label(self.target);
            let what = if lane == Lane::Snapshot { "snapshots for" } else { "calls to" };
            outages::log(&format!("{what} member {member}"), lasted, &error);
        }
        Err(rpc_error(&error))
    }

    pub(crate) fn encode_append(&self, request: &AppendEntriesRequest<TypeConfig>) -> Bytes {
        let log = &self.network.log;
        let envelope = Envelope {
            incarnation: self.node.incarnation,
            sender: log.incarnation(),
            durable: log.durable().map(from_log),
            seen: self.network.rollback.seen(self.target, self.node.incarnation),
        };
        wire::encode_append(request, &envelope)
    }

    /// Decodes and records the reply to an append request with this vote.
    pub(crate) fn append_reply(&self, vote: Vote, reply: Bytes) -> Rpc<AppendResult<TypeConfig>> {
        let reply = wire::decode_append_reply(reply).map_err(|error| wire_error(&error))?;
        if !matches!(reply, Err(AppendError::HigherVote(_))) {
            self.network.peers.record_following(MemberId(self.target));
        }
        if let Ok(last @ Some(_)) = reply {
            let progress = LogProgress { term: vote.leader_id.term, last };
            self.network.rollback.record(self.target, self.node.incarnation, progress);
        }
        Ok(reply)
    }

    async fn append_alone(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Rpc<AppendResult<TypeConfig>> {
        Ok(self.append_for_promise(request).await?.0)
    }

    /// Also returns whether the member has made the promise of [`crate::leader_lease`].
    async fn append_for_promise(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Rpc<(AppendResult<TypeConfig>, bool)> {
        let sent = Moment::now();
        let reply = self.call(Method::Append, self.encode_append(&request)).await?;
        let has_promised = wire::promise::is_in(reply.clone());
        let report = wire::fitness::decode_report(reply.clone()).map_err(|it| wire_error(&it))?;
        self.network.peers.fitness.record_report(self.target, sent, report);
        Ok((self.append_reply(request.vote, reply)?, has_promised))
    }

    /// Sends openraft's heartbeat. It has only one in flight, so others fill the time until the
    /// reply: the follower hears from its leader in every interval, however long the way is.
    async fn heartbeat(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Rpc<AppendResult<TypeConfig>> {
        let (peers, vote, sent) = (&self.network.peers, request.vote, Moment::now());
        let mut reply = pin!(self.append_alone(request));
        let reply = loop {
            tokio::select! {
                biased;
                reply = &mut reply => break reply?,
                () = sleep_until(Moment::now() + peers.timing().heartbeat) => {
                    drop(self.clone().assert_leadership(vote));
                }
            }
        };
        peers.record(MemberId(self.target), Some(Moment::now() - sent));
        Ok(reply)
    }

    /// Sends a heartbeat that says nothing about the log, unless too many are unanswered. The task
    /// returns the member if it knows of no newer leader. It is never cancelled, because HTTP/2
    /// closes a connection on which many calls are.
    pub(crate) fn assert_leadership(mut self, vote: Vote) -> Option<Detached<Option<Follower>>> {
        // When a link slows down, late answers keep the leader in office until that is measured.
        self.min_time_limit = 2 * self.network.peers.timing().election_max;
        let room = || Arc::new(Semaphore::new(OPEN_HEARTBEATS));
        let open =
            Arc::clone(self.network.open_heartbeats.lock().entry(self.target).or_insert_with(room));
        let permit = open.try_acquire_owned().ok()?;
        let request = AppendEntriesRequest {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        Some(spawn_detached(async move {
            let _permit = permit;
            let (reply, has_promised) = self.append_for_promise(request).await.ok()?;
            reply.is_ok().then_some(Follower { id: self.target, has_promised })
        }))
    }

    /// Sends the parts of a snapshot that the receiver does not have.
    async fn send_snapshot(&self, outgoing: OutgoingSnapshot) -> Result<Bytes, CallError> {
        let Network { transport, snapshots, peers, .. } = &*self.network;
        let peer = self.peer(self.lane);
        let offer = wire::encode_offer(outgoing.files());
        // The receiver flushes and reads its own state before it answers.
        let bytes: u64 = outgoing.files().iter().map(|file| file.length).sum();
        let limit = peers.time_limit(peer.id) + Duration::from_secs(5 + bytes / DISK_BYTES);
        let held = transport.call(&peer, Method::OfferSnapshot, offer, limit).await?;
        let held = wire::decode_held(held).unwrap_or_default();
        // Only now: openraft tries again and again while the receiver is down.
        let outgoing = snapshots.verify(outgoing).await.map_err(|error| CallError::NotSent {
            peer: peer.to_string(),
            reason: error.to_string(),
        })?;
        let moved = Arc::new(AtomicBool::new(false));
        let moves = Arc::clone(&moved);
        let frames = outgoing.without(&held).frames(&snapshots.traffic);
        let frames = frames.inspect(move |_| moves.store(true, Ordering::Relaxed));
        let mut reply = transport.snapshot(&peer, frames.boxed());
        loop {
            tokio::select! {
                biased;
                reply = &mut reply => return reply,
                () = sleep_until(Moment::now() + FRAME) => {}
            }
            if !moved.swap(false, Ordering::Relaxed) {
                return Err(self.lost(format!("the snapshot has made no progress for {FRAME:?}")));
            }
        }
    }
}

pub(crate) fn rpc_error(error: &CallError) -> RPCError<TypeConfig> {
    match error {
        CallError::Lost { .. } => RPCError::Network(NetworkError::new(error)),
        _ => RPCError::Unreachable(Unreachable::new(error)),
    }
}

fn wire_error(error: &wire::WireError) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(error))
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<AppendResult<TypeConfig>> {
        self.append_alone(request).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let link = &*self;
        if link.lane == Lane::Control {
            let replies = input.then(move |request| link.heartbeat(request));
            return std::future::ready(Ok(replies.boxed())).boxed();
        }
        replicate(link, merge_commits(link.clone(), input.boxed())).boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        self.network.peers.lease.release_vote(is_transfer(&request)).await;
        let incarnation = self.node.incarnation;
        let body = wire::encode_vote_request(&request, incarnation);
        let reply = self.call(Method::Vote, body).await?;
        let reply = wire::decode_vote_reply(reply).map_err(|error| wire_error(&error))?;
        if reply.vote_granted {
            let voted = LogProgress { term: request.vote.leader_id.term, last: None };
            self.network.rollback.record(self.target, incarnation, voted);
        }
        Ok(reply)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let body = wire::encode_vote_request(&request, self.node.incarnation);
        self.network.candidacy.begin(request, self.network.peers.distance());
        let reply = self.call(Method::PreVote, body).await?;
        wire::decode_vote_reply(reply).map_err(|error| wire_error(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let SnapshotData::Live(state) = snapshot.snapshot else {
            let reason = NetworkError::from_string("only the live state is ever sent");
            return Err(StreamingError::Network(reason));
        };
        let span = span::send_snapshot(MemberId(self.target));
        let sent = async {
            let _in_flight = self.network.peers.fitness.begin_snapshot(self.target);
            let copied = self.network.snapshots.copy(state, vote, self.node.incarnation).await;
            let outgoing = copied.map_err(|error| Unreachable::new(&error))?;
            let reply = tokio::select! {
                biased;
                reply = self.send_snapshot(outgoing) => self.noted(Lane::Snapshot, reply)?,
                closed = cancel => return Err(StreamingError::Closed(closed)),
            };
            let vote = wire::decode_vote(reply).map_err(|error| wire_error(&error))?;
            self.network.snapshots.traffic.sent();
            Ok(SnapshotResponse::new(vote))
        };
        span::end(span, sent.await)
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<TypeConfig>> {
        self.network.peers.lease.end_for_transfer(request.from_leader().leader_id.term);
        let body = wire::encode_transfer(&request);
        let reply = self.call(Method::TransferLeader, body).await?;
        wire::decode_transfer_reply(reply).map_err(|error| wire_error(&error))
    }
}
