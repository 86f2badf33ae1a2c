//! `instance.json`: all that an instance remembers, apart from its member's data.

use super::AutopilotSettings;
use crate::layout::FORMAT;
use crate::raft::server::first_revision;
use crate::{Error, MemberSettings};
use quorate_seams::Seams;
use quorate_types::{ClusterId, MemberId, Revision};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// Identifies the data directory of an instance: it is drawn at the first start, and lost with the disk. As text, it has
/// 16 hexadecimal digits.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(into = "String", try_from = "String")]
pub struct InstanceId(pub(super) u64);

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for InstanceId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let digits = text.trim();
        match u64::from_str_radix(digits, 16) {
            Ok(id) if digits.len() == 16 => Ok(Self(id)),
            _ => {
                let reason = format!(
                    "{text:?} is not the id of an instance: use the 16 hexadecimal digits that a waiting instance \
                     logs, and keeps in instance.json"
                );
                Err(Error::Setting { field: "founder", reason })
            }
        }
    }
}

impl TryFrom<String> for InstanceId {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<InstanceId> for String {
    fn from(id: InstanceId) -> Self {
        id.to_string()
    }
}

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    pub format: u32,
    pub id: InstanceId,
    pub as_founder: Founder,
    /// The instances with which it has promised to found the cluster, or has founded it.
    pub founders: Founders,
    /// Which founder answered at each seed, at the time of the promise. A lone founder adds the seeds that it is given later.
    pub seeds: BTreeMap<String, InstanceId>,
    pub lineage: Option<Lineage>,
    pub member: Option<MemberId>,
    /// Whether that member has run, so that it must not begin again with an empty log.
    pub has_log: bool,
    /// Whether that member was added as a learner, and has only a part of the store so far.
    pub is_incomplete: bool,
    /// Addresses of instances that have a cluster: the voters and a few others.
    pub contacts: BTreeSet<String>,
}

/// A cluster, from its founding or a restore up to the next restore. The manual calls this an incarnation; it is not
/// the lineage that Raft's members name in their calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lineage {
    pub cluster: ClusterId,
    /// When it began, on the scale of [`first_revision`]. This is the first revision of a restored cluster.
    pub began: Revision,
    pub is_restored: bool,
}

impl Lineage {
    /// Only a restore ends a lineage, and only one that had begun by then.
    pub(super) fn supersedes(self, other: Self) -> bool {
        self.is_restored && self.began > other.began
    }
}

/// An instance's settings at its first start. They never change, so all founders derive the same first log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Founder {
    pub address: String,
    pub voters: usize,
    pub may_vote: bool,
    /// The time of that start, on the scale of [`first_revision`].
    pub started: Revision,
}

/// The instances that found a cluster together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Founders(pub BTreeMap<InstanceId, Founder>);

impl Founders {
    /// The ids are random, so any other set of founders gets another cluster id.
    pub(super) fn lineage(&self) -> Lineage {
        let cluster = ClusterId(self.0.keys().fold(0, |all, id| all ^ id.0));
        let began = self.0.values().map(|it| it.started).max().unwrap_or_default();
        Lineage { cluster, began, is_restored: false }
    }

    /// The first voters. Their members have the ids of their instances.
    pub(super) fn voters(&self) -> BTreeMap<MemberId, String> {
        let count = self.0.values().map(|it| it.voters).max().unwrap_or_default();
        // If none may vote, they have to until other instances take over.
        let any_may_vote = self.0.values().any(|it| it.may_vote);
        let eligible = self.0.iter().filter(|(_, it)| it.may_vote || !any_may_vote);
        eligible.take(count).map(|(id, it)| (MemberId(id.0), it.address.clone())).collect()
    }
}

impl State {
    /// Whether other instances were in its cluster when it last heard from the leader.
    pub(super) fn has_peers(&self) -> bool {
        self.lineage.is_some() && (self.member.is_none() || self.contacts.len() > 1)
    }

    /// Whether it has founded its cluster as the only seed, and is still alone in it.
    pub(super) fn has_run_alone(&self) -> bool {
        self.lineage == Some(self.founders.lineage()) && self.seeds.len() == 1 && !self.has_peers()
    }

    /// Reads the file, or returns the state of a new instance.
    pub(super) fn read(own: &AutopilotSettings, settings: &MemberSettings) -> Result<Self, Error> {
        let MemberSettings { layout, seams, .. } = settings;
        let file = layout.mirrored_instance_file();
        if seams.disk.exists(&file.path) {
            return file.read(seams);
        }
        let others = [layout.file(), layout.server_file(), layout.only_member()];
        if let Some(path) = others.iter().find(|path| seams.disk.exists(path)) {
            let reason = format!(
                "has {}, but no instance.json: if that is lost, copy member/instance.json.copy to its place. A cluster \
                 that was not formed by seeds is taken over by restoring its backup into an empty directory",
                path.display()
            );
            return Err(Error::Layout { path: layout.root().into(), reason });
        }
        let as_founder = Founder {
            address: own.address.clone(),
            voters: own.voters.count,
            may_vote: own.may_vote,
            started: first_revision(Revision(0), seams.clock.wall()),
        };
        Ok(Self { format: FORMAT, id: InstanceId(random_id(seams)), as_founder, ..Self::default() })
    }

    pub(super) fn write(&self, settings: &MemberSettings) -> Result<(), Error> {
        settings.layout.mirrored_instance_file().write(&settings.seams, self)
    }

    /// Enters the cluster of these founders, of which this instance is one.
    pub(super) fn found(&mut self, founders: Founders) {
        let member = MemberId(self.id.0);
        let voters = founders.voters();
        self.set_member(voters.contains_key(&member).then_some(member));
        self.contacts.extend(voters.into_values());
        self.lineage = Some(founders.lineage());
        self.founders = founders;
    }

    pub(super) fn set_member(&mut self, member: Option<MemberId>) {
        self.member = member;
        self.has_log = false;
        self.is_incomplete = false;
    }
}

impl From<Lineage> for crate::remote::Lineage {
    fn from(lineage: Lineage) -> Self {
        Self::new(lineage.cluster, lineage.began.0.unsigned_abs())
    }
}

/// A new id for an instance, a member or a cluster. Zero stands for none.
pub(super) fn random_id(seams: &Seams) -> u64 {
    seams.random.next_u64().max(1)
}
