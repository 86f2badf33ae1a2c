//! openraft's network over [`Transport`].
//!
//! Replies are recorded as evidence for linearizable reads ([`crate::quorum_acks`]) and for the
//! detection of rolled back disks ([`crate::rollback`]).

use crate::address_book::AddressBook;
use crate::log_store::from_log;
use crate::outages::Outages;
use crate::quorum_acks::{QuorumAcks, SequenceNumber};
use crate::rollback::{LogProgress, RollbackDetector};
use crate::snapshot::{OutgoingSnapshot, Snapshots};
use crate::span;
use crate::state_machine::SnapshotData;
use crate::transport::{CallError, Lane, Method, Peer, Transport};
use crate::types::{LogId, Node, Snapshot, TypeConfig, Vote};
use crate::wire::{self, Envelope};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, future::BoxFuture};
use openraft::OptionalSend;
use openraft::error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError,
    StreamAppendResult, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use quorate_log::RaftLog;
use quorate_seams::{Moment, bug, sleep_until};
use quorate_types::MemberId;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Creates the clients for other members.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) addresses: Arc<AddressBook>,
    pub(crate) snapshots: Snapshots,
    pub(crate) rollback: Arc<RollbackDetector>,
    pub(crate) acks: Arc<QuorumAcks>,
    pub(crate) outages: Arc<Outages>,
    /// This member's log; only for reading.
    pub(crate) log: RaftLog,
    /// Time limit for a member's answer to the offer of a snapshot.
    pub(crate) offer_timeout: Duration,
}

/// An append request that was sent, with what is needed to record its reply.
struct PendingAppend {
    /// The incarnation of the log that it was sent to.
    incarnation: u64,
    vote: Vote,
    number: SequenceNumber,
}

impl Network {
    fn link(&self, target: u64, node: &Node, lane: Lane) -> Link {
        Link { network: self.clone(), target, node: node.clone(), lane }
    }

    /// Whether a request is empty because the entries that it should carry have been purged here.
    /// openraft sends whatever it finds of a range, possibly nothing, and may resume a range that
    /// it had given up: then it would send empty requests forever and never look at newer entries.
    fn is_purged(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        let next = request.prev_log_id.map_or(0, |prev| prev.index + 1);
        let purged = || self.log.state().purged.map(|id| id.index.0);
        request.entries.is_empty()
            && purged().is_some_and(|purged| next <= purged)
            && !bug("raft-sends-nothing-for-ever")
    }

    /// The metadata of an append request to a log with this incarnation.
    fn envelope(&self, incarnation: u64) -> Envelope {
        Envelope {
            incarnation,
            sender: self.log.incarnation(),
            durable: self.log.durable().map(from_log),
        }
    }

    /// Records the reply of a follower to an append request.
    fn record_reply(
        &self,
        target: u64,
        sent: &PendingAppend,
        reply: &StreamAppendResult<TypeConfig>,
    ) {
        if let Ok(last @ Some(_)) = reply {
            let progress = LogProgress { term: sent.vote.leader_id.term, last: *last };
            self.rollback.record(target, sent.incarnation, progress);
        }
        if !matches!(reply, Err(StreamAppendError::HigherVote(_))) {
            self.acks.record(target, sent.number);
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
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
#[derive(Debug)]
pub(crate) struct Link {
    network: Network,
    target: u64,
    /// The node at the time the link was created.
    node: Node,
    lane: Lane,
}

type Rpc<T> = Result<T, RPCError<TypeConfig>>;

impl Link {
    fn peer(&self, lane: Lane) -> Peer {
        let addr = self.network.addresses.get(self.target, &self.node).addr;
        Peer { id: MemberId(self.target), addr, lane }
    }

    /// The incarnation that the membership records for the member's log; every message is meant for
    /// that log alone.
    fn incarnation(&self) -> u64 {
        self.network.addresses.get(self.target, &self.node).incarnation
    }

    async fn call(&self, method: Method, body: Bytes, option: &RPCOption) -> Rpc<Bytes> {
        let peer = self.peer(Lane::Control);
        let call = self.network.transport.call(&peer, method, body, option.soft_ttl());
        self.noted(Lane::Control, call.await)
    }

    /// Passes on the outcome of a call, and logs an outage now and then.
    fn noted<T>(&self, lane: Lane, outcome: Result<T, CallError>) -> Rpc<T> {
        let Network { outages, addresses, .. } = &self.network;
        let error = match outcome {
            Ok(reply) => {
                outages.end(self.target, lane);
                return Ok(reply);
            }
            Err(error) => error,
        };
        if let Some(lasted) = outages.failure(self.target, lane, Moment::now()) {
            let member = addresses.get(self.target, &self.node).label(self.target);
            let what = if lane == Lane::Snapshot { "snapshots for" } else { "calls to" };
            tracing::warn!(
                "{what} member {member} have failed for {} s: {error}; if its data is lost, \
                 remove it (`member remove`) and let it join again",
                lasted.as_secs()
            );
        }
        Err(rpc_error(&error))
    }
}

impl Link {
    /// Sends the parts of a snapshot that the receiver does not have.
    async fn send_snapshot(&self, outgoing: OutgoingSnapshot) -> Result<Bytes, CallError> {
        let Network { transport, snapshots, offer_timeout, .. } = &self.network;
        let peer = self.peer(self.lane);
        let offer = wire::encode_offer(outgoing.files());
        let held = transport.call(&peer, Method::OfferSnapshot, offer, *offer_timeout).await;
        let held = match held {
            Ok(held) => wire::decode_held(held).unwrap_or_default(),
            // A member of an older version does not know the method: it receives everything.
            Err(CallError::Refused { .. }) => Vec::new(),
            Err(error) => return Err(error),
        };
        // Only now: openraft tries again and again while the receiver is down.
        let outgoing = snapshots.verify(outgoing).await.map_err(|error| CallError::NotSent {
            peer: peer.to_string(),
            reason: error.to_string(),
        })?;
        transport.snapshot(&peer, outgoing.without(&held).frames(&snapshots.traffic)).await
    }
}

fn rpc_error(error: &CallError) -> RPCError<TypeConfig> {
    match error {
        CallError::Lost { .. } => RPCError::Network(NetworkError::new(error)),
        _ => RPCError::Unreachable(Unreachable::new(error)),
    }
}

/// Ends a stream whose next entries have been purged; openraft then decides again what to send.
fn purged_error() -> NetworkError<TypeConfig> {
    NetworkError::from_string("the entries to send have been purged")
}

fn wire_error(error: &wire::WireError) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(error))
}

/// Sends one append request as a unary call and returns the reply in its stream form.
async fn append_alone(
    link: &Link,
    request: AppendEntriesRequest<TypeConfig>,
    option: &RPCOption,
) -> Rpc<StreamAppendResult<TypeConfig>> {
    let network = &link.network;
    let (incarnation, number) = (link.incarnation(), network.acks.next());
    let sent = PendingAppend { incarnation, vote: request.vote, number };
    let body = wire::encode_append(&request, &network.envelope(sent.incarnation));
    let reply = link.call(Method::Append, body, option).await?;
    let reply = wire::decode_append_reply(reply).map_err(|error| wire_error(&error))?;
    network.record_reply(link.target, &sent, &reply);
    Ok(reply)
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<AppendEntriesResponse<TypeConfig>> {
        let last: Option<LogId> =
            request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let reply = append_alone(self, request, &option).await?;
        Ok(match reply {
            Ok(matching) if matching != last => AppendEntriesResponse::PartialSuccess(matching),
            reply => reply.into(),
        })
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<StreamAppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.lane == Lane::Control {
            let link = &*self;
            let replies = input.then(move |request| {
                let option = option.clone();
                async move { append_alone(link, request, &option).await }
            });
            return std::future::ready(Ok(replies.boxed())).boxed();
        }
        let (network, target, node) = (self.network.clone(), self.target, self.node.clone());
        // Replies arrive in the order of the requests.
        let (pending, unanswered) = std::sync::mpsc::channel();
        let encode = move |request: AppendEntriesRequest<TypeConfig>| {
            let incarnation = network.addresses.get(target, &node).incarnation;
            let number = network.acks.next();
            // Fails when nothing waits for replies any more.
            let _ = pending.send(PendingAppend { incarnation, vote: request.vote, number });
            wire::encode_append(&request, &network.envelope(incarnation))
        };
        let (network, purged) = (self.network.clone(), Arc::new(AtomicBool::new(false)));
        let found_purged = Arc::clone(&purged);
        let has_entries = move |request: &AppendEntriesRequest<TypeConfig>| {
            let is_purged = network.is_purged(request);
            found_purged.store(is_purged, Ordering::Release);
            std::future::ready(!is_purged)
        };
        let requests = input.take_while(has_entries).map(encode).boxed();
        async move {
            let replies = match self.network.transport.append(&self.peer(self.lane), requests).await
            {
                Ok(replies) => replies,
                Err(error) => {
                    // openraft's backoff is in the request stream, which has not been polled yet:
                    // without a pause, it would dial an unreachable member thousands of times a
                    // second.
                    sleep_until(Moment::now() + option.hard_ttl()).await;
                    return Err(rpc_error(&error));
                }
            };
            let network = &self.network;
            let decoded = replies.map(move |reply| {
                let reply = reply.map_err(|error| rpc_error(&error))?;
                let reply = wire::decode_append_reply(reply).map_err(|error| wire_error(&error))?;
                if let Ok(sent) = unanswered.try_recv() {
                    network.record_reply(target, &sent, &reply);
                }
                Ok(reply)
            });
            let end = futures::stream::iter([()]).filter_map(move |()| {
                let error =
                    purged.load(Ordering::Acquire).then(|| RPCError::Network(purged_error()));
                std::future::ready(error.map(Err))
            });
            Ok(decoded.chain(end).boxed())
        }
        .boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let incarnation = self.incarnation();
        let body = wire::encode_vote_request(&request, incarnation);
        let reply = self.call(Method::Vote, body, &option).await?;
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
        option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let body = wire::encode_vote_request(&request, self.incarnation());
        let reply = self.call(Method::PreVote, body, &option).await?;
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
            let copied = self.network.snapshots.copy(state, vote, self.incarnation()).await;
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
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<TypeConfig>> {
        let body = wire::encode_transfer(&request);
        let reply = self.call(Method::TransferLeader, body, &option).await?;
        wire::decode_transfer_reply(reply).map_err(|error| wire_error(&error))
    }
}
