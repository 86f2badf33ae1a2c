//! Members, changes to them, and reasons for refusing a change.

use crate::types::Node;
use quorate_store::Error as StoreError;
use quorate_types::MemberId;
use std::time::Duration;
use thiserror::Error;

/// The role of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Votes, and counts towards the majority.
    Voter,
    /// Receives all entries, but does not vote.
    Learner,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterMember {
    /// Its id, never reused for another member.
    pub id: MemberId,
    /// Its addresses for member-to-member traffic: `host:port`, or URLs separated by commas.
    pub addr: String,
    /// Its role.
    pub role: Role,
    /// Its name; empty until the member has published it.
    pub name: String,
    /// The URLs for its clients; empty until the member has published them.
    pub client_urls: Vec<String>,
    /// Whether it is a learner that requests a vote by itself once it has caught up.
    pub joining: bool,
}

impl ClusterMember {
    /// A member that has not published anything yet.
    pub fn new(id: MemberId, addr: impl Into<String>, role: Role) -> Self {
        let (name, client_urls) = (String::new(), Vec::new());
        Self { id, addr: addr.into(), role, name, client_urls, joining: false }
    }

    /// How messages refer to it: its id in hexadecimal, as member lists show it, and its name if it
    /// has published one.
    #[must_use]
    pub fn label(&self) -> String {
        self.node().label(self.id.0)
    }

    /// What the membership records about it; the incarnation of its log is recorded separately.
    pub(crate) fn node(&self) -> Node {
        let Self { addr, name, client_urls, joining, .. } = self.clone();
        Node { addr, name, client_urls, joining, incarnation: 0 }
    }
}

/// A change of the cluster's membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a learner.
    Add {
        /// Its id, which must never have been used in this cluster.
        id: MemberId,
        /// Its addresses: `host:port`, or URLs separated by commas.
        addr: String,
        /// Whether it requests a vote by itself once it has caught up.
        joining: bool,
    },
    /// Promotes a learner that has caught up to a voter.
    Promote {
        /// The learner.
        id: MemberId,
    },
    /// Removes a member permanently.
    Remove {
        /// The member.
        id: MemberId,
        /// Whether to remove it even if too few of the remaining voters answer.
        force: bool,
    },
    /// Records the new addresses of a member.
    Move {
        /// The member.
        id: MemberId,
        /// Its new addresses: `host:port`, or URLs separated by commas.
        addr: String,
    },
    /// Records the name and the client URLs that a member publishes.
    Publish {
        /// The member.
        id: MemberId,
        /// Its name.
        name: String,
        /// The URLs for its clients.
        client_urls: Vec<String>,
    },
}

/// Why a change of the membership was refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MembershipError {
    /// The id is taken.
    #[error("member {:x} already exists at {addr}: choose another id for the new member", id.0)]
    Exists {
        /// The id.
        id: MemberId,
        /// The address of the member with that id.
        addr: String,
    },
    /// The address is taken.
    #[error("address {addr} already belongs to member {:x}: remove that member first", id.0)]
    AddressInUse {
        /// The member that uses it.
        id: MemberId,
        /// The address.
        addr: String,
    },
    /// There is no such member.
    #[error("member {:x} does not exist: it was never added, or was removed", id.0)]
    NotFound {
        /// The id.
        id: MemberId,
    },
    /// Only a learner can be promoted.
    #[error("member {:x} is already a voter", id.0)]
    NotLearner {
        /// The member.
        id: MemberId,
    },
    /// The learner has not caught up.
    #[error(
        "learner {:x} has not caught up: it has {matched} of {last} log entries; wait and try again",
        id.0
    )]
    NotReady {
        /// The learner.
        id: MemberId,
        /// Number of entries that it has.
        matched: u64,
        /// Number of entries that the leader has.
        last: u64,
    },
    /// Too few voters would be reachable after the change.
    #[error(
        "only {active} of {voters} voters would respond after this change, fewer than a majority: \
         start the members that are down, or remove them first"
    )]
    Unhealthy {
        /// Voters after the change that have answered the leader recently.
        active: usize,
        /// Voters after the change.
        voters: usize,
    },
    /// The last voter cannot be removed.
    #[error("member {:x} is the only voter: shut down the cluster instead", id.0)]
    LastVoter {
        /// The member.
        id: MemberId,
    },
    /// Another change is under way.
    #[error("another membership change is in progress: wait and try again")]
    InProgress,
    /// The leader could not be reached, or its answer was lost.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Replication progress of a member, as the leader knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Follower {
    /// Its id.
    pub id: MemberId,
    /// The last entry that it is known to have.
    pub matched: Option<u64>,
    /// How long ago it last answered; `None` if it never has. While it fails to store entries,
    /// answers to heartbeats do not count.
    pub silent: Option<Duration>,
}
