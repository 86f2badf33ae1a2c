//! Serves the calls of other members: elections, replication, snapshots, and requests that they
//! forward to the leader.

use crate::consensus::Consensus;
use crate::error::{Error, REPLACE};
use crate::node::Snapshot;
use crate::node::state_machine::SnapshotData;
use crate::runtime::with_distance;
use crate::span;
use crate::task_bundle::stream_with_tasks;
use crate::transport::Method;
use crate::types::attempt::Attempt;
use crate::types::members::ClusterMember;
use crate::types::{LogProgress, Vote, is_transfer};
use crate::wire::{self, HelloResponse};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use openraft::raft::AppendError;
use quorate_seams::sync::Mutex;
use quorate_types::ClusterId;
use std::sync::Arc;

impl Consensus {
    pub(super) async fn serve_call(&self, method: Method, body: Bytes) -> Result<Bytes, String> {
        match method {
            Method::Hello => self.serve_hello(body).await,
            Method::Append => self.serve_append(body).await,
            Method::Vote | Method::PreVote => self.serve_vote(method, body).await,
            Method::TransferLeader => {
                let request = wire::decode_transfer(body).map_err(text)?;
                let transfer = self.inner.node.raft.handle_transfer_leader(request);
                let reply = with_distance(&self.inner.node.peers, transfer).await.map_err(text)?;
                Ok(wire::encode_transfer_reply(&reply))
            }
            Method::ReadIndex => {
                let attempt = self.inner.linearizer.read_index().await;
                let bytes = |index: u64| Attempt::Done(index.to_le_bytes().to_vec().into());
                Ok(self.leader_reply(attempt.map(bytes)))
            }
            Method::OfferSnapshot => self.serve_offer(body).await,
            Method::FetchSnapshot => self.serve_fetch(body).await.map_err(text),
            Method::FetchEntries => self.serve_entries(body).await.map_err(text),
            Method::Announce => self.serve_announcement(body).await,
            // A member of release 0.5 writes the result of a logged command only once a majority
            // has answered with its digest. The request has the form of an answer that agrees.
            Method::Compare => Ok(body),
            Method::Describe => {
                Ok(wire::encode_description(self.inner.node.options.cluster, &self.members()))
            }
            Method::ChangeMembers => Ok(self.leader_reply(self.serve_change(body).await)),
            other => Err(format!("{other:?} is not served by consensus")),
        }
    }

    pub(super) fn serve_appends(
        &self,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, String>> {
        let consensus = self.clone();
        let backlog = Arc::clone(&self.inner.backlog);
        let refused = Arc::new(Mutex::new(None));
        let refusal = Arc::clone(&refused);
        let decoded = requests.map(wire::decode_append).scan((), move |(), request| {
            let request = request.map_err(text).and_then(|(envelope, request)| {
                consensus.check_envelope(&envelope, &request.vote)?;
                // Not waiting: the leader purges no entries that it is still sending.
                if backlog.is_full() && !request.entries.is_empty() {
                    return Err("its log takes no more entries until its state is flushed".into());
                }
                Ok(request)
            });
            std::future::ready(match request {
                Ok(request) => Some(request),
                Err(reason) => {
                    tracing::error!(reason, "refusing an append request");
                    *refusal.lock() = Some(reason);
                    None
                }
            })
        });
        // As a separate task, openraft's part would wake another thread for each request.
        let raft = &self.inner.node.raft;
        let replies = stream_with_tasks(|| raft.stream_append(decoded));
        let replies = replies.map(|reply| Ok(wire::encode_append_reply(&reply.map_err(text)?)));
        // The last item, so that the caller does not mistake the end for success.
        let end = stream::once(async move { refused.lock().take().map(Err) });
        replies.chain(end.filter_map(std::future::ready)).boxed()
    }

    pub(super) async fn serve_snapshot(
        &self,
        frames: BoxStream<'static, Result<Bytes, String>>,
    ) -> Result<Bytes, String> {
        let span = span::install_snapshot(self.inner.node.id());
        let installed = async {
            let inner = &self.inner;
            let received =
                inner.snapshots.receiver.receive(frames, &inner.incarnation).await.map_err(text)?;
            let snapshot =
                Snapshot { meta: received.meta, snapshot: SnapshotData::Received(received.copy) };
            let raft = &self.inner.node.raft;
            let reply = raft.install_full_snapshot(received.vote, snapshot).await.map_err(text)?;
            Ok(wire::encode_vote(&reply.vote))
        };
        span::end(span, installed.await)
    }
}

/// Decodes the reply to [`Method::Describe`].
///
/// # Errors
/// The bytes are not a valid description.
pub fn decode_description(bytes: Bytes) -> Result<(ClusterId, Vec<ClusterMember>), std::io::Error> {
    Ok(wire::decode_description(bytes)?)
}

impl Consensus {
    /// Encodes the outcome of a request that was served at the leader, for the member that
    /// forwarded it. Includes the incarnation of this member's log, so that nobody accepts the
    /// answer of a member whose data directory was emptied as the leader's.
    #[must_use]
    pub fn leader_reply(&self, attempt: Attempt<Bytes>) -> Bytes {
        let reply = attempt.map(|body| Attempt::Done(wire::Reply { body, index: None }));
        wire::encode_reply(reply, self.inner.incarnation.own())
    }

    async fn serve_hello(&self, body: Bytes) -> Result<Bytes, String> {
        let request = wire::decode_hello_request(body.clone()).map_err(text)?;
        let seen = self.inner.rollback.seen(request.member, request.incarnation);
        let initialized = self.inner.node.raft.is_initialized().await.map_err(text)?;
        let response = HelloResponse::new(self.inner.incarnation.own(), initialized, seen);
        let wall = self.inner.node.clock.wall();
        wire::fitness::complete_hello(&wire::encode_hello_response(&response), body, wall)
            .map_err(text)
    }

    async fn serve_append(&self, body: Bytes) -> Result<Bytes, String> {
        let (envelope, request) = wire::decode_append(body).map_err(text)?;
        self.check_envelope(&envelope, &request.vote)?;
        let lease = &self.inner.node.peers.lease;
        let ticket = lease.ticket();
        let reply = self.inner.node.raft.append_entries(request).await.map_err(text)?;
        let has_promised = reply.is_ok() && lease.promise(ticket);
        let fitness = &self.inner.node.peers.fitness;
        if !matches!(reply, Err(AppendError::HigherVote(_))) {
            fitness.record_leader_contact();
        }
        let answer = wire::promise::append(&wire::encode_append_reply(&reply), has_promised);
        Ok(wire::fitness::append_report(&answer, fitness.own_report()))
    }

    async fn serve_offer(&self, body: Bytes) -> Result<Bytes, String> {
        let files = wire::decode_offer(body).map_err(text)?;
        let held = self.inner.snapshots.receiver.offer(files).await.map_err(text)?;
        Ok(wire::encode_held(held))
    }

    async fn serve_vote(&self, method: Method, body: Bytes) -> Result<Bytes, String> {
        let (wanted, request) = wire::decode_vote_request(body).map_err(text)?;
        self.inner.releases.admit(request.vote.leader_id.voted_for)?;
        self.inner.incarnation.check(wanted)?;
        let raft = &self.inner.node.raft;
        let reply = match method {
            Method::PreVote => {
                let yields = !self.inner.network.candidacy.outranks(&request);
                raft.pre_vote(request).await.map(|mut reply| {
                    reply.vote_granted &= yields;
                    reply
                })
            }
            _ => {
                let reply = raft.vote(request.clone()).await;
                if reply.as_ref().is_ok_and(|it| it.vote_granted || it.vote == request.vote) {
                    self.inner.node.peers.lease.release_vote(is_transfer(&request)).await;
                }
                reply
            }
        };
        Ok(wire::encode_vote_reply(&reply.map_err(text)?))
    }

    /// Refuses an append request, and ends this member, unless it has the log that the leader knows.
    /// Records what the leader reports about its own.
    fn check_envelope(&self, envelope: &wire::Envelope, vote: &Vote) -> Result<(), String> {
        let (inner, leader) = (&self.inner, vote.leader_id.voted_for);
        inner.releases.admit(leader)?;
        inner.incarnation.check(envelope.incarnation)?;
        if let Err(error) = inner.leader_check.check(inner.node.id(), leader, envelope.seen) {
            let reason = match error {
                Error::SetBack { reason, .. } => {
                    format!(
                        "its data directory was rolled back to an older copy: {reason}; {REPLACE}"
                    )
                }
                other => other.to_string(),
            };
            self.fail(reason.clone());
            return Err(reason);
        }
        let progress = LogProgress { term: vote.leader_id.term, last: envelope.durable };
        inner.rollback.record(leader, envelope.sender, progress);
        Ok(())
    }
}

#[allow(clippy::needless_pass_by_value, reason = "given to `map_err`")]
fn text(error: impl ToString) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::{NoPeers, heartbeat, simulate};
    use crate::transport::Inbound;
    use crate::wire::Envelope;

    #[test]
    fn a_request_for_a_digest_is_answered_with_the_callers_own() {
        simulate(3, async |stage| {
            let consensus = stage.first_of(1, NoPeers).await;
            // From member 2: entry 9 has the checksum 5 at revision 3.
            let digests = Bytes::from_static(b"\x08\x02\x22\x09\x08\x09\x10\x03\x1d\x05\0\0\0");
            assert_eq!(consensus.call(Method::Compare, digests.clone()).await, Ok(digests));
        });
    }

    #[test]
    fn a_stream_of_appends_ends_with_the_first_that_is_refused() {
        simulate(3, async |stage| {
            let consensus = stage.first_of(1, NoPeers).await;
            consensus.read_barrier().await.unwrap();
            let request = heartbeat(0, 2, &Envelope::default());
            // Its sender waits for the replies.
            let requests = stream::iter([request.clone(), request]).chain(stream::pending());
            let replies = consensus.append(requests.boxed()).collect::<Vec<_>>().await;
            let [Ok(reply)] = &replies[..] else { panic!("{replies:?}") };
            let refusal = wire::decode_append_reply(reply.clone()).unwrap();
            assert!(matches!(refusal, Err(AppendError::HigherVote(_))), "{refusal:?}");
        });
    }
}
