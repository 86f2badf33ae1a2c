//! What one instance says about itself. It is made from memory, without a request or a disk.
//!
//! Invariant: reports cross releases as JSON, so fields are only added, and each has a default.

use super::monitor::Subject;
use super::{InstanceState, InstanceStatus, Phase, ReconcilerStatus, Role, StoreStatus};
use crate::{Instance, InstanceInfo};
use quorate_embedded::RunningMember;
use quorate_member::Member;
use quorate_member::unstable::Installation;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The label for the version of the application.
const RELEASE: &str = "release";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Report {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) phase: Phase,
    pub(super) cluster: Option<u64>,
    /// Its wall clock, in milliseconds since the Unix epoch.
    pub(super) time_ms: i64,
    /// Whether it leads, and a majority answers it.
    pub(super) is_leader: bool,
    /// The address of the leader that its member hears from.
    pub(super) follows: Option<String>,
    /// The members of the store, if it is one. Only the leader knows their lag and their silence.
    pub(super) members: Vec<InstanceStatus>,
    /// The instances that have a lease, and those that have lost theirs lately.
    pub(super) instances: Vec<InstanceStatus>,
    /// Whether `instances` is up to date.
    pub(super) is_current: bool,
    pub(super) store: Option<StoreStatus>,
    /// For how long a write of its log has been under way.
    pub(super) log_wait_ms: u128,
    /// How many percent of a snapshot its member has installed, while it does so.
    pub(super) installed_percent: Option<u64>,
    /// Whether the runtime of its application runs no task.
    pub(super) is_stalled: bool,
    /// By machine, on the leader.
    pub(super) timers: BTreeMap<String, Timers>,
    pub(super) reconcilers: Vec<ReconcilerStatus>,
    /// The reconcilers that it has started, as `machine/name`; `None` while it starts, and from release 0.5.
    pub(super) started_reconcilers: Option<BTreeSet<String>>,
    /// On the leader, the fields of rows that hold the cluster version back.
    pub(super) dropped_fields: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Timers {
    /// How far the machine's time is ahead of the clock.
    pub(super) ahead_seconds: u64,
    pub(super) error: Option<String>,
}

impl Report {
    pub(super) fn of(subject: &Subject) -> Self {
        let mut report = Self {
            name: subject.name.clone(),
            phase: subject.phase,
            is_stalled: subject.is_stalled(),
            time_ms: subject.clock.wall().as_millis(),
            ..Self::default()
        };
        let mut members: Vec<Arc<dyn RunningMember>> = Vec::new();
        if let Some(instance) = &subject.instance {
            report.add_instance(instance);
            members = instance.maintenance().running();
        }
        if let Some(membership) = &subject.membership {
            report.address.clone_from(&membership.address);
            report.cluster = membership.cluster.map(|id| id.0);
            members = membership.member.iter().cloned().collect();
        }
        // A `Cluster` may run several members in one process.
        let member = members.iter().max_by_key(|it| it.store().status().leading().is_some());
        if let Some(member) = member.and_then(|it| it.durable()) {
            report.add_member(member);
        }
        report
    }

    /// The voters that answer this leader.
    pub(super) fn live_voters(&self) -> usize {
        self.voters().filter(|it| it.state != InstanceState::Silent).count()
    }

    /// `None` unless it leads a store on disk.
    pub(super) fn failure_tolerance(&self) -> Option<usize> {
        let majority = self.voters().count() / 2 + 1;
        let is_known = self.is_leader && !self.members.is_empty();
        is_known.then(|| self.live_voters().saturating_sub(majority))
    }

    fn voters(&self) -> impl Iterator<Item = &InstanceStatus> {
        self.members.iter().filter(|it| it.role == Some(Role::Voter))
    }

    fn add_instance(&mut self, instance: &Instance) {
        self.address = instance.address().to_owned();
        self.cluster = Some(instance.cluster_id().0);
        self.is_leader = instance.is_leader();
        if let Some(instance_overview) = instance.registration().map(|it| it.instance_overview()) {
            let versions = instance.quorate_versions();
            let entry = |info: InstanceInfo, state| InstanceStatus {
                quorate_version: versions.get(&info.name).cloned(),
                release: info.labels.get(RELEASE).cloned(),
                name: info.name,
                address: info.address,
                zone: info.zone,
                state,
                ..InstanceStatus::default()
            };
            for info in instance_overview.live {
                let state =
                    if info.draining { InstanceState::Draining } else { InstanceState::Live };
                self.instances.push(entry(info, state));
            }
            for (info, time) in instance_overview.gone {
                let state =
                    if info.draining { InstanceState::Stopped } else { InstanceState::Lost };
                let absent_seconds = Some(time.as_secs());
                self.instances.push(InstanceStatus { absent_seconds, ..entry(info, state) });
            }
            self.is_current = !instance_overview.is_stale;
        }
        let machines = instance.machines();
        self.started_reconcilers =
            (self.phase == Phase::Running).then(|| machines.started_reconcilers());
        self.dropped_fields = machines.dropped_fields();
        for (machine, ahead, error) in machines.timers() {
            self.timers
                .insert(machine.to_owned(), Timers { ahead_seconds: ahead.as_secs(), error });
        }
        for (name, failing) in machines.reconciler_metrics().failing() {
            let error = failing.latest.map(|(key, error)| format!("{key}: {}", brief(&error)));
            let name = name.to_owned();
            self.reconcilers.push(ReconcilerStatus { name, failing: failing.count, error });
        }
    }

    fn add_member(&mut self, member: &Member) {
        let core = member.core();
        let leader = if core.has_majority() { member.store().status().leader } else { None };
        self.is_leader = leader == Some(member.id());
        self.log_wait_ms = core.consensus().vitals().log_wait.as_millis();
        self.installed_percent = core.installation().map(Installation::percent);
        self.store = core.last_size().map(|bytes| StoreStatus {
            bytes,
            quota: member.quota_bytes(),
            is_full: member.is_full(),
        });
        let followers = core.consensus().followers();
        let silent = core.silent_followers();
        let last_index = member.log_position().0.0;
        for it in member.members() {
            if leader == Some(it.id) {
                self.follows = Some(it.addr.clone());
            }
            let is_voter = it.role == quorate_member::Role::Voter;
            let mut status = InstanceStatus {
                name: it.name,
                address: it.addr,
                role: Some(if is_voter { Role::Voter } else { Role::Standby }),
                ..InstanceStatus::default()
            };
            if self.is_leader {
                let follower = followers.iter().find(|one| one.id == it.id && it.id != member.id());
                let matched = follower.map_or(Some(last_index), |one| one.matched);
                status.lag = matched.map(|matched| last_index.saturating_sub(matched));
                status.state = InstanceState::Live;
                if silent.contains(&it.id) {
                    status.state = InstanceState::Silent;
                    status.absent_seconds = follower.and_then(|one| Some(one.silent?.as_secs()));
                }
            }
            self.members.push(status);
        }
    }
}

/// The beginning of an error of the application, which may have any length.
pub(super) fn brief(text: &str) -> String {
    const MAX_BYTES: usize = 1024;
    let end = text.floor_char_boundary(MAX_BYTES);
    if end < text.len() { format!("{}…", &text[..end]) } else { text.to_owned() }
}
