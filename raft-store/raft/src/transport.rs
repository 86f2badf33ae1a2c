//! What consensus needs from a network, expressed in bytes; `quorate-transport` implements it over
//! gRPC.
//!
//! Invariants: a call that failed as [`CallError::NotSent`] or [`CallError::Refused`] has had no
//! effect on the other side; after [`CallError::Lost`], that is unknown. The frames of a stream
//! arrive in order, or the stream fails.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_types::MemberId;
use std::fmt;
use std::time::Duration;
use thiserror::Error;

/// The method of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Method {
    /// Asks for the log incarnation of the member, and whether it has been part of a cluster.
    Hello,
    /// A single append request, such as a heartbeat.
    Append,
    /// Requests a vote.
    Vote,
    /// Requests a pre-vote: whether the member would vote, without changing anything.
    PreVote,
    /// Asks the member to take over leadership.
    TransferLeader,
    /// Proposes a command. Only the leader serves this and the methods below, except where noted.
    Propose,
    /// Asks for the log index that must be applied before a linearizable read.
    ReadIndex,
    /// Renews a lease.
    LeaseKeepAlive,
    /// Asks for the remaining time to live of a lease.
    LeaseTimeToLive,
    /// Changes the membership.
    ChangeMembers,
    /// Asks for the hash of a member's history at a revision; any member serves it.
    HashKv,
    /// Offers the files of a snapshot that is about to be sent; the reply says how much of them the
    /// receiver has. Any member serves it.
    OfferSnapshot,
    /// Asks for the cluster's id and members; any member serves it, to any caller.
    Describe,
    /// Asks for the next frame of a snapshot, for a member that rebuilds its state; any member
    /// serves it.
    FetchSnapshot,
    /// Tells the address at which the caller listens; any member serves it.
    Announce,
    /// Asks for the digest of a logged command's result. Only members of release 0.5 send it.
    Compare,
    /// Another call, with the caller's lineage. The members of a restored or forced cluster send
    /// their calls this way; see [`Method::inner`].
    Enclosed,
    /// Asks for entries, for a member that repairs its log; any member serves it.
    FetchEntries,
}

impl Method {
    const ALL: [(Self, u32); 18] = [
        (Self::Hello, 1),
        (Self::Append, 2),
        (Self::Vote, 3),
        (Self::PreVote, 4),
        (Self::TransferLeader, 5),
        (Self::Propose, 6),
        (Self::ReadIndex, 7),
        (Self::LeaseKeepAlive, 8),
        (Self::LeaseTimeToLive, 9),
        (Self::ChangeMembers, 10),
        (Self::HashKv, 11),
        (Self::OfferSnapshot, 12),
        (Self::Describe, 13),
        (Self::FetchSnapshot, 14),
        (Self::Announce, 15),
        (Self::Compare, 16),
        (Self::Enclosed, 20),
        (Self::FetchEntries, 21),
    ];

    /// The number of the method on the wire.
    #[must_use]
    pub fn number(self) -> u32 {
        Self::ALL.iter().find(|(method, _)| *method == self).map_or(0, |(_, number)| *number)
    }

    /// The method with this number on the wire.
    #[must_use]
    pub fn from_number(number: u32) -> Option<Self> {
        Self::ALL.iter().find(|(_, n)| *n == number).map(|(method, _)| *method)
    }
}

/// Which connection a message uses, so that large transfers never delay heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Lane {
    /// Heartbeats and elections.
    Control,
    /// Log entries.
    Append,
    /// Snapshots.
    Snapshot,
    /// Forwarded requests of this member's clients to the leader.
    Forward,
}

/// Another member, and how to reach it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// Its id.
    pub id: MemberId,
    /// Its addresses: `host:port`, or URLs separated by commas.
    pub addr: String,
    /// Which connection to use.
    pub lane: Lane,
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member {:x} at {}", self.id.0, self.addr)
    }
}

/// Why a call failed, and whether it may have had an effect.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CallError {
    /// The request was never sent.
    #[error("{peer} cannot be reached: {reason}")]
    NotSent {
        /// The other member.
        peer: String,
        /// The reason.
        reason: String,
    },
    /// The other side refused the request before it had any effect.
    #[error("{peer} refused: {reason}")]
    Refused {
        /// The other member.
        peer: String,
        /// The reason.
        reason: String,
    },
    /// The request may or may not have arrived.
    #[error("no reply from {peer}: {reason}")]
    Lost {
        /// The other member.
        peer: String,
        /// The reason.
        reason: String,
    },
}

/// What this member has exchanged with another one since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerTraffic {
    /// Bytes of requests and replies to it.
    pub sent_bytes: u64,
    /// Bytes of requests and replies from it.
    pub received_bytes: u64,
    /// Calls and streams to it that have failed.
    pub sent_failures: u64,
}

/// Calls other members.
#[async_trait]
pub trait Transport: Send + Sync + fmt::Debug + 'static {
    /// Sends one request and waits for its reply until the timeout.
    ///
    /// # Errors
    /// See [`CallError`]. After the timeout: `Lost`, or `NotSent` if no connection was established.
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError>;

    /// Opens a stream of append requests and returns the stream of their replies, in the same
    /// order. When the request stream ends, the reply stream ends after the last reply.
    ///
    /// # Errors
    /// No connection, or the other side refused the stream.
    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError>;

    /// Sends the frames of a snapshot and waits until it is installed.
    ///
    /// # Errors
    /// See [`CallError`].
    async fn snapshot(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError>;

    /// The traffic with a member; `None` if this transport does not count it.
    fn traffic(&self, _with: MemberId) -> Option<PeerTraffic> {
        None
    }

    /// The address to which calls to this member go; by default the one passed with them.
    fn address(&self, to: &Peer) -> String {
        to.addr.clone()
    }

    /// If the member answers at the address in `to`, sends all calls to it there from now on,
    /// whatever address is passed with them. The default implementation refuses.
    ///
    /// # Errors
    /// It does not answer there in time; nothing has changed.
    async fn relocate(&self, to: &Peer, _limit: Duration) -> Result<(), CallError> {
        let reason = "this transport cannot change addresses".to_owned();
        Err(CallError::NotSent { peer: to.to_string(), reason })
    }
}

/// Serves what other members call.
#[async_trait]
pub trait Inbound: Send + Sync + 'static {
    /// Serves [`Transport::call`].
    ///
    /// # Errors
    /// A message for the caller, which does not say whether the call had an effect.
    async fn call(&self, method: Method, body: Bytes) -> Result<Bytes, String>;

    /// Serves [`Transport::append`]; the reply stream ends after an error.
    fn append(
        &self,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, String>>;

    /// Serves [`Transport::snapshot`]; if the sender disappears, the last item is an error.
    ///
    /// # Errors
    /// A message for the caller.
    async fn snapshot(
        &self,
        frames: BoxStream<'static, Result<Bytes, String>>,
    ) -> Result<Bytes, String>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_has_a_number_of_its_own() {
        for (method, number) in Method::ALL {
            assert_eq!(Method::from_number(number), Some(method));
            assert_eq!(method.number(), number);
        }
        assert_eq!(Method::from_number(0), None);
    }
}
