//! Who votes, by what the Raft members themselves know.

use crate::cluster::Cluster;
use crate::host::Started;
use quorate_member::MemberStore;
use quorate_runtime::Instance;
use quorate_seams::Host;
use quorate_types::Term;
use std::time::Duration;

/// How long a leader may take to confirm that it leads.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// The membership in the log of one member.
pub(crate) struct Membership {
    /// The host of that member.
    pub(super) known_by: Host,
    pub(super) is_of_leader: bool,
    pub(super) term: Term,
    is_joint: bool,
    /// The host of each voter; `None` if its disk is gone.
    pub(super) voters: Vec<Option<Host>>,
}

impl Membership {
    /// That of the running member which has got furthest.
    pub(super) fn newest(cluster: &Cluster) -> Option<Self> {
        let running = |host| Some((host, member_of(&cluster.instance(host)?)?));
        let members = cluster.hosts().into_iter().filter_map(running);
        let (known_by, member) = members.max_by_key(|(_, member)| {
            let consensus = member.consensus();
            (
                consensus.leadership().borrow().term,
                consensus.is_leading(),
                *consensus.applied().borrow(),
            )
        })?;
        let consensus = member.consensus();
        let host_of = |id| {
            cluster
                .hosts()
                .into_iter()
                .find(|host| cluster.state(*host, |it| it.member == Some(id)))
        };
        let term = consensus.leadership().borrow().term;
        Some(Self {
            known_by,
            term,
            is_of_leader: consensus.is_leading(),
            is_joint: consensus.in_transition(),
            voters: consensus.voters().into_keys().map(host_of).collect(),
        })
    }

    /// That of a leader which a majority has just confirmed, so that no other can take its place.
    pub(crate) async fn confirmed(cluster: &Cluster) -> Option<Self> {
        let leader = Self::newest(cluster)?.known_by;
        let confirm = |Started { instance, .. }| async move {
            member_of(&instance)?.consensus().read_barrier().await.ok()
        };
        cluster.on(leader, CONFIRM_TIMEOUT, confirm).await??;
        Self::newest(cluster).filter(|it| it.known_by == leader && it.is_of_leader && !it.is_joint)
    }

    /// Whether a majority of the voters keeps its data without this host's disk, even if it is about to get a vote.
    pub(crate) fn outlasts(&self, host: Host, may_be_promoted: bool) -> bool {
        let voters = self.voters.len() + usize::from(may_be_promoted && !self.votes(host));
        2 * self.voters.iter().flatten().filter(|it| **it != host).count() > voters
    }

    pub(super) fn votes(&self, host: Host) -> bool {
        self.voters.contains(&Some(host))
    }

    pub(super) fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    pub(super) fn votes_of(&self, hosts: &[Host]) -> usize {
        hosts.iter().filter(|host| self.votes(**host)).count()
    }
}

fn member_of(instance: &Instance) -> Option<MemberStore> {
    Some(instance.maintenance().running().first()?.durable()?.core().clone())
}
