//! The operator, who changes the membership during faults, one change at a time.
//!
//! Invariant: the operator follows the manual: lost members are replaced under new ids, and after every change the
//! healthy voters are still a majority.

use crate::cluster::{Cluster, Health, Node, host_of};
use quorate_member::MemberStore;
use quorate_raft::{ClusterMember, MembershipChange, MembershipError, Role};
use quorate_seams::{Crash, SharedRandom, timeout};
use quorate_store::Store;
use quorate_types::MemberId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The limit of members, former ones included.
const MAX_IDS: u64 = 14;
/// The time limit for a change, which must suffice while faults continue.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(16);

/// One operator.
pub(crate) struct Operator {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) random: SharedRandom,
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

impl Operator {
    /// Makes one change, unless another is in progress.
    pub(crate) async fn change(&self) {
        let cluster = &self.cluster;
        if cluster.changing.swap(true, Ordering::Relaxed) {
            return;
        }
        let lost = cluster.with_health(Health::Lost).first().copied();
        let voter = self.healthy_voter();
        match (lost, voter, self.random.below(5)) {
            (Some(lost), ..) => {
                self.remove(lost).await;
                self.grow(true).await;
            }
            (None, Some(voter), 0) => self.remove(voter).await,
            (None, Some(voter), 1) => {
                if self.grow(true).await {
                    self.remove(voter).await;
                }
            }
            (None, _, 2) => self.relocate().await,
            (None, _, 3) => {
                if self.grow(false).await {
                    let learner = MemberId(cluster.newest_id());
                    self.remove(learner).await;
                }
            }
            _ => {
                self.grow(true).await;
            }
        }
        cluster.changing.store(false, Ordering::Relaxed);
    }

    /// A random healthy voter without which the others still have a majority.
    fn healthy_voter(&self) -> Option<MemberId> {
        let (voters, damaged) = self.cluster.voters_and_damaged();
        let left = voters.len().checked_sub(1)?;
        if left < 3 || (left - damaged) * 2 <= left {
            return None;
        }
        let nodes = self.cluster.nodes();
        let healthy: Vec<_> = voters.into_iter().filter(|id| !nodes[id].is_damaged()).collect();
        let at = usize::try_from(self.random.below(healthy.len() as u64)).unwrap_or(0);
        healthy.get(at).copied()
    }

    /// Adds a member; false if that fails or the limit of members is reached.
    async fn grow(&self, promoted: bool) -> bool {
        let cluster = &self.cluster;
        if cluster.newest_id() >= MAX_IDS {
            return false;
        }
        let (id, addr) = cluster.add_machine();
        if !self.carry_out(MembershipChange::Add { id, addr, joining: false }).await {
            return false;
        }
        cluster.start(id);
        if self.random.below(3) == 0 {
            cluster.clock.sleep(ms(self.random.below(500))).await;
        }
        if promoted {
            if !self.carry_out(MembershipChange::Promote { id }).await {
                return false;
            }
            if let Some(node) = cluster.nodes().get_mut(&id) {
                node.voter = true;
            }
        }
        true
    }

    async fn remove(&self, id: MemberId) {
        let cluster = &self.cluster;
        if let Some(node) = cluster.nodes().get_mut(&id) {
            node.voter = false;
        }
        if self.carry_out(MembershipChange::Remove { id, force: false }).await {
            // Until its machine is removed it keeps running, and must not disturb the others.
            cluster.clock.sleep(ms(self.random.below(600))).await;
            cluster.retire(id);
        }
    }

    /// Moves a member to another address. The member itself moves either before or after the change of the membership.
    async fn relocate(&self) {
        let cluster = &self.cluster;
        let up = cluster.with_health(Health::Up);
        let at = usize::try_from(self.random.below(up.len().max(1) as u64)).unwrap_or(0);
        let Some(id) = up.get(at).copied() else { return };
        let (voters, _) = cluster.voters_and_damaged();
        // A damaged member may be lost during the move.
        let sound = |other: &MemberId| !cluster.nodes()[other].is_damaged();
        let others = up.iter().filter(|other| **other != id && voters.contains(other));
        let others = others.filter(|other| sound(other)).count();
        if others * 2 <= voters.len() {
            // The membership change could not be committed as long as the others use the old address.
            return;
        }
        let addr = format!("member-{id}:{}", 2 + self.random.below(1000));
        let change = MembershipChange::Move { id, addr: addr.clone() };
        // A leader that knows of the move only uses the new address. If the member's vote is needed because another
        // member is down, the member must therefore move first.
        let told_first = self.random.below(2) == 0 && up == cluster.ids();
        if told_first && !self.carry_out(change.clone()).await {
            return;
        }
        cluster.take_down(id, Crash::KeepAll);
        if let Some(node) = cluster.nodes().get_mut(&id) {
            node.addr = addr;
        }
        cluster.clock.sleep(ms(self.random.below(100))).await;
        cluster.start(id);
        if !told_first {
            self.carry_out(change).await;
        }
    }

    /// Sends the change to random members until it is made.
    async fn carry_out(&self, change: MembershipChange) -> bool {
        let cluster = &self.cluster;
        let give_up = cluster.control.now() + cluster.plan.stretch(CHANGE_TIMEOUT);
        let mut last = None;
        while cluster.control.now() < give_up && !cluster.findings.any() {
            if let Some((via, core)) = self.whom_to_ask(&change) {
                if cluster.plan.faults.haste {
                    self.begin(via, core.clone(), change.clone()).await;
                }
                match self.attempt(via, core, &change).await {
                    Some(Ok(())) => return true,
                    Some(Err(error)) => last = Some(error),
                    None => {}
                }
            }
            cluster.clock.sleep(ms(20 + self.random.below(150))).await;
        }
        // All random choices may have been a member that has moved and knows no leader.
        for id in cluster.with_health(Health::Up) {
            if let Some((core, _)) = cluster.core(id)
                && let Some(Ok(())) = self.attempt(id, core, &change).await
            {
                return true;
            }
        }
        cluster
            .findings
            .violation(format!("{change:?} keeps failing: {last:?}; {}", cluster.status_report()));
        false
    }

    /// Sends the change to a leader, and soon gives up on it. It may then be in any state, from not received to
    /// committed.
    async fn begin(&self, via: MemberId, core: MemberStore, change: MembershipChange) {
        if core.status().leading().is_none() {
            // A follower would forward the request, and the leader would continue with it.
            return;
        }
        let (control, limit) = (&self.cluster.control, ms(self.random.below(40)));
        let clock = control.clock(host_of(via));
        let begun = control.spawn_on(host_of(via), async move {
            timeout(&*clock, limit, ask(&core, change)).await.is_some()
        });
        // The member may be paused or stopped.
        let _ = timeout(&*self.cluster.clock, ms(2500), begun).await;
    }

    /// Sends the change to a member; `None` if it does not answer.
    async fn attempt(
        &self,
        via: MemberId,
        core: MemberStore,
        change: &MembershipChange,
    ) -> Option<Result<(), MembershipError>> {
        let (cluster, asking) = (&self.cluster, change.clone());
        let asked = cluster.control.spawn_on(host_of(via), async move { ask(&core, asking).await });
        let limit = cluster.plan.stretch(ms(2500));
        match timeout(&*cluster.clock, limit, asked).await.and_then(Result::ok)? {
            Ok(members) => self.check(&distinct(&members), &members),
            // An earlier attempt has succeeded, but its response was lost.
            Err(error) if was_made(change, &error) => {}
            Err(error) => return Some(Err(error)),
        }
        self.check_kept(change);
        Some(Ok(()))
    }

    /// A random member, or every other time the one that has moved: if it is the leader, the others look for it at its
    /// old address.
    fn whom_to_ask(&self, change: &MembershipChange) -> Option<(MemberId, MemberStore)> {
        let cluster = &self.cluster;
        if let MembershipChange::Move { id, .. } = change
            && self.random.below(2) == 0
            && let Some((core, _)) = cluster.core(*id)
        {
            return Some((*id, core));
        }
        cluster.any(&*self.random).map(|(via, core, _)| (via, core))
    }

    /// Checks that an acknowledged change cannot be lost: no majority of the voters may lack it.
    fn check_kept(&self, change: &MembershipChange) {
        let nodes = self.cluster.nodes();
        let voters = || nodes.values().filter(|node| node.voter && node.health != Health::Gone);
        let lacks = |node: &&Node| {
            let known = node.core.as_ref().map(|core| core.consensus().members());
            // A member that has just started may not know the membership yet.
            let known = known.filter(|members| !members.is_empty());
            !node.is_damaged() && known.is_some_and(|members| !is_in(&members, change))
        };
        if voters().filter(lacks).count() * 2 > voters().count() {
            drop(nodes);
            let status = self.cluster.status_report();
            let found = format!(
                "{change:?} was acknowledged, but most members do not know of it: {status}"
            );
            self.cluster.findings.violation(found);
        }
    }

    /// Checks that no id and no address occurs twice in the response to a change.
    fn check(&self, ids: &[MemberId], members: &[ClusterMember]) {
        let mut addresses: Vec<_> = members.iter().map(|member| &member.addr).collect();
        addresses.sort();
        addresses.dedup();
        if ids.len() != members.len() || addresses.len() != members.len() {
            self.cluster.findings.violation(format!("members occur twice: {members:?}"));
        }
    }
}

fn was_made(change: &MembershipChange, error: &MembershipError) -> bool {
    match change {
        MembershipChange::Promote { .. } => matches!(error, MembershipError::NotLearner { .. }),
        MembershipChange::Remove { .. } => matches!(error, MembershipError::NotFound { .. }),
        _ => false,
    }
}

/// Whether this membership includes the change.
fn is_in(members: &[ClusterMember], change: &MembershipChange) -> bool {
    let any = |fits: &dyn Fn(&ClusterMember) -> bool| members.iter().any(fits);
    match change {
        MembershipChange::Add { id, .. } => any(&|it| it.id == *id),
        MembershipChange::Promote { id } => any(&|it| it.id == *id && it.role == Role::Voter),
        MembershipChange::Remove { id, .. } => !any(&|it| it.id == *id),
        MembershipChange::Move { id, addr } => any(&|it| it.id == *id && it.addr == *addr),
        MembershipChange::Publish { .. } => true,
    }
}

fn distinct(members: &[ClusterMember]) -> Vec<MemberId> {
    let mut ids: Vec<_> = members.iter().map(|member| member.id).collect();
    ids.sort();
    ids.dedup();
    ids
}

async fn ask(
    core: &MemberStore,
    change: MembershipChange,
) -> Result<Vec<ClusterMember>, MembershipError> {
    match change {
        MembershipChange::Add { id, addr, .. } => core.add_learner(id, addr).await,
        MembershipChange::Promote { id } => core.promote(id).await,
        MembershipChange::Remove { id, .. } => core.remove(id).await,
        MembershipChange::Move { id, addr } => core.relocate(id, addr).await,
        MembershipChange::Publish { .. } => unreachable!("operators do not tell for members"),
    }
}
