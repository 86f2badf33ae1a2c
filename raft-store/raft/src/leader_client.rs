//! Sends requests that only the leader can serve: to this member itself while it leads, otherwise
//! to the current leader.
//!
//! Invariants: a request that may have had an effect is retried only if it is idempotent; one that
//! certainly had none is retried until the deadline. Every wait is bounded. Only the log that the
//! membership records for the leader may answer as the leader, see [`crate::incarnation`].

use crate::node::RaftNode;
use crate::node::leadership::{Leadership, LeadershipWatch, is_shutdown};
use crate::overload::Flow;
use crate::transport::{CallError, Lane, Method, Peer};
use crate::types::attempt::Attempt;
use crate::wire;
use crate::wire::proposal::{Ticket, encode_proposal};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_seams::{Monotonic, bug, timeout};
use quorate_store::{Certainty, Error, Unavailability};
use quorate_types::MemberId;
use std::sync::Arc;
use std::time::Duration;

/// A request for the leader.
pub(crate) struct LeaderRequest<'a, T> {
    pub(crate) method: Method,
    pub(crate) body: Bytes,
    /// Whether it may be repeated without harm.
    pub(crate) idempotent: bool,
    /// Serves it if this member leads.
    pub(crate) here: &'a (dyn Fn() -> BoxFuture<'a, Attempt<T>> + Sync),
    /// Decodes the leader's answer if another member leads.
    pub(crate) decode: fn(wire::Reply) -> Result<T, String>,
}

/// Clones share everything.
#[derive(Clone, Debug)]
pub(crate) struct LeaderClient {
    node: Arc<RaftNode>,
    leadership: LeadershipWatch,
}

impl LeaderClient {
    pub(crate) fn new(node: Arc<RaftNode>, leadership: LeadershipWatch) -> Self {
        Self { node, leadership }
    }

    /// The time by which a request that begins now must be answered.
    pub(crate) fn deadline(&self) -> Monotonic {
        self.node.deadline()
    }

    /// Sends a request until it is served or the deadline has passed.
    pub(crate) async fn send<T>(
        &self,
        request: LeaderRequest<'_, T>,
        deadline: Monotonic,
    ) -> Result<T, Error> {
        self.send_reporting_retries(request, deadline).await.map(|(value, _)| value)
    }

    /// As [`Self::send`], and also returns whether the attempts before the successful one may have
    /// had an effect; `None` if there were no earlier attempts.
    pub(crate) async fn send_reporting_retries<T>(
        &self,
        request: LeaderRequest<'_, T>,
        deadline: Monotonic,
    ) -> Result<(T, Option<Certainty>), Error> {
        self.send_as(request, None, deadline).await
    }

    /// As [`Self::send_reporting_retries`]. With a flow, the request is a command, which is forwarded
    /// with a [`Ticket`].
    pub(crate) async fn send_as<T>(
        &self,
        request: LeaderRequest<'_, T>,
        flow: Option<Flow>,
        deadline: Monotonic,
    ) -> Result<(T, Option<Certainty>), Error> {
        let mut earlier = None;
        let mut known = self.leadership.subscribe();
        loop {
            let view = known.borrow_and_update().clone();
            if let Some(reason) = view.failed {
                return Err(self.ended(reason));
            }
            let attempt = self.attempt(&view, &request, flow, deadline);
            let attempt = self.node.within(deadline, attempt).await;
            let reason = match attempt {
                Some(Attempt::Done(value)) => return Ok((value, earlier)),
                Some(Attempt::Refused(reason)) => {
                    earlier = earlier.or(Some(Certainty::DefinitelyNot));
                    reason
                }
                Some(Attempt::Unknown(reason))
                    if request.idempotent || bug("raft-repeats-what-may-have-happened") =>
                {
                    earlier = Some(Certainty::Unknown);
                    reason
                }
                Some(Attempt::Unknown(reason)) => return Err(self.unknown(reason, deadline)),
                None => return Err(Error::Timeout),
            };
            // The task that follows leadership ends together with consensus: then no request can be
            // served any more.
            let stopped = known.has_changed().is_err();
            if stopped || self.node.clock.now() >= deadline {
                return Err(Error::decode_unavailable(reason, Certainty::DefinitelyNot));
            }
            let pause = self.node.options.timing.heartbeat.min(Duration::from_millis(25));
            // A new leader ends the pause early.
            let woken = timeout(&*self.node.clock, pause, known.changed()).await;
            if let Some(Err(_)) = woken {
                // Consensus has ended: without this the loop would spin.
                return Err(Error::decode_unavailable(reason, Certainty::DefinitelyNot));
            }
        }
    }

    async fn attempt<T>(
        &self,
        view: &Leadership,
        request: &LeaderRequest<'_, T>,
        flow: Option<Flow>,
        deadline: Monotonic,
    ) -> Attempt<T> {
        match (view.leader, &view.addr) {
            (Some(leader), _) if leader == self.node.id() => (request.here)().await,
            (Some(leader), Some(addr)) => self.forward(leader, addr, request, flow, deadline).await,
            _ => Attempt::Refused("there is no leader".to_owned()),
        }
    }

    async fn forward<T>(
        &self,
        leader: MemberId,
        addr: &str,
        request: &LeaderRequest<'_, T>,
        flow: Option<Flow>,
        deadline: Monotonic,
    ) -> Attempt<T> {
        let peer = Peer { id: leader, addr: addr.to_owned(), lane: Lane::Forward };
        let left = deadline - self.node.clock.now();
        let (method, body) = match flow {
            Some(flow) => {
                // The leader's refusal has to be back here before the deadline.
                let trip = self.node.peers.round_trip(leader).unwrap_or_default();
                let ticket = Ticket::new(flow, self.node.id().0, left - trip.min(left / 2));
                encode_proposal(request.body.clone(), ticket)
            }
            None => (request.method, request.body.clone()),
        };
        let call = self.node.transport.call(&peer, method, body, left);
        let call = tokio::select! {
            biased;
            call = call => call,
            () = self.replaced(leader, request.method) => {
                return Attempt::Unknown(format!("no reply from {peer}, which no longer leads"));
            }
        };
        let reply = match call {
            Ok(reply) => reply,
            Err(error @ CallError::Lost { .. }) if !bug("raft-takes-lost-for-refused") => {
                return Attempt::Unknown(error.to_string());
            }
            Err(error) => return Attempt::Refused(error.to_string()),
        };
        match wire::decode_reply(reply) {
            Ok((log, attempt)) => attempt.map(|reply| {
                if !self.is_log_of(leader, log) {
                    let reason = format!(
                        "member {:x} answered from a different log than the leader's",
                        leader.0
                    );
                    return Attempt::Unknown(reason);
                }
                match (request.decode)(reply) {
                    Ok(value) => Attempt::Done(value),
                    Err(reason) => Attempt::Unknown(reason),
                }
            }),
            Err(error) => Attempt::Unknown(error.to_string()),
        }
    }

    /// Waits until a leader has a successor, and has had the time to answer what may have had an
    /// effect. If its machine has lost power, the connection notices that much later.
    async fn replaced(&self, leader: MemberId, method: Method) {
        let mut known = self.leadership.subscribe();
        drop(known.wait_for(|view| view.leader.is_some_and(|id| id != leader)).await);
        if method != Method::ReadIndex {
            self.node.clock.sleep(self.node.time_limit(leader)).await;
        }
    }

    /// Whether the membership records this incarnation for a member's log, as far as both are
    /// known. If the data directory of a member that once formed the cluster alone is emptied, it
    /// forms another cluster, and leads that until the voters of this one contact it.
    fn is_log_of(&self, member: MemberId, incarnation: u64) -> bool {
        let members = self.node.membership();
        let recorded = members.get_node(&member.0).map_or(0, |node| node.incarnation);
        recorded == incarnation || recorded == 0 || incarnation == 0
    }

    /// The error of a request that may have had an effect.
    pub(crate) fn unknown(&self, reason: String, deadline: Monotonic) -> Error {
        if self.node.clock.now() >= deadline {
            return Error::Timeout;
        }
        Error::decode_unavailable(reason, Certainty::Unknown)
    }

    /// The error of requests to a member that has stopped taking part.
    fn ended(&self, reason: String) -> Error {
        if is_shutdown(&reason) {
            Unavailability::Stopped.because(format_args!("its id is {:x}", self.node.id().0))
        } else {
            Error::Fatal { reason }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::{UnaryTransport, hello_answer, simulate};
    use crate::wire::Reply;
    use quorate_macros::async_impl;
    use std::sync::atomic::{AtomicU64, Ordering};

    /// The incarnation of member 2's log when it becomes a voter.
    const RECORDED: u64 = 7;

    /// Member 2, with the current incarnation of its log.
    #[derive(Debug)]
    struct Leader(Arc<AtomicU64>);

    #[async_impl]
    impl UnaryTransport for Leader {
        async fn unary(&self, to: &Peer, method: Method, _: Duration) -> Result<Bytes, CallError> {
            let log = self.0.load(Ordering::Relaxed);
            match method {
                Method::Hello => Ok(hello_answer(log)),
                Method::LeaseKeepAlive => {
                    let reply = Reply { body: Bytes::from_static(b"renewed"), index: None };
                    Ok(wire::encode_reply(Attempt::Done(reply), log))
                }
                _ => {
                    let reason = "it votes for nobody".to_owned();
                    Err(CallError::Refused { peer: to.to_string(), reason })
                }
            }
        }
    }

    #[test]
    fn only_the_leaders_incarnation_answers_forwarded_requests() {
        simulate(5, async |stage| {
            let log = Arc::new(AtomicU64::new(RECORDED));
            let consensus = stage.first_of(2, Leader(Arc::clone(&log))).await;
            stage.follow(MemberId(2), &consensus).await;

            let here = || -> BoxFuture<'_, Attempt<Bytes>> {
                Box::pin(std::future::ready(Attempt::Refused("member 1 follows".to_owned())))
            };
            let ask = || consensus.ask_leader(Method::LeaseKeepAlive, Bytes::new(), &here);
            assert_eq!(ask().await, Ok(Bytes::from_static(b"renewed")));
            log.store(RECORDED + 1, Ordering::Relaxed);
            let emptied = ask().await;
            assert!(emptied.is_err(), "a cluster of its own has answered: {emptied:?}");
        });
    }
}
