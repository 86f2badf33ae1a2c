//! Avoids split votes between distant members.
//!
//! Two members whose pre-votes cross on the way would grant both, and then each vote for itself. So
//! a member refuses a rival's pre-vote while its own is under way, unless the rival has the newer
//! log or, with equal logs, the higher id.
//!
//! Invariant: it refuses for one round trip, a third of an election timeout at most, so a member
//! that cannot win does not keep others from winning.

use crate::types::TypeConfig;
use openraft::raft::VoteRequest;
use quorate_seams::Moment;
use quorate_seams::sync::Mutex;
use std::time::Duration;

/// This member's last pre-vote, and when its answers are due.
#[derive(Debug, Default)]
pub(crate) struct Candidacy(Mutex<Option<(VoteRequest<TypeConfig>, Moment)>>);

impl Candidacy {
    pub(crate) fn begin(&self, own: VoteRequest<TypeConfig>, distance: Option<Duration>) {
        *self.0.lock() = distance.map(|round_trip| (own, Moment::now() + round_trip));
    }

    pub(crate) fn outranks(&self, rival: &VoteRequest<TypeConfig>) -> bool {
        let rank = |it: &VoteRequest<TypeConfig>| (it.last_log_id, it.vote.leader_id.voted_for);
        let own = self.0.lock();
        own.as_ref().is_some_and(|(own, due)| Moment::now() < *due && rank(own) > rank(rival))
    }
}
