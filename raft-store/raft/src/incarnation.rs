//! The incarnation of a member's log: a random number, drawn when the log is created, that
//! distinguishes it from every other log of the same member.
//!
//! A member whose data directory was emptied has lost votes and entries that the others rely on.
//! Under its old id, it could help to elect a leader that lacks acknowledged writes. So the
//! membership records the incarnation of every voter's log (see [`crate::consensus::membership`]), and every
//! message to a voter names it. A member whose log has another incarnation rejects such a message
//! and stops: it has to rejoin as a new member, which begins as a learner. Forwarded client
//! requests do not name an incarnation; instead, their answers name the log that they come from.
//!
//! Invariants: a learner gets a vote only after its incarnation has been recorded; a member with an
//! empty log forms a cluster only if every peer reports that it knows of none. The first entry of a
//! new cluster records the incarnations of its voters; the leader adds the missing ones later.

use crate::error::REPLACE;
use quorate_seams::bug;
use tokio::sync::watch;

/// The incarnation of this member's log, and whether the cluster has recorded a different one.
#[derive(Debug)]
pub(crate) struct LogIncarnation {
    own: u64,
    replaced: watch::Sender<Option<String>>,
}

impl LogIncarnation {
    pub(crate) fn new(own: u64) -> Self {
        Self { own, replaced: watch::Sender::new(None) }
    }

    /// The number; 0 if the log was created without one.
    pub(crate) fn own(&self) -> u64 {
        self.own
    }

    /// Why this member has stopped taking part, once a message was addressed to another log of it.
    pub(crate) fn replaced(&self) -> watch::Receiver<Option<String>> {
        self.replaced.subscribe()
    }

    /// Rejects a message for a log other than this member's; 0 matches any.
    pub(crate) fn check(&self, expected: u64) -> Result<(), String> {
        if expected == 0 || expected == self.own || bug("raft-believes-any-incarnation") {
            return Ok(());
        }
        let reason = format!(
            "the cluster knows a different log of this member: its data directory was emptied or \
             replaced, so its vote cannot be trusted; {REPLACE}"
        );
        self.replaced.send_if_modified(|known| {
            let first = known.is_none();
            if first {
                tracing::error!(own = self.own, expected, "{reason}");
                *known = Some(reason.clone());
            }
            first
        });
        Err(reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_message_for_another_incarnation_is_refused_and_fatal() {
        let incarnation = LogIncarnation::new(7);
        assert_eq!(incarnation.check(0), Ok(()));
        assert_eq!(incarnation.check(7), Ok(()));
        assert_eq!(*incarnation.replaced().borrow(), None);
        let reason = incarnation.check(8).unwrap_err();
        assert_eq!(*incarnation.replaced().borrow(), Some(reason));
        assert!(
            LogIncarnation::new(0).check(8).is_err(),
            "a log that nobody named is not the one named"
        );
    }
}
