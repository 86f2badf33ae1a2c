//! Fixes openraft's type parameters, for the whole crate.
//!
//! Invariants: `leader_id_std` is used, so that a log id is (term, index) as in etcd; no openraft
//! type leaves this crate.

pub(crate) mod attempt;
pub(crate) mod callback;
pub(crate) mod members;

use bytes::Bytes;
use callback::Callback;
use openraft::impls::leader_id_std;
use openraft::{OptionalSend, RaftTypeConfig};
use quorate_mvcc::{Applied, Outcome};
use std::fmt;

/// The types that consensus runs with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeConfig;

// openraft's macro for this does not support types with parameters.
impl RaftTypeConfig for TypeConfig {
    type D = Proposal;
    type R = ProposalResponse;
    type NodeId = u64;
    type Node = Node;
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = Vote;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, Node>;
    type Payload = Payload;
    type Entry = Entry;
    type Responder<T>
        = Callback<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type AsyncRuntime = crate::runtime::SeamsRuntime;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

// Spelled out, not openraft's aliases of associated types: the compiler takes an `impl From<_>` for
// such an alias to cover any type, and then rejects blanket impls in every program that links us.
type LeaderId = leader_id_std::LeaderId<u64, u64>;
pub(crate) type CommittedLeaderId = openraft::vote::leader_id_std::CommittedLeaderId<u64>;
pub(crate) type LogId = openraft::LogId<CommittedLeaderId>;
pub(crate) type Vote = openraft::Vote<LeaderId>;
pub(crate) type Entry = openraft::Entry<CommittedLeaderId, Payload>;
pub(crate) type Payload = openraft::EntryPayload<Proposal, Membership>;
pub(crate) type Membership = openraft::Membership<u64, Node>;
pub(crate) type StoredMembership = openraft::StoredMembership<CommittedLeaderId, Membership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;

/// A log id from its two numbers.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term), index)
}

/// Whether the leader of the term before has asked for this election.
pub(crate) fn is_transfer(election: &openraft::raft::VoteRequest<TypeConfig>) -> bool {
    let former = election.leadership_transfer_from.map(|leader| leader.leader_id.term);
    former.is_some_and(|term| term + 1 == election.vote.leader_id.term)
}

pub(crate) fn applied_id(applied: &Applied) -> Option<LogId> {
    applied.index.map(|index| log_id(applied.term.0, index.0))
}

/// How much a log holds durably. For a given log, this never decreases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogProgress {
    /// The term of the vote.
    pub(crate) term: u64,
    /// The last entry.
    pub(crate) last: Option<LogId>,
}

impl fmt::Display for LogProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.last {
            Some(last) => {
                let entered = last.leader_id.term;
                write!(f, "entries up to {} of term {entered} in term {}", last.index, self.term)
            }
            None => write!(f, "a vote in term {}", self.term),
        }
    }
}

/// An encoded command, stored as the payload of its future log entry, so that it is copied only
/// once on its way to the log and the followers.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Proposal {
    payload: Bytes,
}

impl Proposal {
    /// The first byte of a command's payload, which distinguishes it from other entries.
    pub(crate) const KIND: u8 = 1;

    /// Creates a proposal with one command.
    pub(crate) fn of(command: &[u8]) -> Self {
        Self { payload: [&[Self::KIND], command].concat().into() }
    }

    /// A payload that begins with [`Proposal::KIND`].
    pub(crate) fn from_payload(payload: Bytes) -> Self {
        debug_assert_eq!(payload.first(), Some(&Self::KIND), "a command's payload");
        Self { payload }
    }

    pub(crate) fn payload(&self) -> &Bytes {
        &self.payload
    }

    pub(crate) fn command(&self) -> Bytes {
        self.payload.slice(1..)
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command of {} bytes", self.payload.len() - 1)
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The outcome of applying an entry; `None` for blank and membership entries.
#[derive(Clone, Debug)]
pub(crate) struct ProposalResponse(pub(crate) Option<Outcome>);

/// What the membership records about a member besides its id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Node {
    /// Addresses for member-to-member traffic: `host:port`, or URLs separated by commas.
    pub(crate) addr: String,
    /// Its name; empty until the member has published it.
    pub(crate) name: String,
    /// The URLs for its clients; empty until the member has published them.
    pub(crate) client_urls: Vec<String>,
    /// Whether it requests a vote by itself once it has caught up.
    pub(crate) joining: bool,
    /// The incarnation of its log; 0 until the leader has recorded it. See [`crate::incarnation`].
    pub(crate) incarnation: u64,
}

impl Node {
    /// A member that has not published anything yet.
    pub(crate) fn at(addr: impl Into<String>) -> Self {
        Self { addr: addr.into(), ..Self::default() }
    }

    /// See [`crate::ClusterMember::label`].
    pub(crate) fn label(&self, id: u64) -> String {
        if self.name.is_empty() { format!("{id:x}") } else { format!("{id:x} ({})", self.name) }
    }
}
