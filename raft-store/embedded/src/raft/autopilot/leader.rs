//! The leader's side: it takes the heartbeats of all instances, and chooses the voters among them.
//!
//! Heartbeats are kept in memory for a few seconds. So an instance that is no member costs no write, and leaves no record.

use super::context::Context;
use super::protocol::{Heartbeat, HeartbeatAnswer, Progress, Standing};
use crate::raft::voters::{
    self, Candidate, MemberState, Observer, STANDBY_TIMEOUT, Situation, Step,
};
use quorate_member::{ClusterMember, MemberStore, Role};
use quorate_seams::{Monotonic, TaskSet};
use quorate_types::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How many instances besides the voters everybody remembers, in case all voters change while it is down.
const SPARE_CONTACTS: usize = 5;

/// The instances that the leader hears from.
#[derive(Debug, Default)]
pub(super) struct Roster {
    /// By address.
    instances: BTreeMap<String, Entry>,
    /// The voters, at the addresses that they report.
    voters: Vec<String>,
    indispensable: BTreeSet<MemberId>,
    /// Since when there is no heartbeat for a member.
    missed: BTreeMap<MemberId, Monotonic>,
}

#[derive(Debug)]
struct Entry {
    heartbeat: Heartbeat,
    heard_at: Monotonic,
    /// How often it was removed as a learner that did not answer.
    failures: u32,
}

impl Roster {
    pub(super) fn heard_at(&self, address: &str) -> Option<Monotonic> {
        self.instances.get(address).map(|it| it.heard_at)
    }

    fn record(&mut self, heartbeat: Heartbeat, heard_at: Monotonic) {
        let failures = self.instances.get(&heartbeat.address).map_or(0, |it| it.failures);
        self.instances.insert(heartbeat.address.clone(), Entry { heartbeat, heard_at, failures });
    }

    /// The latest heartbeat for a member, which has two entries for a while after it has moved.
    fn heartbeat_of(&self, id: MemberId) -> Option<&Heartbeat> {
        let entries = self.instances.values().filter(|it| it.heartbeat.member == id);
        entries.max_by_key(|it| it.heard_at).map(|it| &it.heartbeat)
    }

    fn update_voters(&mut self, members: &[ClusterMember]) {
        let address = |it: &ClusterMember| {
            self.heartbeat_of(it.id).map_or(&it.addr, |it| &it.address).clone()
        };
        self.voters = members.iter().filter(|it| it.role == Role::Voter).map(address).collect();
    }

    fn candidates(&self, members: &[MemberState]) -> Vec<Candidate> {
        let candidate = |entry: &Entry| {
            let Heartbeat { member: id, address, zone, progress, may_vote, .. } =
                entry.heartbeat.clone();
            let is_free = members.iter().all(|it| it.id != id && it.address != address);
            let is_candidate = may_vote && progress == Progress::Offered && is_free;
            is_candidate.then_some(Candidate { id, address, zone, failures: entry.failures })
        };
        self.instances.values().filter_map(candidate).collect()
    }

    fn answer(&self, standing: Standing) -> HeartbeatAnswer {
        let others = self.instances.keys().filter(|it| !self.voters.contains(it));
        let contacts = others.take(SPARE_CONTACTS).chain(&self.voters).cloned().collect();
        HeartbeatAnswer { standing, voters: self.voters.clone(), contacts }
    }
}

impl Context {
    pub(super) async fn answer_heartbeat(
        &self,
        mut heartbeat: Heartbeat,
    ) -> Result<HeartbeatAnswer, String> {
        let leader = self.leader().ok_or("it does not lead")?;
        if self.lineage() != Some(heartbeat.lineage) {
            return Err("it leads another cluster".to_owned());
        }
        let id = heartbeat.member;
        let is_running = heartbeat.progress != Progress::Offered;
        if is_running && leader.members().iter().all(|it| it.id != id) {
            // A newer leader may have added it.
            leader.wait_ready(self.call_timeout()).await.map_err(|error| error.to_string())?;
        }
        let members = leader.members();
        let standing = match members.iter().find(|it| it.id == id).map(|it| it.role) {
            Some(Role::Voter) if self.roster.lock().indispensable.contains(&id) => {
                Standing::Indispensable
            }
            Some(Role::Voter) => Standing::Voter,
            Some(Role::Learner) => Standing::Learner,
            None if is_running => {
                // The membership in the leader's log may not be committed yet.
                voters::remove(&leader, id).await.map_err(|error| error.to_string())?;
                Standing::Removed
            }
            None => Standing::NotNeeded,
        };
        // With this answer the offer is taken. If it stood until the next heartbeat, a learner that is removed in the
        // meantime would be admitted again.
        if standing == Standing::Learner && !is_running {
            heartbeat.progress = Progress::CatchingUp;
        }
        let mut roster = self.roster.lock();
        roster.record(heartbeat, self.clock().now());
        if is_running || roster.voters.is_empty() {
            roster.update_voters(&members);
        }
        Ok(roster.answer(standing))
    }

    /// Runs for one term of this instance's leadership.
    pub(super) async fn keep_voters(self: Arc<Self>, leader: MemberStore) {
        let began = self.clock().now();
        let mut observer = Observer::default();
        let calls = TaskSet::new();
        *self.roster.lock() = Roster::default();
        // The others learn of the new leader sooner than by their own search.
        self.wake_driver.notify_one();
        for address in self.state().contacts {
            calls.spawn(Arc::clone(&self).wake(address));
        }
        loop {
            self.clock().tick(self.interval() / 4).await;
            let now = self.clock().now();
            let situation = self.situation(observer.observe(&leader, now), now - began);
            let Some(step) = situation.decide() else { continue };
            voters::apply(&leader, &step).await;
            if let Some(address) = self.note_step(step, &situation) {
                calls.spawn(Arc::clone(&self).wake(address));
            }
        }
    }

    /// A leader's greeting makes an instance send its next heartbeat at once.
    async fn wake(self: Arc<Self>, address: String) {
        if let Err(error) = self.greet(&address).await {
            tracing::debug!(%error, "an instance does not answer its leader");
        }
    }

    /// Returns the address of the instance that has to start or stop a member after this step.
    fn note_step(&self, step: Step, before: &Situation) -> Option<String> {
        let removed = match step {
            Step::Admit { address, .. } => return Some(address),
            Step::Promote(_) => return None,
            Step::Remove(id, _) => before.members.iter().find(|it| it.id == id)?,
        };
        if !removed.is_voter && !removed.is_live() {
            self.roster.lock().instances.get_mut(&removed.address)?.failures += 1;
        }
        Some(removed.address.clone())
    }

    /// Adds what the heartbeats say to what replication shows.
    fn situation(&self, mut members: Vec<MemberState>, leading_for: Duration) -> Situation {
        let now = self.clock().now();
        // Within this time, an instance gives up on a silent leader and finds the next one.
        let lifetime = self.call_timeout() + 2 * self.interval();
        let keeps_standbys = self.own.keeps_standbys;
        let learner_timeout = if keeps_standbys { STANDBY_TIMEOUT } else { 6 * lifetime };
        let mut roster = self.roster.lock();
        roster.instances.retain(|_, it| now < it.heard_at + lifetime);
        let missed = std::mem::take(&mut roster.missed);
        for member in &mut members {
            if let Some(heartbeat) = roster.heartbeat_of(member.id) {
                member.zone = Some(heartbeat.zone.clone());
                member.is_ready = heartbeat.progress == Progress::Ready;
                member.is_leaving = !heartbeat.may_vote;
            } else {
                let is_displaced = roster.instances.contains_key(&member.address);
                let is_dispensable = !member.is_voter && !keeps_standbys;
                let is_gone = (is_displaced || is_dispensable) && member.is_silent_for(lifetime);
                // A learner that answers the leader but cannot call it never gets ready.
                let missed_since = missed.get(&member.id).copied().unwrap_or(now);
                roster.missed.insert(member.id, missed_since);
                member.is_lost = is_gone || is_dispensable && now >= missed_since + learner_timeout;
            }
        }
        let policy = self.own.voters;
        let situation = Situation {
            policy,
            candidates: roster.candidates(&members),
            members,
            knows_all_candidates: leading_for >= lifetime,
            keeps_standbys,
            learner_timeout,
        };
        roster.indispensable = situation.indispensable().collect();
        situation
    }
}
