//! Requests that any member accepts for the cluster: proposals, linearizable reads, and internal
//! requests, such as lease renewals, that only the leader can serve.
//!
//! The futures are declared to be `Send`. Otherwise the compiler would prove it again at each
//! `await`, through all of openraft, which would dominate the time to compile `quorate-member`.

use crate::consensus::{Consensus, Inner};
use crate::leader_client::{LeaderClient, LeaderRequest};
use crate::linearizer::Linearizer;
use crate::overload::gate::Traffic;
use crate::overload::{Flow, FlowOrigin, Load};
use crate::proposals::queue::Answer;
use crate::proposals::timed_out;
use crate::span;
use crate::transport::{CallError, Lane, Method, Peer};
use crate::types::attempt::Attempt;
use crate::wire::proposal::Ticket;
use crate::wire::{self, Reply};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_mvcc::{LeaderCommand, Outcome};
use quorate_seams::{Monotonic, bug};
use quorate_store::{Certainty, Error};
use quorate_types::{LogIndex, MemberId, Term};
use std::time::Duration;

/// How long a member may take to read its whole state.
const FULL_SCAN_TIMEOUT: Duration = Duration::from_secs(3600);

impl Consensus {
    /// Proposes an encoded command through the current leader and waits until it is applied, both
    /// there and on this member: a caller that has the answer can read the change here.
    ///
    /// # Errors
    /// The refusal of the command, or no outcome in time: [`Error::certainty`] says whether the
    /// command may have been applied.
    pub fn propose(&self, command: Bytes) -> impl Future<Output = Outcome> + Send {
        self.propose_at_gate(command, Flow::default())
    }

    /// As [`Consensus::propose`], for a command of this flow.
    #[doc(hidden)]
    pub fn propose_as(&self, command: Bytes, flow: Flow) -> impl Future<Output = Outcome> + Send {
        self.propose_at_gate(command, flow)
    }

    /// The commands that wait on this member, and those that it has refused.
    #[doc(hidden)]
    #[must_use]
    pub fn load(&self) -> Load {
        self.inner.proposals.load()
    }

    async fn propose_at_gate(&self, command: Bytes, flow: Flow) -> Outcome {
        if flow.origin != FlowOrigin::Local {
            // Other instances have gates of their own, and controllers a fixed number of workers.
            return Box::pin(self.propose_by_any(command, flow)).await;
        }
        let traffic = if flow.is_system {
            Traffic::System
        } else if LeaderCommand::decode(&command).is_some() {
            Traffic::Commands
        } else {
            Traffic::Writes
        };
        let gates = self.inner.proposals.gates(self.is_leading());
        gates.pass(traffic, command.len(), || self.propose_by_any(command, flow)).await
    }

    async fn propose_by_any(&self, command: Bytes, flow: Flow) -> Outcome {
        let Inner { node, leadership, leader, proposals, .. } = &*self.inner;
        // Never entered: other tasks do the work, and this future stays small and quick to poll.
        let span = span::propose(node.id(), command.len());
        let deadline = node.deadline_of(&command);
        if leadership.is_leading() {
            // The same as `propose_anywhere`, with less work.
            match proposals.propose(command.clone(), flow, deadline).await {
                Attempt::Done(answer) => return span::end(span, answer.outcome),
                Attempt::Unknown(_) if bug("raft-repeats-what-may-have-happened") => {}
                Attempt::Unknown(reason) => {
                    return span::end(span, Err(leader.unknown(reason, deadline)));
                }
                // Another member leads by now, or none does.
                Attempt::Refused(_) => {}
            }
        }
        // Boxed, so that the future of most proposals stays small.
        let outcome = Box::pin(self.propose_anywhere(command, flow, deadline)).await;
        span::end(span, outcome)
    }

    async fn propose_anywhere(&self, command: Bytes, flow: Flow, deadline: Monotonic) -> Outcome {
        let Inner { leader, proposals, .. } = &*self.inner;
        let here =
            || -> BoxFuture<'_, _> { Box::pin(proposals.propose(command.clone(), flow, deadline)) };
        let request = LeaderRequest {
            method: Method::Propose,
            body: command.clone(),
            idempotent: false,
            here: &here,
            decode: |Reply { body, index }| {
                let outcome = quorate_mvcc::decode_outcome(body);
                let outcome = outcome.map_err(|error| error.to_string())?;
                Ok(Answer { index, outcome })
            },
        };
        let (Answer { index, outcome }, _) = leader.send_as(request, Some(flow), deadline).await?;
        if let Some(index) = index {
            self.inner.linearizer.wait_applied(index, deadline).await.map_err(
                |error| match error {
                    // The command has been applied nevertheless.
                    Error::Unavailable { kind, reason, .. } => {
                        Error::Unavailable { kind, reason, certainty: Certainty::Unknown }
                    }
                    other => other,
                },
            )?;
        }
        outcome
    }

    /// Proposes the command of another member if this one leads, and encodes the reply.
    pub(super) async fn serve_proposal(&self, command: Bytes, ticket: Ticket) -> Bytes {
        let Inner { node, proposals, incarnation, .. } = &*self.inner;
        let mut deadline = node.deadline_of(&command);
        if let Some(left) = ticket.time_left() {
            deadline = deadline.min(node.clock.now() + left);
        }
        let attempt = proposals.propose(command, ticket.flow(), deadline).await;
        let encoded =
            attempt.map(|Answer { index, outcome }| match quorate_mvcc::encode_outcome(&outcome) {
                Ok(body) => Attempt::Done(Reply { body, index }),
                Err(error) => Attempt::Unknown(error.to_string()),
            });
        wire::encode_reply(encoded, incarnation.own())
    }

    /// Proposes a command only if this member leads in exactly this term. It waits as long for the
    /// outcome as [`Consensus::propose`] does.
    pub fn propose_in_term(
        &self,
        command: Bytes,
        term: Term,
    ) -> impl Future<Output = Attempt<Outcome>> + Send {
        let Inner { node, proposals, .. } = &*self.inner;
        async move {
            let deadline = node.deadline_of(&command);
            let attempt = node.within(deadline, proposals.propose_in_term(&command, term)).await;
            attempt.unwrap_or_else(timed_out)
        }
    }

    /// Waits until this member has applied every write that was acknowledged before the call.
    /// Concurrent callers share one request to the leader.
    ///
    /// # Errors
    /// No leader could confirm its leadership in time.
    pub fn read_barrier(&self) -> impl Future<Output = Result<(), Error>> + Send {
        self.catch_up()
    }

    /// As [`Consensus::read_barrier`], but a leader that a majority has just confirmed asks nobody.
    /// That assumes that the members' monotonic clocks run at about the same rate.
    ///
    /// # Errors
    /// As [`Consensus::read_barrier`].
    #[doc(hidden)]
    pub fn read_barrier_under_lease(&self) -> impl Future<Output = Result<(), Error>> + Send {
        self.catch_up_under_lease()
    }

    async fn catch_up_under_lease(&self) -> Result<(), Error> {
        let Inner { node, linearizer, .. } = &*self.inner;
        if self.is_leading() && self.leads_alone().is_none() {
            let deadline = node.deadline();
            let index = node.within(deadline, linearizer.leased_index()).await;
            if let Some(index) = index.ok_or(Error::Timeout)? {
                return linearizer.wait_applied(index, deadline).await;
            }
        }
        self.catch_up().await
    }

    async fn catch_up(&self) -> Result<(), Error> {
        if self.leads_alone().is_some() {
            // This path never waits, so a caller that reads in a loop must yield to other tasks
            // here.
            tokio::task::coop::consume_budget().await;
            return Ok(());
        }
        let deadline = self.inner.node.deadline();
        let index = self.inner.read_indexes.get(deadline).await?;
        self.inner.linearizer.wait_applied(index, deadline).await
    }

    /// Has a majority confirm that this member leads, and waits until it has applied everything
    /// that was committed before. `None` if it does not lead. Concurrent callers share one
    /// confirmation.
    pub fn confirm_leadership(&self) -> impl Future<Output = Option<Term>> + Send {
        self.confirm()
    }

    async fn confirm(&self) -> Option<Term> {
        if let Some(term) = self.leads_alone() {
            return Some(term);
        }
        // Boxed, so that the future stays small for callers that need no confirmation.
        Box::pin(self.ask_majority()).await
    }

    async fn ask_majority(&self) -> Option<Term> {
        let deadline = self.inner.node.deadline();
        let (term, index) = self.inner.confirmations.get(deadline).await.ok()??;
        self.inner.linearizer.wait_applied(index, deadline).await.ok()?;
        self.inner.sole.caught_up(term);
        Some(term)
    }

    /// The term, if this member leads as the only member: then it needs no confirmation.
    #[must_use]
    pub fn leads_alone(&self) -> Option<Term> {
        self.inner.sole.term().filter(|_| self.is_leading())
    }

    /// Whether this member leads, as far as it knows. Costs nothing and proves nothing.
    #[must_use]
    pub fn is_leading(&self) -> bool {
        self.inner.leadership.is_leading()
    }

    /// Sends an internal request to the leader: `here` serves it if this member leads, otherwise
    /// the leader answers the same method and body. The request must be idempotent.
    ///
    /// # Errors
    /// No leader could be reached in time.
    pub fn ask_leader<'a>(
        &'a self,
        method: Method,
        body: Bytes,
        here: &'a (dyn Fn() -> BoxFuture<'a, Attempt<Bytes>> + Sync),
    ) -> impl Future<Output = Result<Bytes, Error>> + Send {
        let decode = |reply: Reply| Ok(reply.body);
        let request = LeaderRequest { method, body, idempotent: true, here, decode };
        self.inner.leader.send(request, self.inner.leader.deadline())
    }

    /// Sends a request to one particular member, which may have to read its whole state for it.
    ///
    /// # Errors
    /// It cannot be reached, or refuses the request.
    pub async fn ask_member(
        &self,
        id: MemberId,
        addr: &str,
        method: Method,
        body: Bytes,
    ) -> Result<Bytes, CallError> {
        let peer = Peer { id, addr: addr.to_owned(), lane: Lane::Forward };
        self.inner.node.transport.call(&peer, method, body, FULL_SCAN_TIMEOUT).await
    }
}

/// Asks the current leader for the index up to which a read that begins now must see the log.
pub(crate) async fn read_index(
    leader: &LeaderClient,
    linearizer: &Linearizer,
) -> Result<LogIndex, Error> {
    let here = || -> BoxFuture<'_, _> { Box::pin(linearizer.read_index()) };
    let request = LeaderRequest {
        method: Method::ReadIndex,
        body: Bytes::new(),
        idempotent: true,
        here: &here,
        decode: |reply| {
            let index: [u8; 8] =
                reply.body[..].try_into().map_err(|_| "a read index has 8 bytes".to_owned())?;
            Ok(u64::from_le_bytes(index))
        },
    };
    leader.send(request, leader.deadline()).await.map(LogIndex)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::{UnaryTransport, simulate};
    use quorate_macros::async_impl;
    use quorate_seams::{SharedClock, timeout};

    /// Reaches a member whose state takes a minute to read.
    #[derive(Debug)]
    struct SlowTransport(SharedClock);

    #[async_impl]
    impl UnaryTransport for SlowTransport {
        async fn unary(&self, to: &Peer, _: Method, limit: Duration) -> Result<Bytes, CallError> {
            let read = timeout(&*self.0, limit, self.0.sleep(Duration::from_secs(60))).await;
            let late = || CallError::Lost { peer: to.to_string(), reason: "too late".to_owned() };
            read.map(|()| Bytes::from_static(b"hash")).ok_or_else(late)
        }
    }

    #[test]
    fn a_member_has_time_to_read_a_large_state() {
        simulate(5, async |stage| {
            let consensus = stage.first_of(1, SlowTransport(stage.clock())).await;
            let asked = consensus.ask_member(MemberId(2), "m2", Method::HashKv, Bytes::new());
            assert_eq!(asked.await.unwrap(), "hash");
        });
    }
}
