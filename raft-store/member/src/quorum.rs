//! Whether a majority of the voters runs, as far as this member can tell. This is for messages and
//! for decisions of operators: safety never depends on it.

use crate::member_store::MemberStore;
use bytes::Bytes;
use quorate_raft::{ADVISE_AFTER, ClusterMember, Method, Role};
use quorate_seams::timeout;
use quorate_store::{Error, Store, Unavailability};
use quorate_types::MemberId;

impl MemberStore {
    /// Whether this member hears from a leader or, as the leader, from a majority.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        let (silent, mut voters) = (self.silent_followers(), self.members());
        voters.retain(|member| member.role == Role::Voter);
        let heard = voters.iter().filter(|voter| !silent.contains(&voter.id)).count();
        Store::status(self).leader.is_some() && 2 * heard > voters.len()
    }

    /// On the leader, the members that have not answered for two election timeouts.
    #[must_use]
    pub fn silent_followers(&self) -> Vec<MemberId> {
        let (limit, mut followers) =
            (2 * self.consensus().timing().election_max, self.consensus().followers());
        followers.retain(|it| it.id != self.id() && it.silent.is_none_or(|time| time > limit));
        followers.into_iter().map(|it| it.id).collect()
    }

    /// Whether a member answers this one now.
    pub async fn reaches(&self, other: &ClusterMember) -> bool {
        let clock = &*self.inner.seams.clock;
        let limit =
            self.consensus().time_limit(other.id).max(self.inner.options.timing.election_max);
        let hello = self.consensus().ask_member(other.id, &other.addr, Method::Hello, Bytes::new());
        other.id == self.id() || matches!(timeout(clock, limit, hello).await, Some(Ok(_)))
    }

    /// Notes that another process has reported a leader, so that no error advises a recovery.
    #[doc(hidden)]
    pub fn note_reported_leader(&self) {
        self.inner.contact.note_leader();
    }

    /// Adds the cause to the error of a request that has failed for lack of a majority. After
    /// minutes without a leader, it also names the ways to recover.
    #[must_use]
    pub fn explain(&self, error: Error) -> Error {
        if !error.is_transient() || self.has_majority() || self.inner.state().is_err() {
            return error;
        }
        if self.consensus().voters().len() < 2 {
            return error;
        }
        let cause = match &error {
            Error::Unavailable { reason, .. } => reason.clone(),
            other => other.to_string(),
        };
        let reason = format!("{cause}: {}", self.describe_lack_of_leader());
        Error::Unavailable {
            kind: Unavailability::of(&error),
            reason,
            certainty: error.certainty(),
        }
    }

    fn describe_lack_of_leader(&self) -> String {
        let voters = self.consensus().voters();
        let peers = self.consensus().peers();
        let is_reached = |id: &&MemberId| {
            **id == self.id() || peers.iter().any(|it| it.id == **id && it.healthy)
        };
        let has_leader = Store::status(self).leader.is_some();
        if !has_leader && 2 * voters.keys().filter(is_reached).count() > voters.len() {
            return "this member reaches most voters, but hears from no leader".to_owned();
        }
        let fact = format!("this member reaches no majority of the {} voters", voters.len());
        if has_leader || self.inner.contact.leaderless_for() < ADVISE_AFTER {
            return format!("{fact}; check that the others run");
        }
        format!(
            "{fact}; start the others, or, if they are lost for good, use force-new-cluster or \
             restore a backup"
        )
    }
}
