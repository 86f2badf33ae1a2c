//! The instances that the leader hears from.
//!
//! Heartbeats are kept in memory for a few seconds. So an instance that is no member costs no write, and leaves no record.

use super::protocol::{Heartbeat, HeartbeatAnswer, Progress, Standing};
use crate::raft::voters::{Candidate, Exit, MemberState, Phase, Situation};
use quorate_member::{ClusterMember, Role};
use quorate_seams::Monotonic;
use quorate_types::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How many instances besides the voters everybody remembers, in case all voters change while it is down.
pub(super) const SPARE_CONTACTS: usize = 5;
/// How many candidates are called at a time, to find one that the leader can reach.
const PROBES_AT_ONCE: usize = 3;
/// The pause before a candidate that the leader could not reach is called again.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// Lives for one term of a leader.
#[derive(Debug, Default)]
pub(super) struct Roster {
    /// By address.
    instances: BTreeMap<String, Entry>,
    /// The voters, at the addresses that they report.
    voters: Vec<String>,
    pub indispensable: BTreeSet<MemberId>,
    /// The addresses of the instances that were refused for their release.
    pub too_old: BTreeSet<String>,
    /// Since when there is no heartbeat for a member.
    pub missed: BTreeMap<MemberId, Monotonic>,
    /// The instances that were known before this term, and have neither reported nor failed to answer. `None` if there
    /// may have been more than were known.
    pub expected: Option<BTreeSet<String>>,
}

#[derive(Debug)]
struct Entry {
    heartbeat: Heartbeat,
    heard_at: Monotonic,
    /// When this process was first heard from.
    since: Monotonic,
    /// When a heartbeat last showed that the installation of a snapshot had advanced.
    advanced_at: Option<Monotonic>,
    probe: ProbeState,
    /// The decision on the stop that the latest heartbeat reports.
    exit: Option<Exit>,
    /// Whether it has been told that it may exit.
    is_released: bool,
}

/// What the leader has found by calling an instance.
#[derive(Clone, Copy, Debug, Default)]
struct ProbeState {
    /// How often it was removed as a learner that did not answer.
    failures: u32,
    is_reachable: bool,
    next_probe: Monotonic,
}

impl Roster {
    pub(super) fn heard_at(&self, address: &str) -> Option<Monotonic> {
        self.instances.get(address).map(|it| it.heard_at)
    }

    /// Since when the process at this address has been sending heartbeats.
    pub(super) fn heard_since(&self, address: &str) -> Option<Monotonic> {
        self.instances.get(address).map(|it| it.since)
    }

    /// When the process at this address last got further with a snapshot.
    pub(super) fn advanced_at(&self, address: &str) -> Option<Monotonic> {
        self.instances.get(address)?.advanced_at
    }

    /// Returns whether the heartbeat differs from the last one.
    pub(super) fn record(&mut self, heartbeat: Heartbeat, heard_at: Monotonic) -> bool {
        let address = heartbeat.address.clone();
        self.stop_expecting(&address);
        let former = self.instances.remove(&address);
        let is_news = former.as_ref().is_none_or(|it| it.heartbeat != heartbeat);
        // What was found of a process that has stopped says nothing about the next one.
        let former = former.filter(|it| it.heartbeat.stop.is_none());
        let since = former.as_ref().map_or(heard_at, |it| it.since);
        let installed_before = former.as_ref().and_then(|it| it.heartbeat.installed);
        let advanced_at = if heartbeat.installed == installed_before {
            former.as_ref().and_then(|it| it.advanced_at)
        } else {
            Some(heard_at)
        };
        let probe = former.map(|it| it.probe).unwrap_or_default();
        let entry = Entry {
            heartbeat,
            heard_at,
            since,
            advanced_at,
            probe,
            exit: None,
            is_released: false,
        };
        self.instances.insert(address, entry);
        is_news
    }

    pub(super) fn stop_expecting(&mut self, address: &str) {
        if let Some(expected) = &mut self.expected {
            expected.remove(address);
        }
    }

    pub(super) fn forget_silent(&mut self, now: Monotonic, lifetime: Duration) {
        self.instances.retain(|_, it| now < it.heard_at + lifetime);
    }

    /// The latest heartbeat for a member, which has two entries for a while after it has moved.
    pub(super) fn heartbeat_of(&self, id: MemberId) -> Option<&Heartbeat> {
        let entries = self.instances.values().filter(|it| it.heartbeat.member == id);
        entries.max_by_key(|it| it.heard_at).map(|it| &it.heartbeat)
    }

    pub(super) fn has_voters(&self) -> bool {
        !self.voters.is_empty()
    }

    pub(super) fn update_voters(&mut self, members: &[ClusterMember]) {
        let address = |it: &ClusterMember| {
            self.heartbeat_of(it.id).map_or(&it.addr, |it| &it.address).clone()
        };
        self.voters = members.iter().filter(|it| it.role == Role::Voter).map(address).collect();
    }

    pub(super) fn candidates(&self, members: &[MemberState]) -> Vec<Candidate> {
        let candidate = |entry: &Entry| {
            let Heartbeat { member: id, address, zone, .. } = entry.heartbeat.clone();
            let ProbeState { failures, is_reachable, .. } = entry.probe;
            let is_blocked = members.iter().any(|it| it.address == address);
            Candidate { id, address, zone, failures, is_reachable, is_blocked }
        };
        let is_new = |it: &&Entry| members.iter().all(|known| known.id != it.heartbeat.member);
        self.instances.values().filter(|it| it.is_offer()).filter(is_new).map(candidate).collect()
    }

    /// Chooses candidates that are to be called now.
    pub(super) fn begin_probes(&mut self, now: Monotonic) -> Vec<String> {
        let is_due = |it: &&mut Entry| it.is_offer() && it.probe.next_probe <= now;
        let untried =
            self.instances.values_mut().filter(is_due).filter(|it| !it.probe.is_reachable);
        let begin = |entry: &mut Entry| {
            entry.probe.next_probe = now + PROBE_INTERVAL;
            entry.heartbeat.address.clone()
        };
        untried.take(PROBES_AT_ONCE).map(begin).collect()
    }

    pub(super) fn note_reachable(&mut self, address: &str) {
        if let Some(entry) = self.instances.get_mut(address) {
            entry.probe.is_reachable = true;
        }
    }

    /// Notes that a learner was removed because it did not answer, although its instance runs.
    pub(super) fn note_failure(&mut self, learner: MemberId, now: Monotonic) {
        for entry in self.instances.values_mut().filter(|it| it.heartbeat.member == learner) {
            let failures = entry.probe.failures + 1;
            entry.probe =
                ProbeState { failures, is_reachable: false, next_probe: now + PROBE_INTERVAL };
        }
    }

    /// Decides on the exit of each instance that stops.
    pub(super) fn decide_exits(&mut self, situation: &Situation, leader: MemberId) {
        let entries = || self.instances.values();
        let running = entries().filter(|it| it.heartbeat.stop.is_none()).count();
        let is_any_draining = entries().any(|it| it.heartbeat.stop == Some(Phase::Draining));
        // Without the leader, the others would wait for an answer.
        let is_any_unanswered = entries().any(|it| {
            it.heartbeat.stop.is_some() && !it.is_released && it.heartbeat.member != leader
        });
        for entry in self.instances.values_mut().filter(|it| it.heartbeat.stop.is_some()) {
            let id = entry.heartbeat.member;
            let is_awaited = is_any_draining || id == leader && is_any_unanswered;
            entry.exit = Some(situation.exit(id, running, is_awaited));
        }
    }

    /// The decision on the latest heartbeat from this address, for the answer to it.
    pub(super) fn announce_exit(&mut self, address: &str) -> Option<Exit> {
        let entry = self.instances.get_mut(address)?;
        let exit = entry.exit?;
        entry.is_released = entry.heartbeat.stop == Some(Phase::Done) && !exit.must_stay;
        Some(exit)
    }

    pub(super) fn answer(&self, standing: Standing, exit: Option<Exit>) -> HeartbeatAnswer {
        let others = self.instances.keys().filter(|it| !self.voters.contains(it));
        let contacts = others.take(SPARE_CONTACTS).chain(&self.voters).cloned().collect();
        HeartbeatAnswer { standing, voters: self.voters.clone(), contacts, exit }
    }
}

impl Entry {
    fn is_offer(&self) -> bool {
        let Heartbeat { may_vote, progress, stop, .. } = &self.heartbeat;
        *may_vote && *progress == Progress::Offered && stop.is_none()
    }
}
