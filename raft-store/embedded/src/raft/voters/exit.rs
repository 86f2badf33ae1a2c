//! Decides whether a member that stops has to wait, and what its exit costs, without a clock or any I/O.

use super::situation::majority;
use super::{MemberState, Situation};
use quorate_types::MemberId;
use serde::{Deserialize, Serialize};

/// The leader's answer to an instance that stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Exit {
    /// Whether its vote or its leadership is about to move to another instance.
    pub is_moving: bool,
    /// Whether the cluster needs it for now, even if its own work is done.
    pub must_stay: bool,
    /// What it would cost at this moment.
    pub cost: Cost,
}

/// What the cluster loses until an instance returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum Cost {
    /// It has no vote.
    Nothing,
    /// A vote. So many of the other voters can still fail.
    Vote { tolerance: usize },
    /// The majority, which so many instances that go on running need.
    Majority { running: usize },
}

impl Exit {
    pub(in crate::raft) const FREE: Self =
        Self { is_moving: false, must_stay: false, cost: Cost::Nothing };
}

impl Situation {
    /// The answer to a member that stops. `running` counts the instances that do not. `is_awaited` says whether others that stop still need the store.
    pub(in crate::raft) fn exit(&self, id: MemberId, running: usize, is_awaited: bool) -> Exit {
        let Some(voter) = self.voters().find(|it| it.id == id) else { return Exit::FREE };
        let counts = |it: &MemberState| it.is_live() && it.is_ready && it.stop.is_none();
        let quorum = self.voters().count() / 2 + 1;
        let cost = match self.voters().filter(|it| counts(it)).count().checked_sub(quorum) {
            Some(tolerance) => Cost::Vote { tolerance },
            None => Cost::Majority { running },
        };
        if !majority(self.voters(), MemberState::runs) {
            return Exit { is_moving: false, must_stay: !self.knows_all_candidates, cost };
        }
        let has_heir = voter.is_leader && !self.heirs().is_empty();
        let is_moving = has_heir || self.has_successor() || self.demote_replaced_voter().is_some();
        let is_starting = |it: &MemberState| it.runs() && it.stop.is_none() && !counts(it);
        let may_be_relieved =
            is_moving || !self.knows_all_candidates || self.voters().any(is_starting);
        let is_needed = matches!(cost, Cost::Majority { .. });
        let must_stay = has_heir || is_needed && (may_be_relieved || is_awaited);
        // Before it has heard from all instances, a leader cannot tell that there is no successor.
        Exit { is_moving: is_moving || !self.knows_all_candidates, must_stay, cost }
    }
}
