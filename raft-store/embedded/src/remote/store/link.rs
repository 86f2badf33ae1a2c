//! Single calls to a voter, which end when that voter is given up.

use super::voters::{Repeat, Route, Voters};
use super::wire::{Answer, Call, Request, Response, unexpected, unknown};
use super::{Lineage, STORE};
use crate::remote::network::MAX_REQUEST_BYTES;
use crate::remote::{CallError, CallErrorKind, Replies, SharedNetwork};
use bytes::Bytes;
use futures::StreamExt;
use prost::Message;
use quorate_machine::unstable::CLUSTER_VERSION;
use quorate_seams::{Seams, timeout};
use quorate_store::{Certainty, Error, Status};
use quorate_types::{MemberId, Revision, Term};
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// A last resort: voters limit requests themselves, and silent voters are given up much earlier.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// What the requests, watches and polls of one store share.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) network: SharedNetwork,
    pub(super) lineage: Lineage,
    pub(super) seams: Seams,
    pub(super) voters: watch::Receiver<Voters>,
    /// The newest revision in any response.
    revision: AtomicI64,
    compacted: AtomicI64,
    origin: u64,
}

impl Link {
    pub(super) fn new(
        network: SharedNetwork,
        lineage: Lineage,
        seams: Seams,
        voters: watch::Receiver<Voters>,
    ) -> Self {
        Self {
            origin: seams.random.next_u64(),
            network,
            lineage,
            seams,
            voters,
            revision: AtomicI64::new(0),
            compacted: AtomicI64::new(0),
        }
    }

    pub(super) fn status(&self) -> Status {
        let voters = self.voters.borrow();
        Status {
            revision: Revision(self.revision.load(Ordering::Relaxed)),
            compacted: Revision(self.compacted.load(Ordering::Relaxed)),
            member: MemberId(0),
            leader: voters.best().and_then(|(_, report)| report.leader).map(MemberId),
            term: Term(voters.term),
        }
    }

    pub(super) fn route(&self) -> Result<Route, Error> {
        self.voters.borrow().route()
    }

    pub(super) fn route_watch(&self) -> Result<Route, Error> {
        let origin = usize::try_from(self.origin >> 32).unwrap_or_default();
        self.voters.borrow().route_watch(origin)
    }

    /// The newest revision that any member has shown.
    pub(super) fn seen(&self) -> Revision {
        Revision(self.revision.load(Ordering::Relaxed))
    }

    /// Sends a request, and returns the first answer and the replies that follow it.
    pub(super) async fn call(
        &self,
        route: &Route,
        call: Call,
        repeat: Repeat,
    ) -> Result<(Answer, Replies), Error> {
        let request = match route.min_revision {
            Some(Revision(seen)) => self.encode_seen(call, seen),
            None => self.encode(call),
        };
        if request.len() > MAX_REQUEST_BYTES {
            return Err(Error::TooLarge { bytes: request.len(), limit: MAX_REQUEST_BYTES });
        }
        let mut replies = self.network.call(&route.address, STORE, request);
        let answer =
            timeout(&*self.seams.clock, REQUEST_TIMEOUT, self.receive(route, &mut replies, repeat))
                .await;
        Ok((answer.ok_or(Error::Timeout)??, replies))
    }

    /// The next answer of a call. Cancelling this loses none.
    pub(super) async fn receive(
        &self,
        route: &Route,
        replies: &mut Replies,
        repeat: Repeat,
    ) -> Result<Answer, Error> {
        let mut voters = self.voters.clone();
        let abandoned =
            async { drop(voters.wait_for(|voters| voters.should_abandon(route, repeat)).await) };
        let reply = tokio::select! {
            biased;
            reply = replies.next() => reply.unwrap_or_else(|| Err(CallError::stopped(&route.address))),
            () = abandoned => {
                Err(CallError::new(CallErrorKind::Lost, &route.address, "it is silent, lags or has no leader"))
            }
        };
        let (answer, _) = self.decode(reply.map_err(|error| {
            let certainty =
                if repeat == Repeat::Safe { Certainty::DefinitelyNot } else { error.certainty() };
            Error::unavailable_with(error.to_string(), certainty)
        })?)?;
        Ok(answer)
    }

    pub(super) fn encode(&self, call: Call) -> Bytes {
        self.encode_seen(call, self.revision.load(Ordering::Relaxed))
    }

    fn encode_seen(&self, call: Call, seen: i64) -> Bytes {
        Request {
            lineage: self.lineage.into(),
            seen,
            call: Some(call),
            origin: self.origin,
            version: CLUSTER_VERSION,
        }
        .encode_to_vec()
        .into()
    }

    /// The answer, and the revision of the member that has sent it.
    pub(super) fn decode(&self, reply: Bytes) -> Result<(Answer, Revision), Error> {
        let response = Response::decode(reply).map_err(unknown)?;
        let answer = response.answer.ok_or_else(unexpected)?;
        if !matches!(answer, Answer::OtherLineage(_)) {
            self.observe(Revision(response.revision));
            self.compacted.fetch_max(response.compacted, Ordering::Relaxed);
        }
        Ok((answer, Revision(response.revision)))
    }

    /// Makes later requests see at least this revision.
    pub(super) fn observe(&self, revision: Revision) {
        self.revision.fetch_max(revision.0, Ordering::Relaxed);
    }
}
