//! Records which requests the followers have acknowledged: the proof that this member still leads.
//!
//! The leader assigns a number to every append request and heartbeat before sending it, and records
//! the reply; linearizable reads and leases wait here for a majority.
//!
//! openraft keeps the times of acknowledgements, too, but counts an acknowledgement for every
//! request that ends at the same entry, even for one that was sent later. A leader that was paused,
//! and deposed meanwhile, could confirm its leadership with replies from before the pause and serve
//! a stale read.
//!
//! Invariant: a reply counts for the request that it answers, never for a later one.

use crate::types::Membership;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Notify;

/// The number of a request or a read: whatever begins later has a greater one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SequenceNumber(u64);

/// The newest requests that the followers have acknowledged.
#[derive(Debug, Default)]
pub(crate) struct QuorumAcks {
    last: AtomicU64,
    /// By member id: the newest request that it has accepted.
    accepted: Mutex<BTreeMap<u64, SequenceNumber>>,
    changed: Notify,
}

impl QuorumAcks {
    /// The next number, greater than all before.
    pub(crate) fn next(&self) -> SequenceNumber {
        SequenceNumber(self.last.fetch_add(1, Ordering::SeqCst) + 1)
    }

    /// Records that a member has accepted a request: at that moment, it knew of no newer leader.
    pub(crate) fn record(&self, member: u64, request: SequenceNumber) {
        let mut accepted = self.accepted.lock();
        let newest = accepted.entry(member).or_default();
        *newest = request.max(*newest);
        drop(accepted);
        self.changed.notify_waiters();
    }

    /// Waits until a majority, including the leader itself, has accepted a request that was sent
    /// after `since`.
    pub(crate) async fn majority_since(
        &self,
        since: SequenceNumber,
        own: u64,
        members: &Membership,
    ) {
        loop {
            let changed = self.changed.notified();
            if self.has_majority_since(since, own, members) {
                return;
            }
            changed.await;
        }
    }

    /// In joint consensus, both a majority of the old voters and one of the new voters are needed.
    fn has_majority_since(&self, since: SequenceNumber, own: u64, members: &Membership) -> bool {
        let accepted = self.accepted.lock();
        let follows =
            |id: &&u64| **id == own || accepted.get(*id).is_some_and(|last| *last > since);
        let groups = members.get_joint_config();
        groups.iter().all(|voters| voters.iter().filter(follows).count() * 2 > voters.len())
    }
}

#[cfg(test)]
mod tests;
