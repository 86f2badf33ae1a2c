//! The leader's lease: a time after a confirmation in which no other member can be elected, so that
//! reads which ask for it need no confirmation of their own (section 6.4.1 of the Raft thesis).
//!
//! A follower that accepts a heartbeat promises that no vote of its own leaves it for [`PROMISE`]:
//! neither for another member, nor as a request for itself. Once a majority has promised, the leader
//! has a lease for [`LEASE`] from before it sent those heartbeats. Every election needs one of that
//! majority. This does not rest on openraft's lease, which a restart forgets, and whose length may
//! differ between members. With usual timeouts that one is longer, so no vote has to wait.
//!
//! Invariants:
//! - A member that restarts keeps the promise that it may have made. It never leads in the same
//!   term again, so the rest of this state may be lost.
//! - A leader ends its lease for the rest of its term before it asks anybody to take over. Only
//!   such an election does not wait for promises.
//! - A leader's lease ends when it votes, and when the membership changes.
//!
//! Assumption: while a follower's monotonic clock counts [`PROMISE`], the leader's counts at least
//! [`LEASE`]. Nothing but the reads that ask for the lease depends on it.

use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, sleep_until};
use std::time::Duration;

/// Part of the protocol: a leader counts on it, so no release may shorten it.
const PROMISE: Duration = Duration::from_millis(200);
const LEASE: Duration = Duration::from_millis(150);

/// This member's promise as a follower, and its lease as a leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderLease(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// How many votes this member has cast or requested.
    votes: u64,
    promised_until: Option<Moment>,
    held: Option<Held>,
    /// The last term in which this member has asked another one to take over.
    transferred: u64,
}

#[derive(Clone, Copy, Debug)]
struct Held {
    term: u64,
    /// The log index of the membership whose majority has promised.
    membership: Option<u64>,
    until: Moment,
}

/// Taken before openraft is asked who leads. A vote that is cast after that makes it void.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ticket {
    votes: u64,
    taken_at: Moment,
}

impl LeaderLease {
    /// Keeps the promise that this member may have made just before it stopped.
    pub(crate) fn after_restart(&self) {
        self.0.lock().promised_until = Some(Moment::now() + PROMISE);
    }

    pub(crate) fn ticket(&self) -> Ticket {
        Ticket { votes: self.0.lock().votes, taken_at: Moment::now() }
    }

    /// Makes the promise for an accepted heartbeat, and returns whether that was possible.
    pub(crate) fn promise(&self, ticket: Ticket) -> bool {
        let mut state = self.0.lock();
        let is_valid = state.votes == ticket.votes;
        if is_valid {
            state.promised_until = Some(Moment::now() + PROMISE);
        }
        is_valid
    }

    /// Waits until a vote that openraft has cast may leave this member. `is_transfer` is whether the
    /// leader has asked for the election.
    pub(crate) async fn release_vote(&self, is_transfer: bool) {
        let promised_until = {
            let mut state = self.0.lock();
            state.votes += 1;
            state.held = None;
            state.promised_until
        };
        if let Some(until) = promised_until
            && !is_transfer
            && until > Moment::now()
        {
            sleep_until(until).await;
        }
    }

    /// Records that a majority has promised, in answer to heartbeats that were sent after the ticket.
    pub(crate) fn extend(&self, ticket: Ticket, term: u64, membership: Option<u64>) {
        let mut state = self.0.lock();
        if state.votes == ticket.votes && term > state.transferred {
            state.held = Some(Held { term, membership, until: ticket.taken_at + LEASE });
        }
    }

    /// Must be called before another member is asked to take over. The request may arrive at any
    /// later time, so there is no further lease in this term.
    pub(crate) fn end_for_transfer(&self, term: u64) {
        let mut state = self.0.lock();
        state.transferred = state.transferred.max(term);
        state.held = None;
    }

    /// The term in which this member has the lease now.
    pub(crate) fn term(&self, membership: Option<u64>) -> Option<u64> {
        let held = self.0.lock().held?;
        (held.membership == membership && Moment::now() < held.until).then_some(held.term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::simulate;

    #[test]
    fn a_vote_voids_the_lease_and_what_is_under_way() {
        simulate(1, async |_| {
            let lease = LeaderLease::default();
            let ticket = lease.ticket();
            lease.extend(ticket, 3, None);
            assert_eq!(lease.term(None), Some(3));
            assert_eq!(lease.term(Some(9)), None, "another membership");
            lease.release_vote(false).await;
            lease.extend(ticket, 3, None);
            assert_eq!(lease.term(None), None);
            assert!(!lease.promise(ticket));
        });
    }

    #[test]
    fn there_is_no_lease_in_the_term_of_a_transfer() {
        simulate(1, async |_| {
            let lease = LeaderLease::default();
            lease.end_for_transfer(3);
            lease.extend(lease.ticket(), 3, None);
            assert_eq!(lease.term(None), None);
            lease.extend(lease.ticket(), 5, None);
            assert_eq!(lease.term(None), Some(5));
        });
    }
}
