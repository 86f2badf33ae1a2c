//! Detects that this member was removed from its cluster.
//!
//! After its removal, nobody sends a member anything, often not even the entry that removes it: to
//! itself, it looks merely disconnected. So it regularly asks the others for the membership.
//!
//! Invariant: a member considers itself removed only if a majority of the voters of a membership
//! without it report that membership: then it cannot be lost any more. A member that has not been
//! added yet does not count as removed.

use crate::consensus::Consensus;
use crate::consensus::inbound::decode_description;
use crate::transport::{Lane, Method, Peer};
use crate::types::members::{ClusterMember, Role};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_types::MemberId;
use std::collections::BTreeMap;

/// The membership as reported by each member that answered.
type Descriptions = BTreeMap<MemberId, Vec<ClusterMember>>;

impl Consensus {
    /// Waits until this member finds that it was removed from its cluster. Until it is stopped, it
    /// keeps serving the state that it has, which becomes stale.
    pub async fn removed(&self) {
        let node = &self.inner.node;
        loop {
            node.clock.sleep(node.options.timing.election_max).await;
            let (known, belongs) = self.others();
            // A removed leader steps down, and may never learn who leads afterwards.
            if belongs && self.inner.leadership.is_leading() {
                continue;
            }
            // Asking one of them in turn is enough to learn that nothing has changed.
            let at = usize::try_from(node.clock.now().0.as_millis()).unwrap_or_default();
            let one = known.get(at % known.len().max(1)).cloned();
            let descriptions = self.describe(one.into_iter().collect()).await;
            let suspects = descriptions.values().any(|members| is_left_out(node.id(), members));
            if suspects && was_removed(node.id(), &self.describe(known).await) {
                return;
            }
        }
    }

    /// The other members that this one knows, and whether the membership contains this member.
    fn others(&self) -> (Vec<ClusterMember>, bool) {
        let (own, mut members) = (self.inner.node.id(), self.members());
        let all = members.len();
        members.retain(|member| member.id != own);
        let belongs = members.len() < all;
        (members, belongs)
    }

    /// Asks members for the membership; leaves out those that do not answer.
    async fn describe(&self, members: Vec<ClusterMember>) -> Descriptions {
        let node = &self.inner.node;
        let ask = |member: ClusterMember| async move {
            let peer = Peer { id: member.id, addr: member.addr, lane: Lane::Control };
            let limit = node.time_limit(member.id);
            let answer = node.transport.call(&peer, Method::Describe, Bytes::new(), limit).await;
            let (cluster, members) = decode_description(answer.ok()?).ok()?;
            (cluster == node.options.cluster).then_some((member.id, members))
        };
        let asked: FuturesUnordered<_> = members.into_iter().map(ask).collect();
        asked.filter_map(std::future::ready).collect().await
    }
}

fn is_left_out(own: MemberId, members: &[ClusterMember]) -> bool {
    !members.is_empty() && members.iter().all(|member| member.id != own)
}

/// Whether a majority of the voters of a membership without this member report that membership.
fn was_removed(own: MemberId, descriptions: &Descriptions) -> bool {
    descriptions.values().filter(|members| is_left_out(own, members)).any(|members| {
        let voters: Vec<_> = members.iter().filter(|member| member.role == Role::Voter).collect();
        let agrees = |voter: &&&ClusterMember| {
            descriptions.get(&voter.id).is_some_and(|members| is_left_out(own, members))
        };
        voters.iter().filter(agrees).count() * 2 > voters.len()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn descriptions(answers: &[(u64, &[u64])]) -> Descriptions {
        let voter = |id: &u64| ClusterMember::new(MemberId(*id), "", Role::Voter);
        let members = |ids: &[u64]| ids.iter().map(voter).collect();
        answers.iter().map(|(id, ids)| (MemberId(*id), members(ids))).collect()
    }

    #[test]
    fn removal_must_be_confirmed_by_a_majority_of_the_remaining_members() {
        let removed = |answers: &[(u64, &[u64])]| was_removed(MemberId(3), &descriptions(answers));
        assert!(removed(&[(1, &[1, 2]), (2, &[1, 2])]));
        assert!(removed(&[(1, &[1])]), "one of two was removed");
        assert!(!removed(&[(1, &[1, 2])]), "the change may still be lost");
        assert!(!removed(&[(1, &[1, 2]), (2, &[1, 2, 3])]));
        assert!(removed(&[(1, &[1, 2, 4]), (2, &[1, 2, 3]), (4, &[1, 2, 4])]));
        assert!(!removed(&[(1, &[]), (2, &[])]), "they know of no cluster yet");
        assert!(!removed(&[]), "nobody answers");
    }
}
