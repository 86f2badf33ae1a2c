//! The leader's side of linearizable reads: a majority confirms that this member still leads, and
//! the read waits until everything committed before it has been applied (ReadIndex, section 6.4 of
//! the Raft thesis).
//!
//! Invariant: a read is confirmed only by replies to requests that were sent after it began, unless it
//! asks for the [`crate::leader_lease`].
//!
//! Each confirmation has its own heartbeats. openraft's would first wait for those in flight, which
//! takes up to another round trip. They go to as few voters as make a majority, and to the others
//! only if one of those is late.

mod preference;

use crate::leader_lease::Ticket;
use crate::network::{Follower, Network};
use crate::node::RaftNode;
use crate::transport::Lane;
use crate::types::attempt::Attempt;
use crate::types::{LogId, Vote};
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt};
use openraft::LinearizerOption;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::RaftError;
use preference::{Preference, patience};
use quorate_seams::{Monotonic, bug, timeout};
use quorate_store::{Error, Unavailability};
use quorate_types::{LogIndex, Term};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Debug)]
pub(crate) struct Linearizer {
    node: Arc<RaftNode>,
    network: Arc<Network>,
    applied: watch::Receiver<Option<LogIndex>>,
    preference: Preference,
}

impl Linearizer {
    pub(crate) fn new(
        node: Arc<RaftNode>,
        network: Arc<Network>,
        applied: watch::Receiver<Option<LogIndex>>,
    ) -> Self {
        Self { node, network, applied, preference: Preference::default() }
    }

    /// The last entry applied to the state.
    pub(crate) fn applied(&self) -> watch::Receiver<Option<LogIndex>> {
        self.applied.clone()
    }

    /// The index up to which a read that begins now must see the log; refused unless this member
    /// leads.
    pub(crate) async fn read_index(&self) -> Attempt<u64> {
        if bug("raft-reads-without-quorum") {
            return Attempt::Done(self.applied.borrow().map_or(0, |index| index.0));
        }
        self.read_log_id().await.map(|(_, index)| Attempt::Done(index))
    }

    /// The same without a confirmation; `None` unless this member has the lease.
    pub(crate) async fn leased_index(&self) -> Option<LogIndex> {
        // The lease is valid after the read has begun, so no later leader has committed anything before that.
        let term =
            self.node.peers.lease.term(self.node.membership().log_id().map(|it| it.index))?;
        // Nothing beyond the log is committed. So at rest, openraft's task need not be asked, which may be on another thread.
        if let Some(last) = self.network.log.state().last
            && last.term == Term(term)
            && *self.applied.borrow() >= Some(last.index)
        {
            // This path never waits, so a caller that reads in a loop must yield to other tasks here.
            tokio::task::coop::consume_budget().await;
            return Some(last.index);
        }
        let linearizer = self.node.raft.get_read_linearizer(LinearizerOption::new(None, true));
        let id = *linearizer.await.ok()?.read_log_id().log_id();
        (id.leader_id.term == term).then_some(LogIndex(id.index))
    }

    /// Term and index of the last entry that a read that begins now must see.
    async fn read_log_id(&self) -> Attempt<(u64, u64)> {
        let ticket = self.node.peers.lease.ticket();
        // Answered at once within openraft's lease, on which nothing relies here.
        match self.node.raft.get_read_linearizer(LinearizerOption::new(None, true)).await {
            Ok(linearizer) => {
                // It is of this leader's term.
                let id = *linearizer.read_log_id().log_id();
                if !self.leads_in(id.leader_id.term, ticket).await {
                    return Attempt::Refused(
                        "no majority confirmed that this member leads".to_owned(),
                    );
                }
                Attempt::Done((id.leader_id.term, id.index))
            }
            Err(RaftError::APIError(error)) => Attempt::Refused(error.to_string()),
            Err(RaftError::Fatal(fatal)) => Attempt::ended(&fatal),
        }
    }

    /// Whether a majority accepts a heartbeat that is sent now. Their promises extend the lease.
    async fn leads_in(&self, term: u64, ticket: Ticket) -> bool {
        // At most one change behind the membership that Raft uses, and the majorities of the two
        // overlap.
        let members = self.node.membership();
        let own = self.node.id().0;
        let ask = |id| {
            let link = self.network.link(id, members.get_node(&id)?, Lane::Control);
            link.assert_leadership(Vote::new_committed(term, own))
        };
        let configs = members.membership().get_joint_config();
        let mut voters: Vec<_> = members.voter_ids().filter(|id| *id != own).collect();
        self.preference.sort(&mut voters, &self.node.peers);
        let (first, others) = voters.split_at(needed(own, &voters, configs));
        let mut replies: FuturesUnordered<_> = first.iter().copied().filter_map(ask).collect();
        let mut tally = Tally { following: [own].into(), promised: [own].into() };
        if !others.is_empty() {
            let patience = patience(first, &self.node.peers);
            let confirmed = tally.await_quorum(&mut replies, configs);
            if timeout(&*self.node.clock, patience, confirmed).await != Some(true) {
                for late in first.iter().filter(|id| !tally.following.contains(id)) {
                    self.preference.record_miss(*late);
                }
                replies.extend(others.iter().copied().filter_map(ask));
            }
        }
        let leads = tally.await_quorum(&mut replies, configs).await;
        // An only voter elects itself without a vote that it could hold back.
        let votes = configs.iter().all(|voters| voters.contains(&own));
        if votes && is_quorum(&tally.promised, configs) {
            self.node.peers.lease.extend(ticket, term, members.log_id().map(|it| it.index));
        }
        leads
    }

    /// Has a majority confirm that this member leads. Returns its term and the index up to which it
    /// must apply the log to have everything that was committed before. `None` if it does not lead.
    pub(crate) async fn confirm(&self) -> Option<(Term, LogIndex)> {
        if bug("lease-leader-not-confirmed") {
            let term = self.node.raft.metrics().borrow_watched().current_term;
            return Some((Term(term), LogIndex(0)));
        }
        match self.read_log_id().await {
            Attempt::Done((term, index)) => Some((Term(term), LogIndex(index))),
            _ => None,
        }
    }

    /// Waits until the log is applied up to `known`, and has a majority confirm that this member
    /// leads: then the membership in that entry is committed.
    pub(crate) async fn settle(&self, known: Option<LogId>) -> Attempt<()> {
        let deadline = self.node.deadline();
        let index = known.map_or(LogIndex(0), |id| LogIndex(id.index));
        if let Err(error) = self.wait_applied(index, deadline).await {
            return Attempt::Refused(format!(
                "the previous membership change is not committed: {error}"
            ));
        }
        match self.node.within(deadline, self.read_log_id()).await {
            Some(confirmed) => confirmed.map(|_| Attempt::Done(())),
            None => Attempt::Refused("no majority confirmed that this member leads".to_owned()),
        }
    }

    /// Waits until this member has applied an entry.
    pub(crate) async fn wait_applied(
        &self,
        index: LogIndex,
        deadline: Monotonic,
    ) -> Result<(), Error> {
        if bug("raft-reads-before-applied") || *self.applied.borrow() >= Some(index) {
            return Ok(());
        }
        // Boxed, so that the future of a read that does not have to wait stays small.
        Box::pin(self.wait_until_applied(index, deadline)).await
    }

    async fn wait_until_applied(&self, index: LogIndex, deadline: Monotonic) -> Result<(), Error> {
        let mut applied = self.applied();
        let reached = async move { applied.wait_for(|seen| *seen >= Some(index)).await.is_ok() };
        match self.node.within(deadline, reached).await {
            Some(true) => Ok(()),
            Some(false) => Err(Unavailability::Stopped.error()),
            None => Err(Error::Timeout),
        }
    }
}

/// How many of the voters, from the first on, make a majority with this member.
fn needed(own: u64, voters: &[u64], configs: &[BTreeSet<u64>]) -> usize {
    let mut members = BTreeSet::from([own]);
    for (count, voter) in voters.iter().enumerate() {
        if is_quorum(&members, configs) {
            return count;
        }
        members.insert(*voter);
    }
    voters.len()
}

/// The members that have accepted the heartbeats of one confirmation.
struct Tally {
    following: BTreeSet<u64>,
    promised: BTreeSet<u64>,
}

impl Tally {
    /// Adds replies until a majority follows; false if it never does. Cancelling it loses no reply.
    async fn await_quorum<E>(
        &mut self,
        replies: &mut (impl Stream<Item = Result<Option<Follower>, E>> + Unpin),
        configs: &[BTreeSet<u64>],
    ) -> bool {
        while !is_quorum(&self.following, configs) {
            let Some(reply) = replies.next().await else { return false };
            if let Ok(Some(Follower { id, has_promised })) = reply {
                self.following.insert(id);
                self.promised.extend(has_promised.then_some(id));
            }
        }
        true
    }
}

/// In joint consensus, both a majority of the old voters and one of the new voters are needed.
pub(crate) fn is_quorum(members: &BTreeSet<u64>, configs: &[BTreeSet<u64>]) -> bool {
    configs.iter().all(|voters| voters.intersection(members).count() * 2 > voters.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmation_needs_half_of_the_other_voters() {
        assert_eq!(needed(1, &[], &[[1].into()]), 0);
        assert_eq!(needed(1, &[3, 2], &[[1, 2, 3].into()]), 1);
        assert_eq!(needed(1, &[2, 3, 4, 5], &[[1, 2, 3, 4, 5].into()]), 2);
        assert_eq!(needed(1, &[2, 4, 3, 5], &[[1, 2, 3].into(), [1, 4, 5].into()]), 2);
        assert_eq!(needed(9, &[1, 2, 3], &[[1, 2, 3].into()]), 2, "a leader without a vote");
    }

    #[test]
    fn joint_consensus_needs_both_majorities() {
        let changing = [[1, 2, 3].into(), [1, 4, 5].into()];
        assert!(!is_quorum(&[1, 2].into(), &changing));
        assert!(is_quorum(&[1, 2, 5].into(), &changing));
        assert!(!is_quorum(&[9, 2, 5].into(), &changing), "a leader without a vote");
    }
}
